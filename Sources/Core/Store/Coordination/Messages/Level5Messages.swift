// Inboxes as format level 5 stores them. Its log entries keep their effect, and level 6 converts the rows.

package import Primitives

/// A message in an inbox of level 5.
private struct Level5Message: FieldCodable {
    var number: UInt64 = 0
    var envelope: MessageEnvelope = MessageEnvelope()
    var sentAt: Int64 = 0
    var expiresAt: Int64 = 0
    var body: [UInt8] = []

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&number)
        try f.hidden(&envelope.id)
        try f.hidden(&envelope.sender)
        try f.hidden(&envelope.channel)
        try f.hidden(&sentAt)
        try f.hidden(&expiresAt)
        try f.hidden(&envelope.timer)
        try f.hidden(&envelope.stamp)
        try f.hidden(&body)
    }

    var size: UInt64 {
        UInt64(
            body.count + envelope.stamp.count + envelope.sender.utf8.count + envelope.channel.utf8.count + 64)
    }

    var converted: SequenceMessage {
        SequenceMessage {
            ($0.offset, $0.time) = (number, WallTime(milliseconds: sentAt))
            ($0.envelope, $0.body) = (envelope, body)
        }
    }
}

private struct Level5Inbox: FieldCodable {
    var count: UInt64 = 0
    var byteCount: UInt64 = 0

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&count)
        try f.hidden(&byteCount)
    }
}

/// The form of ``SendMessages`` for one message at level 5.
package struct SendLoggedMessage: ParticipantAction {
    package static let code: ActionCode = ActionCode(11, 3)
    package static let consumesSpace: Bool = true
    package var message: OutgoingMessage = OutgoingMessage()
    package var timeToLive: Int64 = 86_400_000
    package var context: [UInt8] = []
    package init() {}

    package init(_ message: OutgoingMessage, context: [UInt8] = []) {
        (self.message, self.context) = (message, context)
        timeToLive = message.timeToLive ?? timeToLive
        self.message.timeToLive = nil
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&message.to)
        try f("from", &message.sender, .bytes(0...256))
        try f("channel", &message.channel, .bytes(0...256))
        try f("body", &message.body, .bytes(0...Limits.valueBytes))
        try f("ttl_ms", &timeToLive, .duration(1...Limits.messageMilliseconds))
        try f("context", &context, .bytes(0...Limits.messageContextBytes))
        try f.check(1...Limits.messageRecipients ~= message.to.count, "to", "has no names or too many")
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .participants) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        message.permissions
    }

    package var storedBytes: Int { message.storedBytes + message.to.count * context.count }

    package func apply(in state: inout Keyspace, for id: RequestID) throws(Rejection) -> ParticipantOutcome {
        guard !state.hasInboxes else {
            var send: SendMessages = SendMessages { ($0.messages, $0.context.stamp) = ([message], context) }
            send.messages[0].timeToLive = timeToLive
            return .sent(try send.apply(in: &state, for: id).messages[0].deliveries)
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        var stored: Level5Message = Level5Message()
        (stored.envelope.id, stored.envelope.stamp, stored.body) = (id, context, message.body)
        (stored.envelope.sender, stored.envelope.channel) = (message.sender, message.channel)
        stored.sentAt = state.lastTime.milliseconds
        stored.expiresAt = stored.sentAt + timeToLive
        let deliveries: [LoggedDelivery] = message.to.map { recipient in
            guard state.exists(recipient) else { return .unknown }
            stored.number = state.coordination.nextNumber()
            return state.coordination.store(stored, in: recipient.inbox) ? .stored(stored.number) : .inboxFull
        }
        let isKept: Bool = deliveries.contains { if case .stored = $0 { true } else { false } }
        if !isKept, let first = deliveries.first, let name = message.to.first?.inbox {
            throw .coordination(.participant(first == .unknown ? .notFound(name) : .inboxFull(name)))
        }
        return .sent(deliveries)
    }
}

extension Coordination {
    /// Returns false if the inbox is full.
    fileprivate mutating func store(_ message: Level5Message, in name: String) -> Bool {
        let row: RowKey = RowKey(.loggedInbox, name)
        var (inbox, message): (Level5Inbox, Level5Message) = (value(row) ?? Level5Inbox(), message)
        inbox.count += 1
        inbox.byteCount += message.size
        guard inbox.count <= Limits.inboxMessages, inbox.byteCount <= Limits.inboxBytes else { return false }
        message.envelope.timer = arm(
            .message(message.number, inbox: name), milliseconds: message.expiresAt - message.sentAt)
        set(RowKey(.loggedMessage, name, message.number), message)
        set(row, inbox)
        notifications.append(.changed(row))
        return true
    }

    @discardableResult mutating func removeLevel5Messages(
        _ numbers: [UInt64], in name: String, wasTaken: Bool
    ) -> Int {
        let row: RowKey = RowKey(.loggedInbox, name)
        guard var inbox: Level5Inbox = value(row) else { return 0 }
        var count: Int = 0
        for number in numbers {
            let key: RowKey = RowKey(.loggedMessage, name, number)
            guard let message: Level5Message = value(key) else { continue }
            disarm(message.envelope.timer)
            remove(key)
            inbox.count -= 1
            inbox.byteCount -= message.size
            notifications.append(.messageEnded(number, wasTaken: wasTaken))
            count += 1
        }
        if inbox.count == 0 { remove(row) } else if count > 0 { set(row, inbox) }
        return count
    }

    func forEachLevel5Message(in name: String, after number: UInt64, _ body: (SequenceMessage) -> Bool) {
        forEach(RowKey(.loggedMessage, name), after: RowKey(.loggedMessage, name, number)) { _, value in
            body((Self.decode(value) as Level5Message).converted)
        }
    }

    /// Moves all messages into sequences. They keep their timers, and the offsets at which readers stand.
    mutating func convertLevel5Inboxes() {
        for row in keys(RowKey(.loggedInbox)) {
            guard let name = row.inboxName else { continue }
            var inbox: Inbox = existingOrNewInbox(name)
            inbox.messages.floor = 0
            for key in keys(RowKey(.loggedMessage, name)) {
                guard let message: Level5Message = value(key) else { continue }
                remove(key)
                append(message.converted, to: &inbox.messages, at: message.number)
            }
            remove(row)
            store(inbox)
        }
    }
}
