package import Primitives

// The binary encodings of task commands, rows and timers. Codes must never be reused.

extension TaskID: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self.init(try reader.varint()) }
    package func encode(into writer: inout ByteWriter) { writer.varint(number) }
}

extension NewTask: FieldCodable {
    /// The kinds of `start`.
    private static let delayTag: UInt8 = 1, timeTag: UInt8 = 2
    /// Set in the tag of `start` if a time limit follows the other fields.
    private static let timeLimitFlag: UInt8 = 0x10
    /// The same for a backoff, and then for a `traceparent`.
    private static let backoffFlag: UInt8 = 0x20
    private static let traceFlag: UInt8 = 0x40

    package init() { self.init(kind: "") }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var (tag, milliseconds): (UInt8, Int64) =
            switch start {
            case .after(let delay): (Self.delayTag, delay)
            case .at(let time): (Self.timeTag, time.milliseconds)
            }
        if timeLimit != nil { tag |= Self.timeLimitFlag }
        if backoff != nil { tag |= Self.backoffFlag }
        if traceparent != nil { tag |= Self.traceFlag }

        try f.hidden(&kind, &payload)
        try f.sortedNames("labels", &labels, maxCount: Limits.taskLabels)
        try f.hidden(&priority, &tag, &milliseconds)
        try f.hidden(&after, &maximumAttempts, &timeout, &dedupe)
        try f.hidden(&timeLimit, if: tag & Self.timeLimitFlag != 0)
        try f.hidden(&backoff, if: tag & Self.backoffFlag != 0)
        try f.hidden(&traceparent, if: tag & Self.traceFlag != 0)

        tag &= ~(Self.timeLimitFlag | Self.backoffFlag | Self.traceFlag)
        start = tag == Self.timeTag ? .at(WallTime(milliseconds: milliseconds)) : .after(milliseconds)
        try f.check(tag == Self.timeTag || tag == Self.delayTag && milliseconds <= Limits.queueMilliseconds)
        try f.check(milliseconds >= 0 && areValidDependencies(after))
        try f.check(Limits.isValidName(kind) && payload.count <= Limits.taskPayloadBytes)
        try f.check(1...Limits.taskAttempts ~= maximumAttempts && Limits.isValidTimeout(timeout))
        try f.check(dedupe.map(Limits.isValidDedupeID) ?? true)
        try f.check(timeLimit.map(Limits.isValidTimeout) ?? true)
        try f.check(traceparent.map(Limits.isValidName) ?? true)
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

private func areValidDependencies(_ ids: [TaskID]) -> Bool {
    ids.count <= Limits.taskDependencies && zip(ids, ids.dropFirst()).allSatisfy { $0 < $1 }
}

// MARK: - Rows

extension TaskParts: BinaryCodable {}

extension TaskRecord: FieldCodable {
    package init() {
        self.init(
            id: TaskID(0), kind: "", labels: [], priority: 0, maximumAttempts: 0, timeout: 0, after: [],
            dedupe: nil, createdAt: WallTime(milliseconds: 0), due: WallTime(milliseconds: 0), status: .ready,
            lane: 0)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &kind)
        try f.sortedNames("labels", &labels, maxCount: Limits.taskLabels)
        try f.hidden(&priority, &maximumAttempts, &timeout, &after)
        try f.check(areValidDependencies(after))
        try f.hidden(&dedupe, &createdAt, &due, &status)
        try f.hidden(&attempts, &finishedAt, &lane, &lastToken)
        try f.hidden(&parts)
        let hasFailureFields: Bool = backoff != nil || hasLostWorker
        guard f.continues(if: timeLimit != nil || retryableEntry != 0 || hasFailureFields) else { return }
        try f.hidden(&timeLimit, &limitTimer, &retryableEntry)
        guard f.continues(if: hasFailureFields) else { return }
        try f.hidden(&backoff, &hasLostWorker)
        guard f.continues(if: hasLostWorker && (isProvisional || lostProvisionalClaims > 0)) else { return }
        try f.hidden(&isProvisional, &lostProvisionalClaims)
    }
}

extension TaskRecord.Status: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let tag: UInt8 = try reader.byte()
        switch tag {
        case 1: self = .waiting(timer: try reader.next(), blockers: try reader.next())
        case 2: self = .ready
        case 3, 185:
            var claim: TaskClaim = try reader.next()
            claim.isRevoked = tag == 185
            self = .claimed(claim)
        case 4: self = .completed
        case 5: self = .failed(try reader.next())
        case 6: self = .cancelled
        default: throw .malformed
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .waiting(let timer, let blockers): writer.tagged(1, timer, blockers)
        case .ready: writer.byte(2)
        case .claimed(let claim): writer.tagged(claim.isRevoked ? 185 : 3, claim)
        case .completed: writer.byte(4)
        case .failed(let failure): writer.tagged(5, failure)
        case .cancelled: writer.byte(6)
        }
    }
}

extension TaskClaim: FieldCodable {
    package init() {
        self.init(
            token: 0, worker: "", deadline: WallTime(milliseconds: 0), timer: 0, isRegistered: false,
            request: RequestID(high: 0, low: 0))
    }

    /// The tag of the task's status holds `isRevoked`.
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&token, &worker, &deadline)
        try f.hidden(&timer, &isRegistered, &request)
    }
}

extension TaskFailure: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .reported
        case 2: self = .timedOut
        case 3: self = .workerGone
        case 4: self = .dependency(try reader.next())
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

extension TaskLane: FieldCodable {
    init() { self.init(number: 0, labels: []) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&number)
        try f.sortedNames("labels", &labels, maxCount: Limits.taskLabels)
        try f.hidden(&count)
    }
}

/// An entry in the index of finished tasks.
struct FinishedTask: FieldCodable, Equatable, Sendable {
    var task: UInt64
    /// The value of `TaskCounts.tick` when the task finished.
    var tick: UInt64
    /// The size of the task's stored data in bytes.
    var bytes: UInt64

    init(task: UInt64, tick: UInt64, bytes: UInt64) {
        (self.task, self.tick, self.bytes) = (task, tick, bytes)
    }

    init() { self.init(task: 0, tick: 0, bytes: 0) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&task, &tick, &bytes)
    }
}

extension TaskCounts: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        for index in 0..<TaskState.allCases.count { try f.hidden(&counts[index]) }
        try f.hidden(&finishedBytes, &tick, &tickTimer, &dropTimer)
        if f.continues(if: retryableBytes > 0) { try f.hidden(&retryableBytes) }
    }
}

extension Worker: FieldCodable {
    package init() {
        self.init(name: "", lease: "", capacity: 0, labels: [], registeredAt: WallTime(milliseconds: 0))
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &lease, &capacity)
        try f.sortedNames("labels", &labels, maxCount: Limits.taskLabels)
        try f.hidden(&registeredAt)
    }
}

extension TaskTimer {
    /// Reads the fields after the timer's code.
    init(_ code: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        switch code {
        case 60: self = .claim(try reader.next())
        case 61: self = .start(try reader.next())
        case 62: self = .dependents(try reader.next(), succeeded: try reader.next())
        case 63: self = .tick
        case 64: self = .drop
        case 66: self = .timeLimit(try reader.next())
        case 67: self = .cancelDependents(try reader.next(), try reader.next())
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
