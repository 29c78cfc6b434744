public import Primitives

// A job is work split into parts, which many workers complete without a coordinator. Each worker claims an
// unclaimed part or, if there is none, one that another worker has held for a long time (Dean and Ghemawat,
// MapReduce, OSDI 2004, section 3.6: backup tasks). The first result of a part wins.
//
// The store treats results as bytes. The API layer tags each result with its JSON type, and the state machine
// rejects types that the job's combining function (such as sum) does not accept.

/// A job's id. It is unique in the store and never reused.
public struct JobID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The numeric value.
    public let number: UInt64

    /// Creates an id from its number.
    public init(_ number: UInt64) { self.number = number }

    /// Parses the format of ``description``. Returns nil for any other text.
    public init?(_ text: some StringProtocol) {
        guard text.hasPrefix("j-"), let number = UInt64(text.dropFirst(2)) else { return nil }
        self.init(number)
        guard text == description else { return nil }
    }

    /// The id as text: `j-` followed by the number.
    public var description: String { "j-\(number)" }

    /// Orders older jobs first.
    public static func < (a: JobID, b: JobID) -> Bool { a.number < b.number }
}

/// A range of integers split into chunks of equal size. The last chunk may be smaller.
public struct SplitRange: Sendable, Equatable {
    /// The inclusive lower bound.
    public internal(set) var lower: Int64
    /// The exclusive upper bound.
    public internal(set) var upper: Int64
    /// The number of integers per chunk.
    public internal(set) var size: UInt64

    /// Creates a range. Returns nil if it is empty or `size` is zero.
    public init?(from lower: Int64, to upper: Int64, size: UInt64) {
        guard lower < upper, size > 0 else { return nil }
        (self.lower, self.upper, self.size) = (lower, upper, size)
    }

    /// The number of chunks.
    public var count: UInt64 { (length - 1) / size + 1 }

    private var length: UInt64 { UInt64(bitPattern: upper &- lower) }

    /// Returns the half-open bounds of the chunk at `index`, which must exist.
    public func chunk(_ index: UInt32) -> (lower: Int64, upper: Int64) {
        let start = UInt64(index) * size
        return (
            lower &+ Int64(bitPattern: start), lower &+ Int64(bitPattern: start + min(size, length - start))
        )
    }
}

/// The function that combines the results of a job's parts.
public enum Combination: UInt8, Sendable, CaseIterable {
    /// The sum of numbers.
    case sum = 1
    /// The smallest number.
    case min = 2
    /// The greatest number.
    case max = 3
    /// The number of non-null results.
    case count = 4
    /// The concatenation of arrays or strings, in part order.
    case concat = 5
    /// The union of JSON objects. If two parts set the same field, the later part wins.
    case merge = 6
    /// The most frequent value. The lowest part number breaks ties.
    case vote = 7
    /// The results are not combined, but returned as a list with one element per part.
    case none = 8

    /// The combination's name in API requests.
    public var name: String { "\(self)" }

    /// Looks up a combination by name.
    public init?(name: String) {
        guard let found = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = found
    }

    /// Returns whether a result of this kind can be combined with earlier results of kind `first`.
    func accepts(_ kind: ResultKind, after first: ResultKind?) -> Bool {
        switch self {
        case .sum, .min, .max: kind == .number
        case .merge: kind == .object
        case .concat: kind == first ?? kind && (kind == .array || kind == .text)
        case .count, .vote, .none: true
        }
    }
}

/// The JSON type of a result.
public enum ResultKind: UInt8, CaseIterable, Sendable {
    /// A number that is usable in arithmetic.
    case number = 1
    /// A string.
    case text = 2
    /// An array.
    case array = 3
    /// An object.
    case object = 4
    /// Null, a Boolean, or a number that is out of range.
    case other = 5
}

/// The parameters of a job to start.
public struct NewJob: Sendable, Equatable {
    /// The definition of a job's parts.
    public enum Parts: Sendable, Equatable {
        /// One part per chunk of a range.
        case range(SplitRange)
        /// One part per payload.
        case list([[UInt8]])

