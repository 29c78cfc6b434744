package import Primitives

// The binary encodings of task commands, rows and timers. Codes must never be reused.

extension TaskID: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self.init(try reader.varint()) }
    package func encode(into writer: inout ByteWriter) { writer.varint(number) }
}

extension NewTask: BinaryCodable {
    /// Set in the tag of `start` if a time limit follows the other fields.
    private static let timeLimitFlag: UInt8 = 0x10
    /// The same for a backoff, and then for a `traceparent`.
    private static let backoffFlag: UInt8 = 0x20
    private static let traceFlag: UInt8 = 0x40

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        kind = try reader.name()
        payload = [UInt8](try reader.sized())
        labels = try reader.names(Limits.taskLabels)
        priority = try reader.byte()
        let tag: UInt8 = try reader.byte()
        switch tag & ~(Self.timeLimitFlag | Self.backoffFlag | Self.traceFlag) {
        case 1: start = .after(try reader.milliseconds(from: 0))
        case 2: start = .at(WallTime(milliseconds: try reader.signed()))
        default: throw .malformed
        }
        after = try reader.taskIDs()
        maximumAttempts = try reader.number32()
        timeout = try reader.milliseconds(from: 1)
        dedupe = try reader.next()
        if tag & Self.timeLimitFlag != 0 { timeLimit = try reader.milliseconds(from: 1) }
        if tag & Self.backoffFlag != 0 { backoff = try TaskBackoff(reading: &reader) }
        if tag & Self.traceFlag != 0 { traceparent = try reader.name() }
        guard payload.count <= Limits.taskPayloadBytes, 1...Limits.taskAttempts ~= maximumAttempts,
            dedupe.map(Limits.isValidDedupeID) ?? true
        else { throw .malformed }
        if case .at(let time) = start, time.milliseconds < 0 { throw .malformed }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(kind)
        writer.sized(payload)
        writer.list(labels) { $1.string($0) }
        writer.byte(priority)
        var flags: UInt8 =
            (timeLimit == nil ? 0 : Self.timeLimitFlag) | (backoff == nil ? 0 : Self.backoffFlag)
        if traceparent != nil { flags |= Self.traceFlag }
        switch start {
        case .after(let milliseconds): writer.tagged(1 | flags, milliseconds)
        case .at(let time): writer.tagged(2 | flags, time.milliseconds)
        }
        writer.list(after) { $0.encode(into: &$1) }
        writer.varint(UInt64(maximumAttempts))
        writer.signed(timeout)
        writer.optional(dedupe) { $1.string($0) }
        if let timeLimit { writer.signed(timeLimit) }
        backoff?.encode(into: &writer)
        if let traceparent { writer.string(traceparent) }
    }
}

extension FieldVisitor {
    /// Visits a field that holds at most `maxCount` names, in strictly ascending order.
    mutating func sortedNames(_ field: String, _ names: inout [String], maxCount: Int) throws(Failure) {
        try hidden(&names)
        if names.isEmpty { return }
        let isAscending = zip(names, names.dropFirst()).allSatisfy { $0 < $1 }
        let isValid = names.count <= maxCount && isAscending && names.allSatisfy(Limits.isValidName)
        try check(isValid, field, "has too many names, or names that are invalid or out of order")
    }
}

extension ByteReader {
    /// Reads a list of names, which must be sorted and unique.
    fileprivate mutating func names(_ maximum: Int) throws(ByteReaderError) -> [String] {
        var names: [String] = []
        try sortedNames("labels", &names, maxCount: maximum)
        return names
    }

    /// Reads a list of task ids, which must be sorted and unique.
    fileprivate mutating func taskIDs() throws(ByteReaderError) -> [TaskID] {
        let count = try count()
        guard count <= Limits.taskDependencies else { throw .malformed }
        var ids: [TaskID] = []
        for _ in 0..<count {
            let id = try TaskID(reading: &self)
            if let last = ids.last, last >= id { throw .malformed }
            ids.append(id)
        }
        return ids
    }

    mutating func number32() throws(ByteReaderError) -> UInt32 {
        guard let number = UInt32(exactly: try varint()) else { throw .malformed }
        return number
    }
}

// MARK: - Rows

extension TaskRecord: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        id = try TaskID(reading: &reader)
        kind = try reader.string()
        labels = try reader.names(Limits.taskLabels)
        priority = try reader.byte()
        maximumAttempts = try reader.number32()
        timeout = try reader.signed()
        after = try reader.taskIDs()
        dedupe = try reader.next()
        createdAt = WallTime(milliseconds: try reader.signed())
        due = WallTime(milliseconds: try reader.signed())
        status = try Status(reading: &reader)
        attempts = try reader.number32()
        finishedAt = try reader.bool() ? WallTime(milliseconds: try reader.signed()) : nil
        lane = try reader.varint()
        lastToken = try reader.varint()
        parts = TaskParts(rawValue: try reader.byte())
        guard !reader.isAtEnd else { return }
        timeLimit = try reader.next()
        limitTimer = try reader.varint()
        retryableEntry = try reader.varint()
        guard !reader.isAtEnd else { return }
        backoff = try reader.next()
        hasLostWorker = try reader.bool()
        guard !reader.isAtEnd else { return }
        isProvisional = try reader.bool()
        lostProvisionalClaims = try reader.byte()
    }

    package func encode(into writer: inout ByteWriter) {
        id.encode(into: &writer)
        writer.string(kind)
        writer.list(labels) { $1.string($0) }
        writer.byte(priority)
        writer.varint(UInt64(maximumAttempts))
        writer.signed(timeout)
        writer.list(after) { $0.encode(into: &$1) }
        writer.optional(dedupe) { $1.string($0) }
        writer.signed(createdAt.milliseconds)
        writer.signed(due.milliseconds)
        status.encode(into: &writer)
        writer.varint(UInt64(attempts))
        writer.optional(finishedAt) { $1.signed($0.milliseconds) }
        writer.varint(lane)
        writer.varint(lastToken)
        writer.byte(parts.rawValue)
        let hasFailureFields: Bool = backoff != nil || hasLostWorker
        guard timeLimit != nil || retryableEntry != 0 || hasFailureFields else { return }
        writer.values(timeLimit, limitTimer, retryableEntry)
        if hasFailureFields { writer.values(backoff, hasLostWorker) }
        guard hasLostWorker, isProvisional || lostProvisionalClaims > 0 else { return }
        writer.values(isProvisional)
        writer.byte(lostProvisionalClaims)
    }
}

