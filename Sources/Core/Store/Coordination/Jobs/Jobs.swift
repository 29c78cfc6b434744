public import Primitives

// Work whose parts many participants finish together, without anybody who hands it out: each takes a part
// that is open, and when none is, one that somebody else has had for long (Dean and Ghemawat, MapReduce, OSDI
// 2004, section 3.6: backup tasks). The first result of a part stays.
//
// Results are bytes here. What they mean is known to whoever shows the job: it says of each what kind of JSON
// it is, and the state refuses what the job's combination can't take.

/// The name of a job, unique in the store and never given twice.
public struct JobID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number behind it.
    public let number: UInt64

    /// Makes it of its number.
    public init(_ number: UInt64) { self.number = number }

    /// Reads what ``description`` gives; nil for any other text.
    public init?(_ text: some StringProtocol) {
        guard text.hasPrefix("j-"), let number = UInt64(text.dropFirst(2)) else { return nil }
        self.init(number)
        guard text == description else { return nil }
    }

    /// `j-` and the number.
    public var description: String { "j-\(number)" }

    /// Orders by age: the older one is less.
    public static func < (a: JobID, b: JobID) -> Bool { a.number < b.number }
}

/// Whole numbers that are parted into pieces of equal size; the last one may be smaller.
public struct SplitRange: Sendable, Equatable {
    /// The first number.
    public let lower: Int64
    /// What comes after the last number.
    public let upper: Int64
    /// How many numbers a piece has.
    public let size: UInt64

    /// Makes a range of at least one number, in pieces of at least one; nil for any other.
    public init?(from lower: Int64, to upper: Int64, size: UInt64) {
        guard lower < upper, size > 0 else { return nil }
        (self.lower, self.upper, self.size) = (lower, upper, size)
    }

    /// How many pieces there are.
    public var count: UInt64 { (length - 1) / size + 1 }

    private var length: UInt64 { UInt64(bitPattern: upper &- lower) }

    /// The piece at this place, of which there has to be one: its first number and what comes after its last.
    public func piece(_ place: UInt32) -> (lower: Int64, upper: Int64) {
        let start = UInt64(place) * size
        return (
            lower &+ Int64(bitPattern: start), lower &+ Int64(bitPattern: start + min(size, length - start))
        )
    }
}

/// How the results of a job's parts become one.
public enum Combination: UInt8, Sendable, CaseIterable {
    /// The sum of numbers.
    case sum = 1
    /// The least number.
    case min = 2
    /// The greatest number.
    case max = 3
    /// How many results are not null.
    case count = 4
    /// Arrays, or texts, one behind the other in the order of the parts.
    case concat = 5
    /// The members of objects; a later part's member replaces that of an earlier one.
    case merge = 6
    /// The value that most parts have; of several the one of the lowest part.
    case vote = 7
    /// A list with a place for each part.
    case none = 8

    /// What it is called in requests.
    public var name: String { "\(self)" }

    /// The combination that is called so.
    public init?(name: String) {
        guard let found = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = found
    }

    /// Whether a result of this kind can be combined with those before, whose kind was `first`.
    func takes(_ kind: ResultKind, after first: ResultKind?) -> Bool {
        switch self {
        case .sum, .min, .max: kind == .number
        case .merge: kind == .object
        case .concat: kind == first ?? kind && (kind == .array || kind == .text)
        case .count, .vote, .none: true
        }
    }
}

/// What kind of JSON a result is.
public enum ResultKind: UInt8, CaseIterable, Sendable {
    /// A number that can be calculated with.
    case number = 1
    /// A string.
    case text = 2
    /// An array.
    case array = 3
    /// An object.
    case object = 4
    /// Null, a truth value, or a number beyond all measure.
    case other = 5
}

/// A job to be begun.
public struct NewJob: Sendable, Equatable {
    /// What there is to do.
    public enum Parts: Sendable, Equatable {
        /// The pieces of a range.
        case range(SplitRange)
        /// Each as it was sent.
        case list([[UInt8]])

        /// How many there are.
        public var count: Int {
            switch self {
            case .range(let range): Int(clamping: range.count)
            case .list(let parts): parts.count
            }
        }
    }

    /// What there is to do; 1 to ``Limits/jobParts``.
    public var parts: Parts
    /// How the results become one.
    public var combination = Combination.none
    /// So many parts have to be done.
    public var quorum: UInt32
    /// For how long a claim lasts without a sign of life, in milliseconds.
    public var timeout: Int64 = 30_000
    /// When no part is open any more, one that somebody has had for so long is given to a second worker, in
    /// milliseconds.
    public var backupAfter: Int64 = 10_000
    /// After so many attempts of one part that failed the job is given up.
    public var maximumAttempts: UInt32 = 3

    /// Makes a job that is done when all its parts are.
    public init(_ parts: Parts) {
        self.parts = parts
        quorum = UInt32(clamping: parts.count)
    }
}

/// Why a job was given up.
public struct JobFailure: Sendable, Equatable {
    /// The part that could not be done.
    public let part: UInt32
    /// Whether the time of its last attempt was over; else its worker said that it failed.
    public let isTimeout: Bool
    /// What that one said.
    public let reason: [UInt8]
}

/// A job as it stands in the state; its parts and their results have rows of their own.
public struct JobRecord: Sendable, Equatable {
    /// How it stands with a job.
    public enum Standing: Sendable, Equatable {
        /// Parts are to be done.
        case running
        /// As many parts were done as had to be.
        case completed
        /// A part could not be done.
        case failed(JobFailure)
        /// It was called off.
        case cancelled

        /// What it is called in answers.
        public var name: String {
            switch self {
            case .running: "running"
            case .completed: "completed"
            case .failed: "failed"
            case .cancelled: "cancelled"
            }
        }
    }

