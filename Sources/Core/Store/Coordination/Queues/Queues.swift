package import Primitives

// Message queues with at-least-once delivery. A received message is hidden from other consumers until its
// visibility timeout ends. If it is not acknowledged by then, it returns to its old position.
//
// Message rows are keyed by a storage number (`Queue.batch`), not by the queue's name. Purging or deleting a
// queue only replaces or removes that number, so the messages disappear at once. Their rows are removed
// gradually.

/// A queue's configuration. Durations are in milliseconds.
package struct QueueSettings: FieldCodable, Equatable {
    /// The delivery order.
    package enum Order: UInt8, StringEnumValue {
        case fifo = 1
        /// Higher priorities first, and FIFO within one priority.
        case priority = 2
    }

    package var visibility: Int64 = 30_000
    package var maximumAttempts: UInt32 = 0
    package var deadLetter: String?
    package var maximumLength = 100_000
    /// How long messages are kept, in milliseconds. A message may be dropped up to a sixteenth of this period
    /// late.
    package var retention: Int64 = 0
    package var order = Order.fifo
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        let span = Limits.queueMilliseconds
        try f(
            "visibility_ms", &visibility, .duration(1...span),
            "How long a received message is hidden from other consumers")
        try f(
            "max_attempts", &maximumAttempts, .number(0...1_000_000),
            "The number of deliveries after which a message is dead-lettered; 0 means unlimited")
        try f(
            "dead_letter", &deadLetter, .name,
            "The queue for messages that used all their attempts; if null, they are dropped")
        try f(
            "max_length", &maximumLength, .number(1...Int64(Limits.queueLength)),
            "The maximum number of messages in the queue")
        try f(
            "retention_ms", &retention, .duration(0...span),
            "How long a message is kept before it is dropped; 0 means forever")
        try f("order", &order, .any, "The order in which messages are delivered")
    }
}

/// A message to be enqueued.
public struct NewMessage: FieldCodable, Equatable {
    package var body: [UInt8] = []
    /// Higher priorities are delivered first, if the queue is ordered by priority.
    package var priority: UInt8 = 0
    /// The delay before the message can be delivered, in milliseconds.
    package var delay: Int64 = 0
    /// The message is dropped after this many milliseconds. Zero means never.
    package var timeToLive: Int64 = 0
    /// The deduplication id. A later message with the same id is not enqueued while the queue still remembers
    /// the id.
    package var dedupe: String?
    package var traceparent: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("body", &body, .bytes(0...Limits.messageBytes), "a message")
        try f("priority", &priority, .number(0...255))
        try f("delay", &delay, .duration(0...Limits.queueMilliseconds))
        try f("ttl", &timeToLive, .duration(1...Limits.queueMilliseconds))
        try f.traceparent(&traceparent)
        try f("dedupe", &dedupe, .bytes(1...Limits.dedupeBytes))
    }
}

/// The handle of a received message. It is valid until the visibility timeout ends.
public struct Receipt: Hashable, FieldCodable, TextValue {
    /// The message's number in its queue.
    package var message: UInt64 = 0
    /// A number that changes with each delivery.
    package var number: UInt64 = 0
    package static let hint: String = "the Parley-Receipt header that came with the message"

    package init() {}
    package init(message: UInt64, number: UInt64) { (self.message, self.number) = (message, number) }

    /// Parses the format of ``description``. Returns nil for any other text.
    package init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let message = UInt64(parts[0], radix: 36),
            let number = UInt64(parts[1], radix: 36)
        else { return nil }
        self.init(message: message, number: number)
        guard text == description else { return nil }
    }

    /// The message number and the delivery number in base 36, as in `2k-3z`.
    public var description: String { String(message, radix: 36) + "-" + String(number, radix: 36) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&message)
        try f.hidden(&number)
    }
}

/// The reason that a queue command was rejected.
public enum QueueRejection: Sendable, Equatable {
    /// There is no queue with this name.
    case notFound(String)
    /// The receipt's message was acknowledged, dropped or requeued, or its visibility timeout has ended.
    case receiptExpired(Receipt)
    /// The queue has reached its maximum length.
    case full(String, length: Int)
    /// The delivery order cannot be changed while the queue has messages.
    case notEmpty(String)
}

/// A message's id, which is unique in the store.
package struct MessageID: Hashable, TextValue {
    package let number: UInt64
    package init(_ number: UInt64) { self.number = number }
    package init?(_ text: String) {
        guard text.hasPrefix("m-"), let number = UInt64(text.dropFirst(2), radix: 36) else { return nil }
        self.init(number)
        guard text == description else { return nil }
    }

    /// `m-` and the number in base 36.
    package var description: String { "m-" + String(number, radix: 36) }

    package func encode(into writer: inout ByteWriter) { writer.varint(number) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { number = try reader.varint() }
}

/// A message as it is returned by a receive or peek.
package struct ReceivedMessage: FieldCodable, Equatable {
    package var id = MessageID(0)
    /// The receipt, or nil for a peek.
    package var receipt: Receipt?
    package var body: [UInt8] = []
    /// The number of deliveries, including this one.
    package var attempt: UInt32 = 0
    package var enqueuedAt = WallTime(milliseconds: 0)
    package var priority: UInt8 = 0
    /// The original queue of a dead-lettered message, and otherwise nil.
    package var source: String?
    package var traceparent: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("id", &id)
        try f("receipt", &receipt)
        try f("body", &body)
        try f("attempt", &attempt)
        try f("enqueued_at", &enqueuedAt)
        try f("priority", &priority)
        try f.traceparent(&traceparent)
        try f("dead_from", &source)
    }
}

