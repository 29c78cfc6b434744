import API
import Clocks
package import NodeServices
import NodeSettings
import Primitives
import Store

/// The messages that have arrived over links. Only the root replica has them.
package protocol LinkInboxDelegate: AnyObject {
    var inboxes: LinkInboxes { get }
    /// Removes messages and tells their senders. Returns how many were still there.
    @discardableResult func consume(_ messages: [LinkInbox.Message], from name: String, by channel: String?)
        -> Int
}

/// A reader's position in an inbox.
struct InboxCursor {
    /// The offset of the last logged message.
    var offset: UInt64 = 0
    /// The sequence number of the last message from a link.
    var order: UInt64 = 0
}

/// Messages that are about to be delivered.
struct InboxBatch {
    var logged: [SequenceMessage] = []
    var fromLinks: [LinkInbox.Message] = []
    /// Hides the logged messages from other readers; 0 if nothing does.
    var hold: UInt64 = 0

    var count: Int { logged.count + fromLinks.count }

    /// Both kinds in the order of their arrival.
    var items: [InboxItem] {
        var (items, rest): ([InboxItem], ArraySlice<LinkInbox.Message>) = ([], fromLinks[...])
        for message in logged {
            while let next = rest.first, next.logOffset < message.offset {
                items.append(rest.removeFirst().item)
            }
            items.append(InboxItem(message))
        }
        return items + rest.map(\.item)
    }

    /// Drops the latest arrivals.
    mutating func limit(to limit: Int) {
        while count > limit {
            let isLinkLast: Bool = fromLinks.last.map { $0.logOffset >= logged.last?.offset ?? 0 } ?? false
            if isLinkLast { fromLinks.removeLast() } else { logged.removeLast() }
        }
    }
}

/// The messages that an acknowledgement covers.
struct InboxSelection {
    var offsets: [UInt64] = []
    var fromLinks: [LinkInbox.Message] = []
    /// Gaps stay for the readers of other channels.
    var channel: String?
}

/// Finds, takes and consumes the messages of an inbox, both those in the replicated state and those in this
/// node's memory.
final class InboxReader: EnvironmentAccess {
    /// The maximum number of messages whose delivery attempts are counted.
    private static let maxCountedAttempts: Int = 2 * Limits.inboxMessages
    private static let timeout: Instant.TimeAmount = .seconds(5)

    let environment: NodeEnvironment
    let core: ReplicaCore
    private let delegates: ReplicaDelegates
    let submitter: CommandSubmitter
    private let clocks: ClockService
    private let tracer: RequestTracer
    private let health: MemberHealth
    private let responder: Responder
    /// How often this node has shown the messages that were not consumed, by a hash of inbox and ID.
    private var attempts: [UInt64: Int] = [:]

    init(
        core: ReplicaCore, delegates: ReplicaDelegates, submitter: CommandSubmitter, clocks: ClockService,
        tracer: RequestTracer, health: MemberHealth, responder: Responder
    ) {
        environment = core.environment
        self.core = core
        self.delegates = delegates
        self.submitter = submitter
        self.clocks = clocks
        self.tracer = tracer
        self.health = health
        self.responder = responder
    }

    func recipient(_ name: String) -> MessageRecipient { responder.api.recipient(name) }

    /// Whether the inbox may have messages that only one node can show, and that need no quorum.
    func usesLinks(_ name: String) -> Bool {
        guard let links = delegates.links else { return false }
        return recipient(name).isNode || !core.keyspace.hasInboxes || !links.inboxes[name].messages.isEmpty
            || core.keyspace.inbox(name)?.linkProcess ?? 0 != 0
    }

    /// Every node serves an inbox, unless its home is running and may have messages from links.
    func location(of name: String) -> ParticipantLocation {
        guard core.keyspace.exists(recipient(name)) else { return .unknown }
        guard let home = otherHolder(of: name), let member = memberList.member(named: home),
            !health.unreachable.contains(member.id)
        else { return .local }
        return .remote(node: member.name, url: member.clientURL)
    }

    /// The name of the inbox's home, if that is another node and may have messages from links.
    func otherHolder(of name: String) -> String? {
        guard usesLinks(name) else { return nil }
        let home: String? = recipient(name).isNode ? name : core.keyspace.participant(name)?.home
        return home == configuration.name ? nil : home
    }

    func depth(of name: String) -> Int {
        core.keyspace.depth(of: recipient(name)) + (delegates.links?.inboxes[name].messages.count ?? 0)
    }

    /// Returns the next messages that this node knows of.
    func peek(_ query: InboxQuery, after cursor: InboxCursor = InboxCursor(), limit: Int) -> InboxBatch {
        var batch: InboxBatch = InboxBatch()
        batch.logged = core.keyspace.messages(
            to: recipient(query.participant), on: query.channel, after: cursor.offset, limit: limit)
        batch.fromLinks = linkMessages(query, after: cursor, limit: limit)
        batch.limit(to: limit)
        return batch
    }

    func linkMessages(_ query: InboxQuery, after cursor: InboxCursor = InboxCursor(), limit: Int)
        -> [LinkInbox.Message]
    {
        delegates.links?.inboxes[query.participant].first(limit, channel: query.channel, after: cursor.order)
            ?? []
    }

    /// Hides up to `limit` logged messages from all other readers. Without a handle, the node acts in its own
    /// name.
    func take(
        _ query: InboxQuery, limit: Int, on handle: RequestHandle?,
        then completion: @escaping (Result<InboxBatch, Problem>) -> Void
    ) {
        let action: TakeMessages = TakeMessages {
            ($0.recipient, $0.channel, $0.limit) = (recipient(query.participant), query.channel, limit)
        }
        submit(action, on: handle) { (result: Result<TakenMessages, Problem>) in
            completion(result.map { InboxBatch(logged: $0.messages, hold: $0.hold) })
        }
    }