        /// The number of parts.
        public var count: Int {
            switch self {
            case .range(let range): Int(clamping: range.count)
            case .list(let parts): parts.count
            }
        }
    }

    /// The parts: 1 to ``Limits/jobParts``.
    public var parts: Parts
    /// The function that combines the results.
    public var combination = Combination.none
    /// The number of parts that must complete.
    public var quorum: UInt32
    /// How long a claim lasts without a heartbeat, in milliseconds.
    public var timeout: Int64 = 30_000
    /// When no unclaimed part is left, a part that has been claimed for this many milliseconds is also given
    /// to a second worker.
    public var backupAfter: Int64 = 10_000
    /// The job fails after this many failed attempts of one part.
    public var maximumAttempts: UInt32 = 3

    /// Creates a job that requires all its parts to complete.
    public init(_ parts: Parts) {
        self.parts = parts
        quorum = UInt32(clamping: parts.count)
    }
}

/// The reason that a job failed.
public struct JobFailure: Sendable, Equatable {
    /// The part that failed.
    public internal(set) var part: UInt32
    /// True if the last attempt timed out, false if its worker reported a failure.
    public internal(set) var isTimeout: Bool
    /// The reason that the worker gave.
    public internal(set) var reason: [UInt8]
}

/// The stored state of a job. Its parts and their results have their own rows.
public struct JobRecord: Sendable, Equatable {
    /// The status of a job.
    public enum Status: Sendable, Equatable {
        /// The job still needs results.
        case running
        /// The required number of parts completed.
        case completed
        /// A part failed permanently.
        case failed(JobFailure)
        /// The job was cancelled.
        case cancelled

        /// The status's name in API responses.
        public var name: String {
            switch self {
            case .running: "running"
            case .completed: "completed"
            case .failed: "failed"
            case .cancelled: "cancelled"
            }
        }
    }

    package internal(set) var id: JobID
    /// The range that was split, or nil if the parts were given as a list.
    public internal(set) var range: SplitRange?
    /// The number of parts.
    public internal(set) var count: UInt32
    /// The function that combines the results.
    public internal(set) var combination: Combination
    /// The number of parts that must complete.
    public internal(set) var quorum: UInt32
    /// How long a claim lasts without a heartbeat, in milliseconds.
    public internal(set) var timeout: Int64
    /// The number of milliseconds after which a part may be given to a second worker.
    public internal(set) var backupAfter: Int64
    /// The job fails after this many failed attempts of one part.
    public internal(set) var maximumAttempts: UInt32
    /// The time at which the job started, taken from the leader's timestamp on the log entry.
    public internal(set) var createdAt: WallTime
    /// The job's status.
    public internal(set) var status = Status.running
    /// The time at which the job finished, taken from the leader's timestamp on the log entry.
    public internal(set) var finishedAt: WallTime?
    /// The number of completed parts.
    public internal(set) var done: UInt32 = 0

    /// The number of the first part that has never been claimed. No later part has been claimed either.
    var next: UInt32 = 0
    /// The number of parts that were requeued after a claim and wait to be claimed again.
    var returned: UInt32 = 0
    /// The size of the payloads and results, plus a fixed overhead per part.
    var byteCount: UInt64 = 0
    /// The JSON type of the first result.
    var firstKind: ResultKind?
    /// The timer after which the recently claimed parts may also be given to a second worker, or zero if it
    /// is not running.
    var backupTimer: UInt64 = 0
    /// When `backupTimer` expires, claims with fencing tokens up to this value become overdue: their parts
    /// may be given to a second worker.
    var backupMark: UInt64 = 0
    /// All claims with fencing tokens up to this value are overdue, so their parts may be given to a second
    /// worker.
    var overdueToken: UInt64 = 0

    /// The number of parts that can be claimed.
    public var open: UInt32 { count - next + returned }
    /// The number of parts that are currently claimed.
    public var claimed: UInt32 { next - returned - done }
    /// Whether the job still needs results.
    public var isRunning: Bool { status == .running }
}

