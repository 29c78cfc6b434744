import Primitives

// The caller stores a sequence that one of these methods has changed.

/// A timer of a sequence.
enum SequenceTimer: Equatable, Sendable {
    /// The messages of the sequence in this row have aged by a tick.
    case tick(owner: RowKey)
    /// Continues removing the messages that the sequence in this row no longer retains.
    case drop(owner: RowKey)
    /// Continues removing the rows of a deleted sequence.
    case sweep(id: UInt64)

    static let codes: ClosedRange<UInt8> = 83...85

    init(_ code: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        switch code {
        case 83: self = .tick(owner: try reader.next())
        case 84: self = .drop(owner: try reader.next())
        default: self = .sweep(id: try reader.next())
        }
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .tick(let owner): writer.tagged(83, owner)
        case .drop(let owner): writer.tagged(84, owner)
        case .sweep(let id): writer.tagged(85, id)
        }
    }
}

extension Keyspace {
    /// Whether an offset is from a history that a restore has replaced, so that its reader may have missed
    /// earlier messages. The number before a message is valid too, because it reads that message again.
    package func isAbandoned(_ offset: UInt64, in sequence: MessageSequence) -> Bool {
        offset > sequence.floor && offset < firstRevision.rawValue
            && ![offset, offset + 1].contains { coordination.contains(sequence.row(at: $0)) }
    }
}

extension Coordination {
    mutating func append(
        _ message: SequenceMessage, to sequence: inout MessageSequence, at offset: UInt64? = nil
    ) {
        var message: SequenceMessage = message
        message.tick = sequence.tick
        sequence.last = offset ?? nextToken()
        sequence.count += 1
        sequence.bytes += message.size
        set(sequence.row(at: sequence.last), message)
    }

    /// Removes a message that was consumed, which leaves no gap.
    @discardableResult mutating func remove(at offset: UInt64, from sequence: inout MessageSequence)
        -> SequenceMessage?
    {
        guard let message: SequenceMessage = value(sequence.row(at: offset)) else { return nil }
        remove(sequence.row(at: offset))
        sequence.count -= 1
        sequence.bytes -= message.size
        return message
    }

    /// Visits the messages after an offset, until `body` returns false.
    func forEach(in sequence: MessageSequence, after offset: UInt64 = 0, _ body: (SequenceMessage) -> Bool) {
        forEach(sequence.prefix, after: sequence.row(at: offset)) { key, value in
            var message: SequenceMessage = Self.decode(value)
            message.offset = key.lastNumber
            return body(message)
        }
    }

    /// Handles an expired timer, which has already been removed.
    mutating func fire(_ timer: SequenceTimer) {
        func age(_ sequence: inout MessageSequence, _ retention: Retention, _ owner: RowKey) {
            if case .tick = timer {
                (sequence.tick, sequence.tickTimer) = (sequence.tick + 1, 0)
            } else {
                sequence.dropTimer = 0
            }
            dropOldest(of: &sequence, beyond: retention, owner: owner)
        }
        switch timer {
        case .sweep(let id): sweep(sequence: id)
        case .tick(.broadcasts), .drop(.broadcasts):
            guard var broadcasts: AtomicBroadcasts = value(.broadcasts) else { return }
            age(&broadcasts.sequence, AtomicBroadcasts.retention, .broadcasts)
            store(&broadcasts)
        case .tick(let owner), .drop(let owner):
            guard var topic: Topic = value(owner) else { return }
            age(&topic.sequence, topic.retention, owner)
            store(&topic)
        }
    }

    /// Stores the reply to a request, which is retained as long as the request. Returns false if it has one.
    mutating func addReply(_ body: [UInt8], to offset: UInt64, in sequence: inout MessageSequence) -> Bool {
        let row: RowKey = sequence.replyRow(at: offset)
        guard !contains(row) else { return false }
        set(row, bytes: body)
        sequence.bytes += body.count + SequenceMessage.overhead
        notifications.append(.changed(.reply(to: offset)))
        return true
    }

    /// Removes the messages that are too many, and keeps the timer of their age running.
    mutating func trim(_ sequence: inout MessageSequence, to retention: Retention, owner: RowKey) {
        if retention.isExceeded(by: sequence) { dropOldest(of: &sequence, beyond: retention, owner: owner) }
        guard sequence.count > 0, sequence.tickTimer == 0 else { return }
        let ticks: Int64 = Int64(Limits.ticks)
        sequence.tickTimer = arm(
            .sequence(.tick(owner: owner)), milliseconds: (retention.milliseconds + ticks - 1) / ticks)
    }

    /// Restarts the retention period of all messages.
    mutating func resetAges(in sequence: inout MessageSequence) {
        disarm(sequence.tickTimer)
        (sequence.tickTimer, sequence.firstTick) = (0, sequence.tick)
    }

    /// Removes the messages that are too old or too many. The newest one is never too many.
    mutating func dropOldest(of sequence: inout MessageSequence, beyond retention: Retention, owner: RowKey) {
        for _ in 0..<Limits.sweepCount {
            guard let (key, value) = first(sequence.prefix) else { return }
            let message: SequenceMessage = Self.decode(value)
            let isOld: Bool = max(message.tick, sequence.firstTick) + Limits.ticks < sequence.tick
            guard isOld || retention.isExceeded(by: sequence) && sequence.count > 1 else { return }
            remove(key)
            sequence.floor = key.lastNumber
            sequence.count -= 1
            sequence.dropped += 1
            sequence.bytes -= message.size
            let replyRow: RowKey = sequence.replyRow(at: key.lastNumber)
            if message.isRequest, let reply = bytes(replyRow) {
                remove(replyRow)
                sequence.bytes -= reply.count + SequenceMessage.overhead
            }
        }
        if sequence.dropTimer == 0 {
            sequence.dropTimer = arm(.sequence(.drop(owner: owner)), milliseconds: 1)
        }
    }

    mutating func discard(_ sequence: MessageSequence) {
        disarm(sequence.tickTimer)
        disarm(sequence.dropTimer)
        sweep(sequence: sequence.id)
    }

    /// Removes some rows of a deleted sequence, and schedules a later command if more remain.
    mutating func sweep(sequence id: UInt64) {
        var remaining: Int = Limits.sweepCount
        for kind in [RowKind.sequenceMessage, .reply, .cursor] {
            for key in keys(RowKey(kind, id), limit: remaining) {
                remove(key)
                remaining -= 1
            }
        }
        if remaining == 0 { _ = arm(.sequence(.sweep(id: id)), milliseconds: 1) }
    }
}
