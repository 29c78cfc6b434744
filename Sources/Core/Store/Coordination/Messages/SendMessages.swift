// Sending logged messages (Cachin, Guerraoui and Rodrigues, section 2.4.5). All inboxes deliver in log order,
// which is total. It is also causal, because a reply can only be sent after the original was applied.

package import Primitives

/// A node or a participant. The sending node checks that a node exists, and the state machine checks that a
/// participant does.
package struct MessageRecipient: FieldCodable, Equatable {
    package var inbox: String = ""
    package var isNode: Bool = false

    package init() {}
    package init(inbox: String, isNode: Bool) { (self.inbox, self.isNode) = (inbox, isNode) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("inbox", &inbox, .name.required)
        try f.hidden(&isNode)
    }
}

/// A message for the inboxes of its recipients.
package struct OutgoingMessage: FieldCodable, Equatable {
    package var to: [MessageRecipient] = []
    package var sender: String = ""
    package var channel: String = ""
    package var body: [UInt8] = []
    /// Without one, the message stays until it is consumed.
    package var timeToLive: Int64?
    /// The idempotency key and fingerprint of one message in a list.
    package var key: String?
    package var fingerprint: UInt64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&to)
        try f("from", &sender, .bytes(0...256))
        try f("channel", &channel, .bytes(0...256))
        try f("body", &body, .bytes(0...Limits.messageBytes))
        try f("ttl_ms", &timeToLive, .duration(1...Limits.messageMilliseconds))
        try f("key", &key, .bytes(1...IdempotencyKey.maxBytes))
        try f.hidden(&fingerprint)
    }

    /// The estimated growth of the state. Each inbox stores its own copy.
    var storedBytes: Int { to.count * (body.count + 4 * RowFootprint.rowOverhead) }

    var permissions: [RequiredPermission] { to.map { RequiredPermission(.write, .participants, $0.inbox) } }
}

/// What the node that accepts messages adds to them.
package struct SendContext: FieldCodable, Equatable {
    /// The IDs of a step's messages follow from it.
    package var id: RequestID = .none
    /// The node's logical timestamps.
    package var stamp: [UInt8] = []
    package var traceparent: String?
    package var traceState: String = ""

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&stamp)
        try f.hidden(&traceparent)
        try f.hidden(&traceState)
    }
}

/// The result of sending a message to one recipient.
public enum LoggedDelivery: Sendable, Equatable {
    /// The message was stored in the inbox at this offset.
    case stored(UInt64)
    /// The recipient does not exist.
    case unknown
    /// The inbox is full.
    case inboxFull
}

extension LoggedDelivery: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .stored(let offset): writer.tagged(1, offset)
        case .unknown: writer.byte(2)
        case .inboxFull: writer.byte(3)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .stored(try reader.next())
        case 2: self = .unknown
        case 3: self = .inboxFull
        default: throw .malformed
        }
    }
}

package struct SentMessage: FieldCodable, Equatable {
    package var id: RequestID = .none
    /// One for each recipient.
    package var deliveries: [LoggedDelivery] = []
    /// Whether an earlier request has sent it under the same key.
    package var isRepeat: Bool = false

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&deliveries)
        try f.hidden(&isRepeat)
    }
}

/// The result of sending messages, alone or in a step.
package struct SentMessages: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(18, 1)
    package var messages: [SentMessage] = []
    package var stamp: [UInt8] = []
    package var time: WallTime = WallTime(milliseconds: 0)
    /// After a step, the participant's home and the number of messages in its inbox.
    package var home: String = ""
    package var depth: Int = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&messages)
        try f.hidden(&stamp)
        try f.hidden(&time)
        try f.hidden(&home)
        try f.hidden(&depth)
    }
}