extension TaskRecord.Status: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let tag: UInt8 = try reader.byte()
        switch tag {
        case 1: self = .waiting(timer: try reader.varint(), blockers: try reader.number32())
        case 2: self = .ready
        case 3, 185:
            self = .claimed(
                TaskClaim(
                    token: try reader.varint(), worker: try reader.string(),
                    deadline: WallTime(milliseconds: try reader.signed()), timer: try reader.varint(),
                    isRegistered: try reader.bool(),
                    request: try RequestID(reading: &reader), isRevoked: tag == 185))
        case 4: self = .completed
        case 5: self = .failed(try TaskFailure(reading: &reader))
        case 6: self = .cancelled
        default: throw .malformed
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .waiting(let timer, let blockers): writer.tagged(1, timer, blockers)
        case .ready: writer.byte(2)
        case .claimed(let claim):
            writer.tagged(
                claim.isRevoked ? 185 : 3, claim.token, claim.worker, claim.deadline.milliseconds,
                claim.timer, claim.isRegistered, claim.request)
        case .completed: writer.byte(4)
        case .failed(let failure): writer.tagged(5, failure)
        case .cancelled: writer.byte(6)
        }
    }
}

extension TaskFailure: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .reported
        case 2: self = .timedOut
        case 3: self = .workerGone
        case 4: self = .dependency(try TaskID(reading: &reader))
        default: throw .malformed
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .reported: writer.byte(1)
        case .timedOut: writer.byte(2)
        case .workerGone: writer.byte(3)
        case .dependency(let id): writer.tagged(4, id)
        }
    }
}

extension TaskLane: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        number = try reader.varint()
        labels = try reader.names(Limits.taskLabels)
        count = try reader.varint()
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(number, labels, count)
    }
}

/// An entry in the index of finished tasks.
struct FinishedTask: BinaryCodable, Equatable, Sendable {
    var task: UInt64
    /// The value of `TaskCounts.tick` when the task finished.
    var tick: UInt64
    /// The size of the task's stored data in bytes.
    var bytes: UInt64

    init(task: UInt64, tick: UInt64, bytes: UInt64) {
        (self.task, self.tick, self.bytes) = (task, tick, bytes)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        task = try reader.varint()
        tick = try reader.varint()
        bytes = try reader.varint()
    }

    package func encode(into writer: inout ByteWriter) {
        for number in [task, tick, bytes] { writer.varint(number) }
    }
}

extension TaskCounts: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        for index in 0..<TaskState.allCases.count { counts[index] = try reader.varint() }
        finishedBytes = try reader.varint()
        tick = try reader.varint()
        tickTimer = try reader.varint()
        dropTimer = try reader.varint()
        if !reader.isAtEnd { retryableBytes = try reader.varint() }
    }

    package func encode(into writer: inout ByteWriter) {
        for index in 0..<TaskState.allCases.count { writer.varint(counts[index]) }
        for number in [finishedBytes, tick, tickTimer, dropTimer] { writer.varint(number) }
        if retryableBytes > 0 { writer.varint(retryableBytes) }
    }
}

extension Worker: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        name = try reader.string()
        lease = try reader.string()
        capacity = try reader.count()
        labels = try reader.names(Limits.taskLabels)
        registeredAt = WallTime(milliseconds: try reader.signed())
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(name, lease, capacity, labels, registeredAt.milliseconds)
    }
}

extension TaskTimer {
    /// Reads the fields after the timer's code.
    init(_ code: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        switch code {
        case 60: self = .claim(try reader.varint())
        case 61: self = .start(try reader.varint())
        case 62: self = .dependents(try reader.varint(), succeeded: try reader.bool())
        case 63: self = .tick
        case 64: self = .drop
        case 66: self = .timeLimit(try reader.varint())
        case 67: self = .cancelDependents(try reader.varint(), try reader.next())
        default: throw .malformed
        }
    }

    /// Writes the timer's code and its fields. 65 is the schedules' timer.
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .claim(let number): writer.tagged(60, number)
        case .start(let number): writer.tagged(61, number)
        case .dependents(let number, let succeeded): writer.tagged(62, number, succeeded)
        case .tick: writer.byte(63)
        case .drop: writer.byte(64)
        case .timeLimit(let number): writer.tagged(66, number)
        case .cancelDependents(let number, let selection): writer.tagged(67, number, selection)
        }
    }
}
