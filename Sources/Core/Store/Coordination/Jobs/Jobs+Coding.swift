package import Primitives

// The binary encodings of job commands, rows and timers. Codes must never be reused.

extension JobID: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self.init(try reader.varint()) }
    package func encode(into writer: inout ByteWriter) { writer.varint(number) }
}

extension SplitRange: FieldCodable {
    package init() { (lower, upper, size) = (0, 1, 1) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lower, &upper, &size)
        try f.check(SplitRange(from: lower, to: upper, size: size) != nil)
    }
}

extension Combination: StringEnumValue {}
extension ResultKind: StringEnumValue {}

extension NewJob: FieldCodable {
    package init() { self.init(.list([])) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&parts, &combination, &quorum)
        try f.hidden(&timeout, &backupAfter, &maximumAttempts)
        try f.check(quorum >= 1 && Int(quorum) <= parts.count && parts.count <= Limits.jobParts)
        try f.check(Limits.isValidTimeout(timeout) && Limits.isValidTimeout(backupAfter))
        try f.check(1...Limits.taskAttempts ~= maximumAttempts)
    }
}

extension NewJob.Parts: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .range(let range): writer.tagged(1, range)
        case .list(let list): writer.tagged(2, list)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .range(try reader.next())
        case 2:
            let list: [[UInt8]] = try reader.next(upTo: Limits.jobParts)
            guard list.reduce(0, { $0 + $1.count }) <= Limits.jobPayloadBytes else { throw .malformed }
            self = .list(list)
        default: throw .malformed
        }
    }
}

// MARK: - Rows

extension JobRecord: FieldCodable {
    package init() {
        self.init(
            id: JobID(0), range: nil, count: 0, combination: .none, quorum: 0, timeout: 0, backupAfter: 0,
            maximumAttempts: 0, createdAt: WallTime(milliseconds: 0))
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &range, &count, &combination)
        try f.hidden(&quorum, &timeout, &backupAfter, &maximumAttempts)
        try f.hidden(&createdAt, &status, &finishedAt)
        try f.hidden(&done, &next, &returned, &byteCount)
        try f.hidden(&firstKind, &backupTimer, &backupMark, &overdueToken)
    }
}

extension JobRecord.Status: BinaryCodable {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .running
        case 2: self = .completed
        case 3: self = .failed(try reader.next())
        case 4: self = .cancelled
        default: throw .malformed
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .running: writer.byte(1)
        case .completed: writer.byte(2)
        case .failed(let failure): writer.tagged(3, failure)
        case .cancelled: writer.byte(4)
        }
    }
}

extension JobFailure: FieldCodable {
    package init() { self.init(part: 0, isTimeout: false, reason: []) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&part, &isTimeout, &reason)
    }
}

extension PartClaim: FieldCodable {
    init() { self.init(token: 0, worker: "", timer: 0, request: RequestID(high: 0, low: 0)) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&token, &worker, &timer, &request)
    }
}

extension JobPart.Result: FieldCodable {
    init() { self.init(token: 0, bytes: []) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&token, &bytes)
    }
}

extension JobPart: FieldCodable {
    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&failures, &claims, &result)
    }
}

/// Counters and timers that cover all jobs.
struct JobCounts: FieldCodable, Equatable, Sendable {
    var running: UInt64 = 0
    /// The number of finished jobs that are still stored.
    var finished: UInt64 = 0
    /// The total size in bytes of the finished jobs that are still stored.
    var finishedBytes: UInt64 = 0
    /// A coarse clock for expiring finished jobs. It is incremented several times per retention period.
    var tick: UInt64 = 0
    /// The timer that next increments `tick`, or zero if there is none.
    var tickTimer: UInt64 = 0
    /// The timer that continues removing finished jobs, or zero if there is none.
    var dropTimer: UInt64 = 0

    /// The approximate memory that finished jobs use, in bytes. Each job has two rows in addition to the rows
    /// of its parts.
    var finishedMemory: Int { Int(finishedBytes) + Int(finished) * 2 * (RowFootprint.rowOverhead + 48) }

    init() {}

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&running, &finished, &finishedBytes)
        try f.hidden(&tick, &tickTimer, &dropTimer)
    }
}

/// An entry in the index of finished jobs.
struct FinishedJob: FieldCodable, Equatable, Sendable {
    var job: UInt64
    /// The value of `JobCounts.tick` when the job finished.
    var tick: UInt64

    init(job: UInt64, tick: UInt64) { (self.job, self.tick) = (job, tick) }

    init() { self.init(job: 0, tick: 0) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&job, &tick)
    }
}

extension JobTimer {
    /// Reads the fields after the timer's code.
    init(_ code: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        switch code {
        case 100:
            self = .claim(try reader.next(), part: try reader.next(), token: try reader.next())
        case 101: self = .backup(try reader.next())
        case 102: self = .tick
        case 103: self = .drop
        default: throw .malformed
        }
    }

    /// Writes the timer's code, 100 to 109, and its fields.
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .claim(let number, let part, let token): writer.tagged(100, number, part, token)
        case .backup(let number): writer.tagged(101, number)
        case .tick: writer.byte(102)
        case .drop: writer.byte(103)
        }
    }
}
