package import Primitives

// The binary encodings of queue timers and rejections, and the queries on queues.

extension QueueTimer {
    /// Reads the fields after the timer's code.
    init(_ code: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        switch code {
        case 20: self = .message(batch: try reader.next(), number: try reader.next())
        case 21: self = .expire(batch: try reader.next(), number: try reader.next())
        case 22: self = .tick(batch: try reader.next())
        case 23: self = .drop(batch: try reader.next())
        case 24: self = .sweep(batch: try reader.next())
        case 25: self = .sweepIDs(queue: try reader.next())
        default: throw .malformed
        }
    }

    /// Writes the timer's code, 20 to 29, and its fields.
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .message(let batch, let number): writer.tagged(20, batch, number)
        case .expire(let batch, let number): writer.tagged(21, batch, number)
        case .tick(let batch): writer.tagged(22, batch)
        case .drop(let batch): writer.tagged(23, batch)
        case .sweep(let batch): writer.tagged(24, batch)
        case .sweepIDs(let queue): writer.tagged(25, queue)
        }
    }
}

extension QueueRejection: BinaryCodable {
    /// The general category of this rejection, such as not found or conflict.
    var status: OutcomeStatus {
        switch self {
        case .notFound: .notFound
        case .receiptExpired, .notEmpty: .conflict
        case .full: .queueFull
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.tagged(1, name)
        case .receiptExpired(let receipt): writer.tagged(2, receipt)
        case .full(let name, let length): writer.tagged(3, name, length)
        case .notEmpty(let name): writer.tagged(4, name)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .receiptExpired(try reader.next())
        case 3: self = .full(try reader.next(), length: try reader.next())
        case 4: self = .notEmpty(try reader.next())
        default: throw .malformed
        }
    }
}

extension Rejection {
    static func queue(_ rejection: QueueRejection) -> Rejection { .coordination(.queue(rejection)) }
}

// MARK: - Reads

extension Keyspace {
    package func queue(_ name: String) -> Queue? { coordination.queue(name) }

    /// Returns queues in name order, starting after `cursor`.
    package func queues(after cursor: String? = nil, limit: Int) -> [Queue] {
        coordination.resources(.queue, after: cursor, limit: limit)
    }

    /// Returns the first queues that the calling user may read, in name order.
    package func readableQueues(limit: Int) -> [Queue] {
        var queues: [Queue] = []
        coordination.forEach(RowKey(.queue)) { _, value in
            let queue: Queue = Coordination.decode(value)
            if allowsReader(RequiredPermission(.read, .queues, queue.name)) { queues.append(queue) }
            return queues.count < limit
        }
        return queues
    }

    /// Returns the next messages that would be delivered, up to `limit` and about ``Limits/receiveBytes``.
    package func peek(_ queue: Queue, limit: Int) -> [ReceivedMessage] {
        var messages: [ReceivedMessage] = []
        var bytes = 0
        for key in coordination.keys(.ready(queue), limit: limit) {
            let number = key.lastNumber
            guard let message = coordination.message(number, in: queue) else { continue }
            let body = coordination.bytes(.body(queue, number)) ?? []
            bytes += body.count
            if !messages.isEmpty, bytes > Limits.receiveBytes { break }
            messages.append(message.received(body: body, receipt: nil))
        }
        return messages
    }

    /// Returns the leader's timestamp of the command that enqueued the oldest message, or nil if the queue is
    /// empty.
    package func oldestMessage(of queue: Queue) -> WallTime? {
        guard let (_, value) = coordination.first(.messages(queue)) else { return nil }
        let message: QueuedMessage = Coordination.decode(value)
        return message.enqueuedAt
    }
}