    package let id: JobID
    /// What was parted; nil if the parts were listed.
    public let range: SplitRange?
    /// How many parts it has.
    public let count: UInt32
    /// How the results become one.
    public let combination: Combination
    /// So many parts have to be done.
    public let quorum: UInt32
    /// For how long a claim lasts without a sign of life, in milliseconds.
    public let timeout: Int64
    /// After so long a part may be given to a second worker, in milliseconds.
    public let backupAfter: Int64
    /// After so many attempts of one part that failed the job is given up.
    public let maximumAttempts: UInt32
    /// The log's time when it was begun.
    public let createdAt: WallTime
    /// How it stands.
    public internal(set) var standing = Standing.running
    /// The log's time when it was finished.
    public internal(set) var finishedAt: WallTime?
    /// How many parts are done.
    public internal(set) var done: UInt32 = 0

    /// The first part that was never handed out, and all after it.
    var next: UInt32 = 0
    /// How many of those before that came back and are open again.
    var returned: UInt32 = 0
    /// What parts and results have, and something for each part.
    var byteCount: UInt64 = 0
    /// What the first result was.
    var firstKind: ResultKind?
    /// Runs while a claim is too young for a second worker to help; zero if none does.
    var backupTimer: UInt64 = 0
    /// When that timer has run out, all claims with tokens up to this one are old.
    var backupMark: UInt64 = 0
    /// All claims with tokens up to this one are old.
    var oldToken: UInt64 = 0

    /// How many parts can be claimed.
    public var open: UInt32 { count - next + returned }
    /// How many parts somebody works on.
    public var claimed: UInt32 { next - returned - done }
    /// Whether parts are to be done.
    public var isRunning: Bool { standing == .running }
}

/// What became of a job or a part.
public enum JobOutcome: Sendable, Equatable {
    /// There is a job, with so many parts.
    case begun(JobID, parts: UInt32)
    /// This part was handed out; nil: none is open, and nobody has had one for long.
    case claimed(ClaimedPart?)
    /// The claim lasts until then, by the log's clock.
    case kept(JobID, part: UInt32, deadline: WallTime)
    /// The part is done, by who holds this token.
    case done(JobID, part: UInt32)
    /// The part is tried again so many times; zero: the job was given up.
    case failed(JobID, part: UInt32, attemptsLeft: UInt32)
    /// It was given back.
    case released(JobID, part: UInt32)
    /// The job was called off.
    case cancelled(JobID)
}

/// A part as it is handed out.
public struct ClaimedPart: Sendable, Equatable {
    /// What is to be done.
    public enum Work: Sendable, Equatable {
        /// Numbers from one on, and before another one.
        case range(from: Int64, to: Int64)
        /// What was sent.
        case payload([UInt8])
    }

    package let job: JobID
    /// The part's place in it, from 0.
    public let part: UInt32
    /// What is to be done.
    public let work: Work
    /// What entitles its holder to it.
    public let token: UInt64
    /// How many attempts have failed.
    public let failures: UInt32
    /// After so many the job is given up.
    public let maximumAttempts: UInt32
    /// Whether somebody else works on it, too.
    public let isBackup: Bool
    /// When the claim ends by the log's clock, unless it is prolonged.
    public let deadline: WallTime
    /// For how long it lasts after each sign of life, in milliseconds.
    public let timeout: Int64
}

/// Why nothing was changed about jobs.
public enum JobRefusal: Sendable, Equatable {
    /// There is no job with this id, or not any more.
    case notFound(JobID)
    /// The job has no such part.
    case partNotFound(JobID, part: UInt32, of: UInt32)
    /// The part is not claimed, or not with this token.
    case notHolder(JobID, part: UInt32, token: UInt64)
    /// Somebody else was first: that result stays.
    case partDone(JobID, part: UInt32)
    /// The job is completed, failed or cancelled.
    case finished(JobID, String)
    /// The job's combination can't take such a result.
    case unsuited(JobID, part: UInt32, Combination, ResultKind)
    /// The job would hold more bytes than it may.
    case tooLong(JobID, Int)
    /// So many jobs run, as many as may.
    case tooMany(Int)
}

/// What happens to jobs when a timer has run out.
enum JobTimer: Equatable, Sendable {
    /// The time of a claim is over.
    case claim(UInt64, part: UInt32, token: UInt64)
    /// Claims of a job have become old.
    case backup(UInt64)
    /// A part of the time for which finished jobs are kept has passed.
    case tick
    /// There was more to forget than one command does.
    case drop
}

extension Limits {
    /// No job has more parts.
    public static let jobParts = 10_000
    /// The parts of a job are no longer than this together, in bytes.
    public static let jobPayloadBytes = 1 << 20
    /// No result of a part is longer than this, in bytes.
    public static let partResultBytes = 128 << 10
    /// Parts and results of a job are no longer than this together, in bytes, 128 counted for each part:
    /// whoever looks at a job combines all of them.
    public static let jobBytes = 8 << 20
    /// What every part counts for, in bytes, whatever it says.
    static let jobPartOverhead = 128
    /// So many jobs may run at a time.
    public static let runningJobs = 10_000
    /// So many finished jobs are kept, the newest.
    public static let finishedJobs = 10_000
    /// They hold no more bytes than about this, counted as in ``jobBytes``, else the oldest are forgotten:
    /// 128 MiB.
    public static let finishedJobBytes = 128 << 20
    /// For so long finished jobs are kept at least, in milliseconds, and at most an eighth longer.
    public static let finishedJobMilliseconds: Int64 = 3_600_000
    static let finishedJobTicks: UInt64 = 8
}