/// The result of a job command.
public enum JobOutcome: Sendable, Equatable {
    /// The job was started.
    case started(JobID, parts: UInt32)
    /// The claimed part, or nil if no part was available.
    case claimed(ClaimedPart?)
    /// The claim was extended until `deadline`, which is computed from the leader's timestamp.
    case extended(JobID, part: UInt32, deadline: WallTime)
    /// The part was completed with the caller's result.
    case done(JobID, part: UInt32)
    /// The attempt failed. If `attemptsLeft` is zero, the job has failed.
    case failed(JobID, part: UInt32, attemptsLeft: UInt32)
    /// The claim was released.
    case released(JobID, part: UInt32)
    /// The job was cancelled.
    case cancelled(JobID)
}

/// A part as it is returned to the worker that claimed it.
public struct ClaimedPart: Sendable, Equatable {
    /// The input of a part.
    public enum Work: Sendable, Equatable {
        /// A half-open range of integers.
        case range(from: Int64, to: Int64)
        /// The payload that was submitted with the job.
        case payload([UInt8])
    }

    package internal(set) var job: JobID
    /// The part's zero-based index in the job.
    public internal(set) var part: UInt32
    /// The part's input.
    public internal(set) var work: Work
    /// The claim's fencing token.
    public internal(set) var token: UInt64
    /// The number of failed attempts.
    public internal(set) var failures: UInt32
    /// The job fails after this many failed attempts.
    public internal(set) var maximumAttempts: UInt32
    /// Whether another worker has also claimed the part.
    public internal(set) var isBackup: Bool
    /// The time, computed from the leader's timestamp, at which the claim expires unless it is extended.
    public internal(set) var deadline: WallTime
    /// How long the claim lasts after each heartbeat, in milliseconds.
    public internal(set) var timeout: Int64
}

/// The reason that a job command was rejected.
public enum JobRejection: Sendable, Equatable {
    /// The job does not exist, or is no longer retained.
    case notFound(JobID)
    /// The job has no such part.
    case partNotFound(JobID, part: UInt32, of: UInt32)
    /// The token does not match any claim on the part.
    case notHolder(JobID, part: UInt32, token: UInt64)
    /// Another worker completed the part first, and its result is kept.
    case partDone(JobID, part: UInt32)
    /// The job is completed, failed or cancelled.
    case finished(JobID, String)
    /// The job's combining function (such as sum) does not accept a result of this JSON type.
    case incompatibleResult(JobID, part: UInt32, Combination, ResultKind)
    /// The job would exceed its size limit.
    case tooLarge(JobID, Int)
    /// The maximum number of jobs is already running.
    case tooMany(Int)
}

/// The event that a job timer triggers when it expires.
enum JobTimer: Equatable, Sendable {
    /// A claim times out.
    case claim(UInt64, part: UInt32, token: UInt64)
    /// A job's claims become overdue, so their parts may be given to a second worker.
    case backup(UInt64)
    /// A periodic tick that advances the clock by which finished jobs expire.
    case tick
    /// Continues removing finished jobs where the previous command stopped.
    case drop
}

extension Limits {
    /// The maximum number of parts of a job.
    public static let jobParts = 10_000
    /// The maximum total size of a job's payloads in bytes.
    public static let jobPayloadBytes = 1 << 20
    /// The maximum size of one part's result in bytes.
    public static let partResultBytes = 128 << 10
    /// The maximum total size of a job's payloads and results in bytes, including 128 bytes of overhead per
    /// part. The size is limited because reading a job combines all its results.
    public static let jobBytes = 8 << 20
    /// The fixed overhead in bytes that each part adds to a job's size.
    static let jobPartOverhead = 128
    /// The maximum number of concurrently running jobs.
    public static let runningJobs = 10_000
    /// The maximum number of finished jobs to retain. The newest are kept.
    public static let finishedJobs = 10_000
    /// The approximate maximum size of finished jobs, counted as for ``jobBytes``: 128 MiB. The oldest are
    /// removed first.
    public static let finishedJobBytes = 128 << 20
    /// The retention time of finished jobs in milliseconds. They may be kept up to an eighth longer.
    public static let finishedJobMilliseconds: Int64 = 3_600_000
    static let finishedJobTicks: UInt64 = 8
}
