// The queue actions and their results.

package import Primitives

enum QueueActions {
    static let all: [any Action.Type] = [
        PutQueue.self, Enqueue.self, ReceiveMessages.self, AcknowledgeMessage.self, ReturnMessage.self,
        ExtendMessage.self, PurgeQueue.self, DeleteQueue.self,
    ]
}

/// Creates a queue or changes its settings.
package struct PutQueue: AuthorizedAction {
    package static let code = ActionCode(5, 1), needsRoom = true
    package var queue = "", settings = QueueSettings()
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
        try settings.fields(&f)
        try f.check(settings.deadLetter != queue, "dead_letter", "can't be the queue itself")
    }

    package var permission: Need { Need(.write, .queues, queue) }

    package func needs(in _: Keyspace, by _: Judge) -> [Need]? {
        // Undeliverable messages are written to the dead-letter queue.
        [permission] + (settings.deadLetter.map { [permission.scoped(to: $0)] } ?? [])
    }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> ConfiguredQueue {
        guard var queue = state.coordination.queue(queue) else {
            guard state.hasRoom else { throw .coordination(.full) }
            let made = state.coordination.makeQueue(queue, settings, at: state.lastTime)
            return ConfiguredQueue { ($0.queue, $0.isNew) = (made, true) }
        }
        guard settings.order == queue.settings.order || queue.count == 0 else {
            throw .queue(.notEmpty(queue.name))
        }
        let old = queue.settings
        queue.settings = settings
        if settings.retention != old.retention { state.coordination.restartRetention(of: &queue) }
        state.coordination.set(queue)
        return ConfiguredQueue { $0.queue = queue }
    }
}

/// The queue after it was created or reconfigured.
package struct ConfiguredQueue: ActionResult, Fielded {
    package static let code = ActionCode(15, 1)
    package var queue = Queue(), isNew = false
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try queue.fields(&f)
        try f.hidden(&isNew)
    }
}

/// Adds a message, creating the queue if necessary.
package struct Enqueue: AuthorizedAction {
    package static let code = ActionCode(5, 2), needsRoom = true
    package var queue = "", message = NewMessage()
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
        try message.fields(&f)
    }

    package var permission: Need { Need(.write, .queues, queue) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> EnqueuedMessage {
        if let refusal = state.refusal(of: message, in: queue) { throw refusal }
        return state.add(message, to: queue)
    }
}

/// The id of an enqueued message. `isNew` is false if its dedupe id was already known.
package struct EnqueuedMessage: ActionResult, Fielded {
    package static let code = ActionCode(15, 2)
    package var id = MessageID(0), isNew = true, revision = Revision.zero
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        try f.hidden(&isNew)
        try f("revision", &revision)
    }
}

/// Delivers ready messages to a consumer.
package struct ReceiveMessages: AuthorizedAction {
    package static let code = ActionCode(5, 3)
    package var queue = "", maximum = 1, consumer = ""
    /// The visibility timeout in milliseconds. Zero means the queue's default.
    package var visibility: Int64 = 0
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
        try f("max", &maximum, .number(1...Int64(Limits.receiveCount)))
        try f("visibility", &visibility, .span(1...Limits.queueMilliseconds))
        try f("consumer", &consumer, .name)
    }

    package var permission: Need { Need(.acquire, .queues, queue) }

    package func carryOut(in state: inout Keyspace, for request: RequestID) throws(Refusal)
        -> ReceivedMessages
    {
        var queue = try state.demandQueue(queue)
        let messages = state.coordination.receive(
            from: &queue, maximum: maximum, visibility: visibility > 0 ? visibility : nil, consumer: consumer,
            id: request)
        return ReceivedMessages { $0.items = messages }
    }

    package func usesReserve(in _: Keyspace) -> Bool { true }
    package static var nothing: ReceivedMessages? { ReceivedMessages() }
    package var waitsFor: RowKey? { RowKey(.queue, queue) }
}

/// The delivered messages. Empty if none was ready.
package struct ReceivedMessages: ActionResult, Fielded {
    package static let code = ActionCode(15, 3)
    package var items: [ReceivedMessage] = []
    package var isEmpty: Bool { items.isEmpty }
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f.list("items", &items) }
}

/// Removes a message that has been processed.
package struct AcknowledgeMessage: AuthorizedAction {
    package static let code = ActionCode(5, 4)
    package var queue = "", receipt = Receipt()
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
        try f("receipt", &receipt, .any.needed, Receipt.about)
    }

    package var permission: Need { Need(.acquire, .queues, queue) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> AcknowledgedMessage {
        try state.withMessage(receipt, in: queue) { coordination, queue, message in
            if isPlanted(.acknowledgesNothing) { return AcknowledgedMessage { $0.id = message.id } }
            coordination.erase(receipt.message, message, from: &queue)
            return AcknowledgedMessage { $0.id = message.id }
        }
    }
}

package struct AcknowledgedMessage: ActionResult, Fielded {
    package static let code = ActionCode(15, 4)
    package var id = MessageID(0)
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f("id", &id) }
}

