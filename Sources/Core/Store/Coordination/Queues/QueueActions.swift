// The queue actions and their results.

package import Primitives

enum QueueActions {
    static let all: [any Action.Type] = [
        PutQueue.self, Enqueue.self, ReceiveMessages.self, AcknowledgeMessage.self, RequeueMessage.self,
        ExtendMessage.self, PurgeQueue.self, DeleteQueue.self,
    ]
}

/// Creates a queue or changes its settings.
package struct PutQueue: AuthorizedAction {
    package static let code = ActionCode(5, 1), consumesSpace = true
    package var queue = "", settings = QueueSettings()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
        try settings.fields(&f)
        try f.check(settings.deadLetter != queue, "dead_letter", "can't be the queue itself")
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .queues, queue) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        // Also require the permission on the dead-letter queue, because undeliverable messages are written
        // there.
        [permission] + (settings.deadLetter.map { [permission.scoped(to: $0)] } ?? [])
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ConfiguredQueue {
        guard var queue = state.coordination.queue(queue) else {
            guard state.hasCapacity else { throw .coordination(.full) }
            let created = state.coordination.createQueue(queue, settings, at: state.lastTime)
            return ConfiguredQueue { ($0.queue, $0.isNew) = (created, true) }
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
package struct ConfiguredQueue: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 1)
    package var queue = Queue(), isNew = false
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try queue.fields(&f)
        try f.hidden(&isNew)
    }
}

/// Adds a message, creating the queue if necessary.
package struct Enqueue: AuthorizedAction {
    package static let code = ActionCode(5, 2), consumesSpace = true
    package var queue = "", message = NewMessage()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
        try message.fields(&f)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .queues, queue) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> EnqueuedMessage {
        if let rejection = state.rejection(of: message, in: queue) { throw rejection }
        return state.add(message, to: queue)
    }
}

/// The id of an enqueued message. `isNew` is false if the message was a duplicate of an earlier one with the
/// same deduplication id.
package struct EnqueuedMessage: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 2)
    package var id = MessageID(0), isNew = true, revision = Revision.zero
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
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

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
        try f("max", &maximum, .number(1...Int64(Limits.receiveCount)))
        try f("visibility", &visibility, .duration(1...Limits.queueMilliseconds))
        try f("consumer", &consumer, .name)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .queues, queue) }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection)
        -> ReceivedMessages
    {
        var queue = try state.requireQueue(queue)
        let messages = state.coordination.receive(
            from: &queue, maximum: maximum, visibility: visibility > 0 ? visibility : nil, consumer: consumer,
            id: request)
        return ReceivedMessages { $0.items = messages }
    }

    package func usesReserve(in _: Keyspace) -> Bool { true }
    package static var emptyOutput: ReceivedMessages? { ReceivedMessages() }
    package var waitsFor: RowKey? { RowKey(.queue, queue) }
}

/// The delivered messages. Empty if none was ready.
package struct ReceivedMessages: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 3)
    package var items: [ReceivedMessage] = []
    package var isEmpty: Bool { items.isEmpty }
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.list("items", &items)
    }
}

/// Removes a message that has been processed.
package struct AcknowledgeMessage: AuthorizedAction {
    package static let code = ActionCode(5, 4)
    package var queue = "", receipt = Receipt()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
        try f("receipt", &receipt, .any.required, Receipt.hint)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .queues, queue) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AcknowledgedMessage {
        try state.withMessage(receipt, in: queue) { coordination, queue, message in
            if isPlanted(.acknowledgesNothing) { return AcknowledgedMessage { $0.id = message.id } }
            coordination.erase(receipt.message, message, from: &queue)
            return AcknowledgedMessage { $0.id = message.id }
        }
    }
}

package struct AcknowledgedMessage: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 4)
    package var id = MessageID(0)
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("id", &id) }
}

/// Requeues an unprocessed message for redelivery.
package struct RequeueMessage: AuthorizedAction {
    package static let code = ActionCode(5, 5)
    package var queue = "", receipt = Receipt(), delay: Int64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
        try f("receipt", &receipt, .any.required, Receipt.hint)
        try f("delay", &delay, .duration(0...Limits.queueMilliseconds))
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .queues, queue) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> RequeuedMessage {
        let time = state.lastTime
        return try state.withMessage(receipt, in: queue) { coordination, queue, message in
            let isDead = coordination.requeue(receipt.message, message, to: &queue, delay: delay, at: time)
            return RequeuedMessage { ($0.id, $0.isDead) = (message.id, isDead) }
        }
    }
}