    func submit<A: Action>(
        _ action: A, on handle: RequestHandle?, then completion: @escaping (Result<A.Output, Problem>) -> Void
    ) {
        let resume: (Result<Outcome, Problem>) -> Void = { result in
            completion(
                result.flatMap { outcome in
                    if case .rejected(.coordination(let rejection)) = outcome {
                        return .failure(HTTPAPI.problem(rejection))
                    }
                    return outcome.output().map { .success($0) } ?? .failure(Problem(.outcomeUnknown))
                })
        }
        submitter.submit(
            .act(action),
            token: core.pending.insert(handle.map { .inboxWrite($0, resume) } ?? .proposal(resume)),
            id: core.nextRequestID(), deadline: now + Self.timeout, on: handle)
    }

    /// Returns the items for a reader, after which this node's clocks are beyond those of their senders.
    func show(_ batch: InboxBatch, _ query: InboxQuery) -> [InboxItem] {
        var items: [InboxItem] = batch.items
        var observed: UInt64?
        for index in items.indices where items[index].order != nil {
            tracer.logDelivery(of: &items[index])
            // The messages of one command share their stamp.
            let stamp: Stamp = items[index].stamp
            if exchange(&observed, with: stamp.lamport) != stamp.lamport { clocks.merge(stamp) }
        }
        if query.consumes, attempts.isEmpty { return items }
        if attempts.count + items.count > Self.maxCountedAttempts { attempts.removeAll() }
        for index in items.indices {
            let key: UInt64 = Self.attemptKey(items[index].id, in: query.participant)
            items[index].attempt = (attempts[key] ?? 0) + 1
            attempts[key] = query.consumes ? nil : items[index].attempt
        }
        return items
    }

    private static func attemptKey(_ id: RequestID, in name: String) -> UInt64 {
        fnv1a(name.utf8) ^ id.low ^ id.high &* 0x9e37_79b9_7f4a_7c15
    }

    /// Consumes the messages that were sent to a client. If that fails, the logged ones are delivered again.
    func consume(_ batch: InboxBatch, _ query: InboxQuery) {
        let name: String = query.participant
        if !batch.fromLinks.isEmpty {
            delegates.links?.consume(batch.fromLinks, from: name, by: query.channel)
        }
        guard !batch.logged.isEmpty else { return }
        acknowledge(batch.logged.map(\.offset), in: name, by: query.channel, on: nil) { _ in }
    }

    func acknowledge(
        _ offsets: [UInt64], in name: String, by channel: String?, on handle: RequestHandle?,
        then completion: @escaping (Result<ParticipantOutcome, Problem>) -> Void
    ) {
        let action: AcknowledgeInbox = AcknowledgeInbox(inbox: name, offsets)
        guard let channel, core.keyspace.hasInboxes else {
            return submit(action, on: handle, then: completion)
        }
        submit(
            AcknowledgeChannel { ($0.acknowledgement, $0.channel) = (action, channel) }, on: handle,
            then: completion)
    }

    /// Returns taken messages that have found no client.
    func giveBack(_ batch: InboxBatch, to name: String) {
        guard batch.hold != 0 else { return }
        submit(ReturnMessages { ($0.inbox, $0.hold) = (name, batch.hold) }, on: nil) { _ in }
    }

    /// Returns the messages that an acknowledgement covers; nil if this node does not know its message.
    func find(_ request: InboxAcknowledgement) -> InboxSelection? {
        guard let id = request.id else { return nil }
        let owner: MessageRecipient = recipient(request.participant)
        let fromLinks: [LinkInbox.Message] = delegates.links?.inboxes[owner.inbox].messages ?? []
        let linked: LinkInbox.Message? = fromLinks.first { $0.item.id == id }
        guard let offset = linked?.logOffset ?? core.keyspace.offsets(of: [id], to: owner)[id] else {
            return nil
        }
        let target: InboxItem? =
            linked?.item
            ?? core.keyspace.messages(to: owner, on: nil, after: offset - 1, limit: 1).first.map(
                InboxItem.init)
        guard let target, target.belongs(to: request.channel) else { return InboxSelection() }
        guard request.includesEarlier else {
            return InboxSelection(
                offsets: linked == nil ? [offset] : [], fromLinks: linked.map { [$0] } ?? [],
                channel: request.channel)
        }
        // After a gap that concerns all channels, the reader must name its own.
        let channel: String? = request.channel ?? (target.channel.isEmpty ? nil : target.channel)
        // A read during a partition shows one kind of message without the other.
        func wasShown(_ id: RequestID?) -> Bool {
            id.flatMap { attempts[Self.attemptKey($0, in: owner.inbox)] } != nil
        }
        var offsets: [UInt64] = linked == nil ? [offset] : []
        core.keyspace.forEachMessage(to: owner) { message in
            guard message.offset < offset || linked != nil && message.offset == offset else { return false }
            if let channel, message.belongs(to: channel), linked == nil || wasShown(message.envelope?.id) {
                offsets.append(message.offset)
            }
            return true
        }
        let earlier: [LinkInbox.Message] = fromLinks.filter { message in
            let isEarlier: Bool =
                linked.map { message.order < $0.order }
                ?? (message.logOffset < offset && wasShown(message.item.id))
            return message.order == linked?.order
                || isEarlier && channel != nil && message.item.belongs(to: channel)
        }
        return InboxSelection(offsets: offsets.sorted(), fromLinks: earlier, channel: channel)
    }
}