/// Requeues an unprocessed message for redelivery.
package struct ReturnMessage: AuthorizedAction {
    package static let code = ActionCode(5, 5)
    package var queue = "", receipt = Receipt(), delay: Int64 = 0
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
        try f("receipt", &receipt, .any.needed, Receipt.about)
        try f("delay", &delay, .span(0...Limits.queueMilliseconds))
    }

    package var permission: Need { Need(.acquire, .queues, queue) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> ReturnedMessage {
        let time = state.lastTime
        return try state.withMessage(receipt, in: queue) { coordination, queue, message in
            let isDead = coordination.giveBack(receipt.message, message, to: &queue, delay: delay, at: time)
            return ReturnedMessage { ($0.id, $0.isDead) = (message.id, isDead) }
        }
    }
}

/// The result of requeueing. `isDead` means that the message has used all its attempts.
package struct ReturnedMessage: ActionResult, Fielded {
    package static let code = ActionCode(15, 5)
    package var id = MessageID(0), isDead = false
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        try f("dead", &isDead)
    }
}

/// Restarts a message's visibility timeout.
package struct ExtendMessage: AuthorizedAction {
    package static let code = ActionCode(5, 6)
    package var queue = "", receipt = Receipt(), visibility: Int64 = 0
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
        try f("receipt", &receipt, .any.needed, Receipt.about)
        try f(
            "visibility", &visibility, .span(1...Limits.queueMilliseconds).needed,
            "the new visibility timeout, counted from now")
    }

    package var permission: Need { Need(.acquire, .queues, queue) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> ExtendedMessage {
        try state.withMessage(receipt, in: queue) { coordination, queue, message in
            var message = message
            coordination.extend(receipt.message, &message, of: queue, visibility: visibility)
            return ExtendedMessage { ($0.id, $0.visibility) = (message.id, visibility) }
        }
    }
}

/// The message's new visibility timeout in milliseconds.
package struct ExtendedMessage: ActionResult, Fielded {
    package static let code = ActionCode(15, 6)
    package var id = MessageID(0), visibility: Int64 = 0
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        try f("visibility_ms", &visibility)
    }
}

/// Removes all messages of a queue.
package struct PurgeQueue: AuthorizedAction {
    package static let code = ActionCode(5, 7)
    package var queue = ""
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
    }

    package var permission: Need { Need(.write, .queues, queue) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> PurgedQueue {
        var queue = try state.demandQueue(queue)
        let count = state.coordination.purge(&queue)
        return PurgedQueue { $0.count = count }
    }
}

package struct PurgedQueue: ActionResult, Fielded {
    package static let code = ActionCode(15, 7)
    package var count = 0
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("deleted_messages", &count)
    }
}

package struct DeleteQueue: AuthorizedAction {
    package static let code = ActionCode(5, 8)
    package var queue = ""
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.needed)
    }

    package var permission: Need { Need(.write, .queues, queue) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> DeletedQueue {
        let count = state.coordination.delete(try state.demandQueue(queue))
        return DeletedQueue { $0.count = count }
    }
}

package struct DeletedQueue: ActionResult, Fielded {
    package static let code = ActionCode(15, 8)
    package var count = 0
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("deleted_messages", &count)
    }
}

// MARK: - Shared helpers

extension Keyspace {
    fileprivate func demandQueue(_ name: String) throws(Refusal) -> Queue {
        guard let queue = coordination.queue(name) else { throw .queue(.notFound(name)) }
        return queue
    }

    fileprivate mutating func withMessage<Given>(
        _ receipt: Receipt, in name: String, _ body: (inout Coordination, inout Queue, QueuedMessage) -> Given
    ) throws(Refusal) -> Given {
        var queue = try demandQueue(name)
        guard let message = coordination.message(receipt, in: queue) else {
            throw .queue(.receiptExpired(receipt))
        }
        let given = body(&coordination, &queue, message)
        coordination.set(queue)
        return given
    }

    /// Returns the reason that a message cannot be enqueued after `others` more messages, or nil if it can.
    func refusal(of message: NewMessage, in name: String, after others: Int = 0) -> Refusal? {
        let queue = coordination.queue(name)
        if let queue, let id = message.dedupe, coordination.message(withDedupeID: id, in: queue) != nil {
            return nil
        }
        if !hasRoom { return .coordination(.full) }
        let length = queue?.settings.maximumLength ?? QueueSettings().maximumLength
        guard (queue?.count ?? 0) + others >= length else { return nil }
        return .queue(.full(name, length: length))
    }

    /// Enqueues a message. The caller has already validated it.
    mutating func add(_ message: NewMessage, to name: String) -> EnqueuedMessage {
        var queue =
            coordination.queue(name) ?? coordination.makeQueue(name, QueueSettings(), at: lastTime)
        if let dedupe = message.dedupe, let id = coordination.message(withDedupeID: dedupe, in: queue) {
            return EnqueuedMessage { ($0.id, $0.isNew, $0.revision) = (id, false, revision) }
        }
        let number = coordination.nextNumber()
        var row = QueuedMessage()
        (row.id, row.priority, row.enqueuedAt) = (MessageID(number), message.priority, lastTime)
        row.tick = queue.tick
        if message.timeToLive > 0 {
            let target = QueueTimer.end(batch: queue.batch, number: number)
            row.endTimer = coordination.arm(.queue(target), milliseconds: message.timeToLive)
        }
        if let dedupe = message.dedupe { coordination.remember(dedupe, row.id, in: &queue) }
        coordination.insert(number, row, body: message.body, into: &queue, delay: message.delay)
        coordination.set(queue)
        return EnqueuedMessage { ($0.id, $0.revision) = (row.id, revision) }
    }
}