/// The result of requeueing. `isDead` means that the message has used all its attempts.
package struct RequeuedMessage: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 5)
    package var id = MessageID(0), isDead = false
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        try f("dead", &isDead)
    }
}

/// Restarts a message's visibility timeout.
package struct ExtendMessage: AuthorizedAction {
    package static let code = ActionCode(5, 6)
    package var queue = "", receipt = Receipt(), visibility: Int64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
        try f("receipt", &receipt, .any.required, Receipt.hint)
        try f(
            "visibility", &visibility, .duration(1...Limits.queueMilliseconds).required,
            "the new visibility timeout, counted from now")
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .queues, queue) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ExtendedMessage {
        try state.withMessage(receipt, in: queue) { coordination, queue, message in
            var message = message
            coordination.extend(receipt.message, &message, of: queue, visibility: visibility)
            return ExtendedMessage { ($0.id, $0.visibility) = (message.id, visibility) }
        }
    }
}

/// The message's new visibility timeout in milliseconds.
package struct ExtendedMessage: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 6)
    package var id = MessageID(0), visibility: Int64 = 0
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        try f("visibility_ms", &visibility)
    }
}

/// Removes all messages of a queue.
package struct PurgeQueue: AuthorizedAction {
    package static let code = ActionCode(5, 7)
    package var queue = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .queues, queue) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> PurgedQueue {
        var queue = try state.requireQueue(queue)
        let count = state.coordination.purge(&queue)
        return PurgedQueue { $0.count = count }
    }
}

package struct PurgedQueue: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 7)
    package var count = 0
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("deleted_messages", &count)
    }
}

package struct DeleteQueue: AuthorizedAction {
    package static let code = ActionCode(5, 8)
    package var queue = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("queue", &queue, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .queues, queue) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> DeletedQueue {
        let count = state.coordination.delete(try state.requireQueue(queue))
        return DeletedQueue { $0.count = count }
    }
}

package struct DeletedQueue: ActionResult, FieldCodable {
    package static let code = ActionCode(15, 8)
    package var count = 0
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("deleted_messages", &count)
    }
}

// MARK: - Shared helpers

extension Keyspace {
    fileprivate func requireQueue(_ name: String) throws(Rejection) -> Queue {
        guard let queue = coordination.queue(name) else { throw .queue(.notFound(name)) }
        return queue
    }

    fileprivate mutating func withMessage<Output>(
        _ receipt: Receipt, in name: String,
        _ body: (inout Coordination, inout Queue, QueuedMessage) -> Output
    ) throws(Rejection) -> Output {
        var queue = try requireQueue(name)
        guard let message = coordination.message(receipt, in: queue) else {
            throw .queue(.receiptExpired(receipt))
        }
        let output = body(&coordination, &queue, message)
        coordination.set(queue)
        return output
    }

    /// Returns the reason that a message cannot be enqueued, or nil if it can. `others` is the number of
    /// messages that the same command adds first.
    func rejection(of message: NewMessage, in name: String, after others: Int = 0) -> Rejection? {
        let queue = coordination.queue(name)
        if let queue, let id = message.dedupe, coordination.message(withDedupeID: id, in: queue) != nil {
            return nil
        }
        if !hasCapacity { return .coordination(.full) }
        let length = queue?.settings.maximumLength ?? QueueSettings().maximumLength
        guard (queue?.count ?? 0) + others >= length else { return nil }
        return .queue(.full(name, length: length))
    }

    /// Enqueues a message. The caller has already validated it.
    mutating func add(_ message: NewMessage, to name: String) -> EnqueuedMessage {
        var queue =
            coordination.queue(name) ?? coordination.createQueue(name, QueueSettings(), at: lastTime)
        if let dedupe = message.dedupe, let id = coordination.message(withDedupeID: dedupe, in: queue) {
            return EnqueuedMessage { ($0.id, $0.isNew, $0.revision) = (id, false, revision) }
        }
        let number = coordination.nextNumber()
        var row = QueuedMessage()
        (row.id, row.priority, row.enqueuedAt) = (MessageID(number), message.priority, lastTime)
        row.tick = queue.tick
        row.traceparent = message.traceparent
        if message.timeToLive > 0 {
            let target = QueueTimer.expire(batch: queue.batch, number: number)
            row.expiryTimer = coordination.arm(.queue(target), milliseconds: message.timeToLive)
        }
        if let dedupe = message.dedupe { coordination.recordDedupeID(dedupe, row.id, in: &queue) }
        coordination.insert(number, row, body: message.body, into: &queue, delay: message.delay)
        coordination.set(queue)
        return EnqueuedMessage { ($0.id, $0.revision) = (row.id, revision) }
    }
}
