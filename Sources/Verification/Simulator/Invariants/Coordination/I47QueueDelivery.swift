import Consensus
import Primitives
import Replication
import Store

/// Queues deliver each message to one receiver at a time, oldest first, until it is acknowledged, and lose
/// none. I37 checks the timing of redelivery.
final class QueueDelivery: CoordinationInvariant {
    static let name = "I47"
    static let summary =
        "No queue message is lost. None is delivered out of order, after it was acknowledged, or more "
        + "often than its queue allows. Only the latest receiver of a message can acknowledge it."

    private struct Message {
        var queue: String
        var body: [UInt8]
        var attempts: UInt32 = 0
        /// The receipt of the last delivery.
        var receipt: Receipt?
        var request = RequestID.none
        /// Whether the receiver disconnected before the last delivery reached it, in which case that delivery
        /// might not count as an attempt.
        var mayBeUncounted = false
        var isDelayed: Bool
        /// The index of the last delivery.
        var deliveredAt = LogIndex.zero
    }

    /// The messages that were neither acknowledged nor dropped, by id.
    private var messages: [UInt64: Message] = [:]
    private var acknowledged: Set<UInt64> = []
    private var lastReceipt: UInt64 = 0
    /// The index of each queue's last configuration change.
    private var configured: [String: LogIndex] = [:]

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term _: Term, _ index: LogIndex
    ) throws(Violation) {
        switch (ghost.command.operation, applied.ownOutcome) {
        case (.coordinate(.act(let action)), .coordinated(.done(let result))):
            try apply(action.value, result.value, applied.request, ghost, index)
        case (.coordinate(.abandon(let other)), .coordinated(.abandoned(true))):
            for (id, message) in messages where message.request == other && message.receipt != nil {
                messages[id]?.mayBeUncounted = true
            }
        default: break
        }
        let queued = ghost.queues.reduce(0) { $0 + $1.count }
        let dropped = ghost.queues.reduce(0) { $0 + Int($1.dropped) }
        try require(
            queued + dropped == messages.count,
            "after entry \(index) queues hold \(queued) messages and have dropped \(dropped); "
                + "\(messages.count) were enqueued and not acknowledged")
    }

    private func apply(
        _ action: any Action, _ result: any ActionResult, _ request: RequestID, _ ghost: CoordinationGhost,
        _ index: LogIndex
    ) throws(Violation) {
        switch (action, result) {
        case (let command as Enqueue, let new as EnqueuedMessage) where new.isNew:
            try require(
                messages[new.id.number] == nil && !acknowledged.contains(new.id.number),
                "entry \(index) enqueues a message with id \(new.id), which was already used")
            messages[new.id.number] = Message(
                queue: command.queue, body: command.message.body, isDelayed: command.message.delay > 0)
        case (let command as PutQueue, _): configured[command.queue] = index
        case (let command as ReceiveMessages, let received as ReceivedMessages):
            let settings = ghost.queues.first { $0.name == command.queue }?.settings
            for message in received.items {
                try receive(message, from: command.queue, settings?.maximumAttempts ?? 0, request, index)
            }
        case (let command as AcknowledgeMessage, let done as AcknowledgedMessage):
            try require(command.receipt, isThatOf: done.id, index)
            messages[done.id.number] = nil
            acknowledged.insert(done.id.number)
        case (let command as RequeueMessage, let done as RequeuedMessage):
            try require(command.receipt, isThatOf: done.id, index)
            messages[done.id.number]?.receipt = nil
        case (let command as ExtendMessage, let done as ExtendedMessage):
            try require(command.receipt, isThatOf: done.id, index)
        default: break
        }
    }

    private func require(_ receipt: Receipt, isThatOf id: MessageID, _ index: LogIndex) throws(Violation) {
        try require(
            messages[id.number]?.receipt == receipt,
            "entry \(index) accepts the invalid receipt \(receipt) for \(id)")
    }

    private func receive(
        _ received: ReceivedMessage, from queue: String, _ limit: UInt32, _ request: RequestID,
        _ index: LogIndex
    ) throws(Violation) {
        let id = received.id.number
        guard var message = messages[id], let receipt = received.receipt else {
            throw violation(
                "entry \(index) delivers message \(received.id), which "
                    + (acknowledged.contains(id) ? "was acknowledged" : "was never enqueued"))
        }
        try require(
            received.body == message.body, "entry \(index) delivers \(received.id) with a different body")
        try require(
            receipt.number > lastReceipt,
            """
            entry \(index) issues receipt \(receipt.number), which is not above the previous receipt \
            \(lastReceipt)
            """
        )
        lastReceipt = receipt.number
        if received.source != nil, message.queue != queue {
            // The message moved to a dead-letter queue, which resets its attempt count.
            try require(
                received.source == message.queue && message.attempts > 0,
                """
                entry \(index) delivers message \(received.id) as a dead letter, but the message was never \
                delivered or its source queue should be \(message.queue)
                """
            )
            (message.queue, message.attempts, message.deliveredAt) = (queue, 0, .zero)
        }
        try require(
            message.queue == queue,
            """
            entry \(index) delivers message \(received.id) from queue \(queue), but the message belongs to \
            queue \(message.queue)
            """
        )
        try require(
            received.attempt == message.attempts + 1
                || (message.mayBeUncounted && received.attempt == message.attempts),
            """
            entry \(index) delivers \(received.id) as attempt \(received.attempt) after \(message.attempts) \
            attempts
            """
        )
        try require(
            limit == 0 || received.attempt <= limit || message.mayBeUncounted
                || message.deliveredAt < configured[queue] ?? .zero,
            """
            entry \(index) delivers message \(received.id) as attempt \(received.attempt), but the queue \
            allows only \(limit) attempts
            """
        )
        if message.attempts == 0, !message.isDelayed, received.source == nil {
            let older = messages.contains {
                $0.key < id && $0.value.queue == queue && $0.value.attempts == 0 && !$0.value.isDelayed
            }
            try require(!older, "entry \(index) delivers \(received.id) before an older message")
        }
        message.attempts = received.attempt
        (message.receipt, message.request, message.deliveredAt) = (receipt, request, index)
        message.mayBeUncounted = false
        messages[id] = message
    }
}