/// The stored state of a queue.
package struct Queue: FieldCodable, Equatable, BinaryCodable {
    package internal(set) var name = "", settings = QueueSettings()
    /// The number of messages in each state.
    package internal(set) var ready = 0, inFlight = 0, delayed = 0
    /// Message totals since the queue was created. `dead`: used all their delivery attempts. `dropped`: dead
    /// and discarded, because there was no dead-letter queue. `expired`: removed for their age.
    package internal(set) var dead: UInt64 = 0, dropped: UInt64 = 0, expired: UInt64 = 0
    package internal(set) var createdAt = WallTime(milliseconds: 0)

    /// A unique number that distinguishes the queue from deleted queues with the same name.
    var number: UInt64 = 0
    /// The storage number that prefixes the keys of the queue's message rows. Purging the queue replaces this
    /// number, which makes the old rows unreachable.
    var batch: UInt64 = 0
    /// The number of stored dedupe ids.
    var idCount = 0
    /// A coarse clock for message retention. While the queue has messages, it is incremented every sixteenth
    /// of the retention period.
    var tick: UInt64 = 0
    /// The value of `tick` when the retention period was last restarted. Older messages are treated as if
    /// they arrived at this tick.
    var firstTick: UInt64 = 0
    /// The timer that next increments `tick`, and the timer that continues dropping old messages. Each is
    /// zero if it is not running.
    var tickTimer: UInt64 = 0, dropTimer: UInt64 = 0
    package init() {}

    /// The total number of messages.
    package var count: Int { ready + inFlight + delayed }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try settings.fields(&f)
        try f.hidden(&ready)
        try f.hidden(&inFlight)
        try f.hidden(&delayed)
        try f.hidden(&dead)
        try f.hidden(&dropped)
        try f.hidden(&expired)
        try f.hidden(&createdAt)
        try f.hidden(&number)
        try f.hidden(&batch)
        try f.hidden(&idCount)
        try f.hidden(&tick)
        try f.hidden(&firstTick)
        try f.hidden(&tickTimer)
        try f.hidden(&dropTimer)
    }
}

/// A message's row. The body is in a separate row that is never rewritten.
struct QueuedMessage: FieldCodable, Equatable, BinaryCodable {
    enum State: Sendable, Equatable {
        case ready
        case delayed(timer: UInt64)
        case inFlight(receipt: UInt64, timer: UInt64, request: RequestID, consumer: String)
    }

    var id = MessageID(0)
    var state = State.ready
    var priority: UInt8 = 0
    var attempts: UInt32 = 0
    var enqueuedAt = WallTime(milliseconds: 0)
    /// The value of `Queue.tick` when the message arrived. It determines when the message's retention period
    /// ends.
    var tick: UInt64 = 0
    /// The time-to-live timer, or zero if there is none.
    var expiryTimer: UInt64 = 0
    var source: String?
    var traceparent: String?

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&state)
        try f.hidden(&priority)
        try f.hidden(&attempts)
        try f.hidden(&enqueuedAt)
        try f.hidden(&tick)
        try f.hidden(&expiryTimer)
        try f.traceparent(&traceparent)
        try f.hidden(&source)
    }
}

extension QueuedMessage.State: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .ready: writer.byte(1)
        case .delayed(let timer): writer.tagged(2, timer)
        case .inFlight(let receipt, let timer, let request, let consumer):
            writer.tagged(3, receipt, timer, request, consumer)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .ready
        case 2: self = .delayed(timer: try reader.next())
        case 3:
            self = .inFlight(
                receipt: try reader.next(), timer: try reader.next(), request: try reader.next(),
                consumer: try reader.next())
        default: throw .malformed
        }
    }
}

/// The event that a queue timer triggers when it expires.
enum QueueTimer: Equatable, Sendable {
    /// A message's delay or visibility timeout ends.
    case message(batch: UInt64, number: UInt64)
    /// A message's time to live expires.
    case expire(batch: UInt64, number: UInt64)
    /// A sixteenth of the queue's retention period has passed, so its retention clock (`Queue.tick`)
    /// advances.
    case tick(batch: UInt64)
    /// Continues dropping old messages where the previous command stopped.
    case drop(batch: UInt64)
    /// Continues removing the message rows of a purged or deleted queue.
    case sweep(batch: UInt64)
    /// Continues removing the dedupe ids of a deleted queue.
    case sweepIDs(queue: UInt64)
}

extension Limits {
    /// Returns whether a dedupe id is valid: 1 to ``dedupeBytes`` bytes.
    public static func isValidDedupeID(_ id: String) -> Bool { 1...dedupeBytes ~= id.utf8.count }

    /// Returns whether a timeout is from 1 to ``queueMilliseconds`` milliseconds.
    static func isValidTimeout(_ milliseconds: Int64) -> Bool { 1...queueMilliseconds ~= milliseconds }

    /// The maximum size of a message in bytes.
    public static let messageBytes = 256 << 10
    /// The maximum length of a dedupe id in bytes.
    public static let dedupeBytes = 128
    /// The number of most recent dedupe ids that a queue stores.
    public static let dedupeCount = 10_000
    /// The upper limit of a queue's configurable length.
    public static let queueLength = 1_000_000
    /// The maximum number of messages that one command receives.
    public static let receiveCount = 100
    /// The maximum number of bytes that one command receives, unless a single message is larger.
    public static let receiveBytes = 1 << 20
    /// The upper limit of all queue and message durations in milliseconds: 365 days.
    public static let queueMilliseconds: Int64 = 365 * 86_400_000
    /// The approximate maximum number of obsolete rows, such as purged messages, that one command removes.
    static let sweepCount = 512
    /// The number of intervals (ticks) into which a queue's retention period is divided.
    static let ticks: UInt64 = 16
}