/// Stores messages in order. A list is stored whole or not at all. A single message is rejected only if none
/// of its recipients gets it.
package struct SendMessages: Action {
    package static let code: ActionCode = ActionCode(18, 1)
    package static let consumesSpace: Bool = true
    package var messages: [OutgoingMessage] = []
    package var isList: Bool = false
    package var context: SendContext = SendContext()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&messages)
        try f.hidden(&isList)
        try f.hidden(&context)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        messages.flatMap(\.permissions)
    }

    package var storedBytes: Int { messages.reduce(0) { $0 + $1.storedBytes } }
    package var payloadSize: Int { messages.reduce(128) { $0 + $1.body.count + 64 } }

    package func apply(in state: inout Keyspace, for id: RequestID) throws(Rejection) -> SentMessages {
        guard state.hasCapacityForMessages else { throw .coordination(.full) }
        let owner: String = state.sender?.authorizer.owner ?? ""
        let repeats: [Int: SentMessage] = try repeats(in: &state, of: id, by: owner)
        var space: InboxSpace = InboxSpace(context)
        var refusals: [[InboxRejection?]] = []
        for (index, message) in messages.enumerated() {
            let recipients: [MessageRecipient] = repeats[index] == nil ? message.to : []
            refusals.append(recipients.map { space.reserve(for: message, to: $0, in: state) })
            let refused: [InboxRejection] = refusals[index].compactMap(\.self)
            guard var first = refused.first, isList || refused.count == recipients.count else { continue }
            first.index = isList ? index : nil
            throw .coordination(.inbox(first))
        }
        var context: SendContext = context
        (context.id, context.stamp) = (id, state.nextStamp(after: context.stamp))
        var result: SentMessages = SentMessages { ($0.stamp, $0.time) = (context.stamp, state.lastTime) }
        for (index, message) in messages.enumerated() {
            let sent: SentMessage =
                repeats[index] ?? state.send(message, number: index, context, refusals: refusals[index])
            result.messages.append(sent)
            guard let key = message.key, !sent.isRepeat else { continue }
            let own: SentMessages = SentMessages { ($0.messages, $0.time) = ([sent], result.time) }
            state.storeOutcome(
                .done(own), of: sent.id, IdempotencyKey(key: key, fingerprint: message.fingerprint),
                principal: owner)
        }
        return result
    }

    /// Finds the messages whose keys were used before, by index.
    private func repeats(in state: inout Keyspace, of id: RequestID, by owner: String) throws(Rejection)
        -> [Int: SentMessage]
    {
        var repeats: [Int: SentMessage] = [:]
        for (index, message) in messages.enumerated() {
            guard let key = message.key else { continue }
            let keyed: IdempotencyKey = IdempotencyKey(key: key, fingerprint: message.fingerprint)
            switch state.knownOutcome(of: id, keyed, principal: owner) {
            case nil: continue
            case .replayed(let first, let original):
                guard let sent = first.sentMessages(id: original)?.messages.first else { fallthrough }
                repeats[index] = sent
                repeats[index]?.isRepeat = true
            case .rejected(.keyReused):
                throw .coordination(.inbox(InboxRejection { ($0.reason, $0.index) = (.keyReused, index) }))
            case .rejected(let rejection): throw rejection
            default: throw .keyReused
            }
        }
        return repeats
    }
}

/// Checks that several messages fit before any of them is stored.
struct InboxSpace {
    private let contextBytes: Int
    private var used: [RowKey: (count: Int, bytes: Int)] = [:]

    init(_ context: SendContext) {
        contextBytes = context.stamp.count + context.traceState.utf8.count + SequenceMessage.overhead
    }

    /// Counts the messages that a step consumes as gone.
    mutating func release(_ messages: [SequenceMessage], in inbox: Inbox) {
        let bytes: Int = messages.reduce(0) { $0 + $1.size }
        used[.inbox(inbox.name)] = (inbox.messages.count - messages.count, inbox.messages.bytes - bytes)
    }

    /// Returns why a recipient can't get a message, or else counts it as stored.
    mutating func reserve(for message: OutgoingMessage, to recipient: MessageRecipient, in state: Keyspace)
        -> InboxRejection?
    {
        let name: String = recipient.inbox
        guard state.exists(recipient) else { return InboxRejection(.notFound, name) }
        var (count, bytes): (Int, Int) =
            used[.inbox(name)] ?? state.inbox(name).map { ($0.messages.count, $0.messages.bytes) } ?? (0, 0)
        count += 1
        bytes += message.body.count + message.sender.utf8.count + message.channel.utf8.count + contextBytes
        guard count <= Limits.inboxMessages, bytes <= Limits.inboxBytes else {
            return InboxRejection(.full, name)
        }
        used[.inbox(name)] = (count, bytes)
        return nil
    }
}

extension Keyspace {
    /// Stores the message with this number in its command, except for the recipients that have refused it.
    mutating func send(
        _ outgoing: OutgoingMessage, number: Int, _ context: SendContext, refusals: [InboxRejection?] = []
    ) -> SentMessage {
        // A process counts its request IDs in the low bits, and makes far fewer in one millisecond.
        let id: RequestID = RequestID(high: context.id.high, low: context.id.low &+ UInt64(number) << 32)
        var message: SequenceMessage = SequenceMessage()
        (message.time, message.traceparent, message.body) = (lastTime, context.traceparent, outgoing.body)
        message.envelope = MessageEnvelope {
            ($0.id, $0.sender, $0.channel) = (id, outgoing.sender, outgoing.channel)
            ($0.stamp, $0.traceState) = (context.stamp, context.traceState)
        }
        let deliveries: [LoggedDelivery] = outgoing.to.enumerated().map { index, recipient in
            if index < refusals.count, let refusal = refusals[index] {
                return refusal.reason == .full ? .inboxFull : .unknown
            }
            return .stored(coordination.add(message, to: recipient.inbox, for: outgoing.timeToLive))
        }
        return SentMessage { ($0.id, $0.deliveries) = (id, deliveries) }
    }
}

extension Outcome {
    /// The messages that the request with this ID has sent, alone or in a step.
    package func sentMessages(id: RequestID) -> SentMessages? {
        switch self {
        case .transaction(let outcome, _):
            guard case .wrote(let step)? = outcome.results.last else { return nil }
            return step.output()
        case .coordinated(.participant(.sent(let deliveries))):
            return SentMessages { $0.messages = [SentMessage { ($0.id, $0.deliveries) = (id, deliveries) }] }
        default: return output()
        }
    }
}
