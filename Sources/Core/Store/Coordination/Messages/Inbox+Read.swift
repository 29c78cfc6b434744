package import Primitives

extension Keyspace {
    /// Whether all members support inboxes that are sequences, and replicated states.
    package var hasInboxes: Bool { rules.hasInboxes }

    package func inbox(_ name: String) -> Inbox? { coordination.value(.inbox(name)) }

    /// Returns the inboxes that have content, in name order.
    package func inboxes(limit: Int) -> [Inbox] { coordination.resources(.inbox, after: nil, limit: limit) }

    /// Returns the backlogs of the first inboxes that have one, and that the reader may see.
    package func inboxLags(limit: Int) -> [(name: String, lag: CursorLag)] {
        var lags: [(name: String, lag: CursorLag)] = []
        coordination.forEach(RowKey(.inbox)) { _, value in
            let inbox: Inbox = Coordination.decode(value)
            var oldest: UInt64?
            coordination.forEach(in: inbox.messages) { message in
                if !message.isPassed { oldest = message.offset }
                return oldest == nil
            }
            if let oldest, allowsReader(RequiredPermission(.read, .participants, inbox.name)) {
                lags.append((inbox.name, lag(after: oldest - 1, in: inbox.messages)))
            }
            return lags.count < limit
        }
        return lags
    }

    /// No message has a greater offset.
    package var lastOffset: UInt64 { coordination.lastToken }

    /// Visits the messages that a recipient has not consumed, in log order, until `body` returns false. A
    /// node also has the atomic broadcasts.
    package func forEachMessage(
        to recipient: MessageRecipient, after offset: UInt64 = 0, _ body: (SequenceMessage) -> Bool
    ) {
        let name: String = recipient.inbox
        guard hasInboxes else { return coordination.forEachLevel5Message(in: name, after: offset, body) }
        let hasHeld: Bool = !coordination.keys(RowKey(.heldMessage, name), limit: 1).isEmpty
        func isHeld(_ offset: UInt64) -> Bool {
            hasHeld && coordination.contains(RowKey(.heldMessage, name, offset))
        }
        func nextBroadcast(after offset: UInt64) -> SequenceMessage? {
            recipient.isNode ? coordination.nextBroadcast(to: name, after: offset, at: lastTime) : nil
        }
        var broadcast: SequenceMessage? = nextBroadcast(after: offset)
        var continues: Bool = true
        func visitBroadcasts(before end: UInt64) {
            while continues, let next = broadcast, next.offset < end {
                continues = isHeld(next.offset) || body(next)
                broadcast = continues ? nextBroadcast(after: next.offset) : nil
            }
        }
        if let messages = inbox(name)?.messages {
            coordination.forEach(messages.prefix, after: messages.row(at: offset)) { key, value in
                visitBroadcasts(before: key.lastNumber)
                guard continues, !isHeld(key.lastNumber) else { return continues }
                var message: SequenceMessage = Coordination.decode(value)
                message.offset = key.lastNumber
                continues = body(message)
                return continues
            }
        }
        visitBroadcasts(before: .max)
    }

    /// Visits an inbox's own messages, also those that a reader has taken but not confirmed.
    package func forEachStoredMessage(in inbox: Inbox, _ body: (SequenceMessage) -> Bool) {
        coordination.forEach(in: inbox.messages, body)
    }

    /// Returns the first messages of a channel, or of all, stopping at about `Limits.inboxBytes`.
    package func messages(to recipient: MessageRecipient, on channel: String?, after: UInt64 = 0, limit: Int)
        -> [SequenceMessage]
    {
        var found: [SequenceMessage] = []
        guard limit > 0 else { return found }
        var bytes: Int = 0
        forEachMessage(to: recipient, after: after) { message in
            guard message.belongs(to: channel) else { return true }
            found.append(message)
            bytes += message.body.count
            return found.count < limit && bytes < Limits.inboxBytes
        }
        return found
    }

    /// Returns the offsets of those of the messages that a recipient has not consumed.
    package func offsets(of ids: Set<RequestID>, to recipient: MessageRecipient) -> [RequestID: UInt64] {
        var offsets: [RequestID: UInt64] = [:]
        // A gap's ID changes as the gap grows, and an earlier ID acknowledges only a part.
        for id in ids where id.high == 0 && recipient.isNode {
            if coordination.isBroadcastGap(id.low, of: recipient.inbox) { offsets[id] = id.low }
        }
        guard offsets.count < ids.count else { return offsets }
        forEachMessage(to: recipient) { message in
            if let id = message.envelope?.id, ids.contains(id) { offsets[id] = message.offset }
            return offsets.count < ids.count
        }
        return offsets
    }

    /// Returns whether a message is still in an inbox.
    package func hasMessage(at offset: UInt64, in name: String) -> Bool {
        coordination.contains(inbox(name)?.messages.row(at: offset) ?? RowKey(.loggedMessage, name, offset))
    }

    /// The number of messages that a recipient can read.
    package func depth(of recipient: MessageRecipient) -> Int {
        let name: String = recipient.inbox
        guard hasInboxes else { return coordination.count(RowKey(.loggedMessage, name)) }
        let broadcasts: Int = recipient.isNode ? coordination.unreadBroadcasts(of: name) : 0
        let held: Int = coordination.count(RowKey(.heldMessage, name))
        return max(0, (inbox(name)?.messages.count ?? 0) + broadcasts - held)
    }

    /// The current state of a participant or node. Its body is JSON.
    package func publishedState(of name: String) -> SequenceMessage? {
        inbox(name).flatMap { message(at: $0.states.last, in: $0.states) }
    }

    package func exists(_ recipient: MessageRecipient) -> Bool {
        recipient.isNode || coordination.contains(RowKey(.participant, recipient.inbox))
    }
}

extension SequenceMessage {
    /// Whether a reader of this channel, or of all, gets the message. Every reader gets a gap.
    package func belongs(to channel: String?) -> Bool {
        guard let channel, let envelope else { return channel == nil }
        return envelope.gap == nil
            ? channel.hasSameBytes(as: envelope.channel)
            : !envelope.passedBy.contains(where: channel.hasSameBytes)
    }
}
