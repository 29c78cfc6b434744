public import Primitives

// Tasks that workers claim with a fencing token. Only the holder of the current claim can finish a task.
// Claims time out, so a dead worker's task passes to another worker.
//
// Ready tasks are grouped in lanes, one per kind and set of labels. A claim examines only the first task of
// each lane that matches the worker.

/// A task's id. It is unique in the store and never reused.
public struct TaskID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The numeric value.
    public let number: UInt64

    /// Creates an id from its number.
    public init(_ number: UInt64) { self.number = number }

    /// Parses the format of ``description``. Returns nil for any other text.
    public init?(_ text: String) {
        guard text.utf8.starts(with: "t-".utf8), let number = UInt64(Substring(text.utf8.dropFirst(2))) else {
            return nil
        }
        self.init(number)
        guard text == description else { return nil }
    }

    /// The id as text: `t-` followed by the number.
    public var description: String { "t-\(number)" }

    /// Orders older tasks first.
    public static func < (a: TaskID, b: TaskID) -> Bool { a.number < b.number }
}

/// The parameters of a task to add.
public struct NewTask: Sendable, Equatable {
    /// The earliest time at which a task may be claimed.
    public enum Start: Sendable, Equatable {
        /// After this many milliseconds. Zero means immediately.
        case after(Int64)
        /// At this time, which is compared with the leader timestamps in the log.
        case at(WallTime)
    }

    /// The kind of work. Workers claim tasks by kind.
    public var kind: String
    /// The task's opaque input.
    public var payload: [UInt8]
    /// The labels that a worker must have, sorted and unique.
    public var labels: [String] = []
    /// Tasks with a higher priority are claimed first.
    public var priority: UInt8 = 0
    /// The earliest time at which the task may be claimed.
    public var start = Start.after(0)
    /// The tasks that must complete first, sorted and unique.
    public var after: [TaskID] = []
    /// The task fails after this many attempts.
    public var maximumAttempts: UInt32 = 3
    /// How long a claim lasts without a heartbeat, in milliseconds.
    public var timeout: Int64 = 30_000
    /// How long an attempt may last despite heartbeats, in milliseconds.
    public var timeLimit: Int64?
    /// Nil for the default.
    package var backoff: TaskBackoff?
    /// The deduplication id. A later task of the same kind and id is not added while this task is retained,
    /// unless this one has failed or been cancelled.
    public var dedupe: String?
    package var traceparent: String?

    /// Creates a task with default settings.
    public init(kind: String, payload: [UInt8] = []) {
        self.kind = kind
        self.payload = payload
    }
}

/// A worker's time-limited claim on a task.
public struct TaskClaim: Sendable, Equatable {
    /// The fencing token. It is greater than all earlier tokens of any resource.
    public internal(set) var token: UInt64
    /// The worker that holds the claim.
    public internal(set) var worker: String
    /// The time, computed from the leader's timestamp, at which the claim expires unless it is extended. It
    /// is informational; the timer decides when the claim expires.
    public internal(set) var deadline: WallTime
    /// The timer that expires the claim.
    public internal(set) var timer: UInt64
    /// Whether the worker is registered. If so, the claim counts against the worker's capacity and ends when
    /// the worker's registration ends.
    var isRegistered: Bool
    /// The request that made the claim.
    var request: RequestID
    /// Whether heartbeats are rejected, because the worker was removed; from level 6.
    var isRevoked: Bool = false
}

/// The reason that a task failed permanently.
public enum TaskFailure: Sendable, Equatable {
    /// The last worker reported a failure.
    case reported
    /// The last attempt timed out.
    case timedOut
    /// The worker of the last attempt was removed.
    case workerGone
    /// A dependency failed or was cancelled.
    case dependency(TaskID)
}

/// The stored state of a task. Its payload, progress and result have their own rows.
public struct TaskRecord: Sendable, Equatable {
    /// A task's state with its associated data.
    public enum Status: Sendable, Equatable {
        /// The task waits for its start timer (0 if there is none) and for `blockers` unfinished
        /// dependencies.
        case waiting(timer: UInt64, blockers: UInt32)
        /// The task can be claimed.
        case ready
        /// A worker has claimed the task.
        case claimed(TaskClaim)
        /// The task succeeded.
        case completed
        /// The task failed permanently.
        case failed(TaskFailure)
        /// The task was cancelled.
        case cancelled
    }

    package internal(set) var id: TaskID
    /// The kind of work.
    public internal(set) var kind: String
    /// The labels that a worker must have.
    public internal(set) var labels: [String]
    /// Tasks with a higher priority are claimed first.
    public internal(set) var priority: UInt8
    /// The task fails after this many attempts.
    public internal(set) var maximumAttempts: UInt32
    /// How long a claim lasts without a heartbeat, in milliseconds.
    public internal(set) var timeout: Int64
    /// The task's dependencies.
    public internal(set) var after: [TaskID]
    /// The id that detects duplicates of the task.
    public internal(set) var dedupe: String?
    /// The time at which the task was added, taken from the leader's timestamp on the log entry.
    public internal(set) var createdAt: WallTime
    /// The earliest time at which the task can be claimed, by the leader timestamps in the log. It also
    /// orders tasks of equal priority.
    public internal(set) var due: WallTime
    /// The task's status.
    public internal(set) var status: Status
    /// The number of times that the task has been claimed, not counting claims that the worker released.
    public internal(set) var attempts: UInt32 = 0
    /// The time at which the task finished, taken from the leader's timestamp on the log entry.
    public internal(set) var finishedAt: WallTime?
    /// The number of the lane (the tasks with the same kind and labels) that the task is queued in when it is
    /// ready.
    var lane: UInt64
    /// The token of the last claim, or zero if there was none.
    var lastToken: UInt64 = 0
    /// Which of the task's separately stored fields exist, so that absent fields need no lookup.
    var parts: TaskParts = []
    /// How long an attempt may last despite heartbeats, in milliseconds.
    public internal(set) var timeLimit: Int64?
    /// The timer that ends the current attempt at its time limit, or zero.
    package internal(set) var limitTimer: UInt64 = 0
    /// The number of the task's `retryableTask` row, or zero.
    var retryableEntry: UInt64 = 0
    /// Nil for the default.
    package internal(set) var backoff: TaskBackoff?
    /// Whether a worker has vanished during an attempt, which this task or one beside it may have caused.
    var hasLostWorker: Bool = false
    /// Whether the current attempt counts only from its first heartbeat.
    var isProvisional: Bool = false
    /// How many provisional claims have ended without a heartbeat or report.
    var lostProvisionalClaims: UInt8 = 0

    /// The status without its associated data.
    public var state: TaskState {
        switch status {
        case .waiting: .waiting
        case .ready: .ready
        case .claimed: .claimed
        case .completed: .completed
        case .failed: .failed
        case .cancelled: .cancelled
        }
    }
}

/// A registered worker.
public struct Worker: Sendable, Equatable {
    /// The worker's name.
    public internal(set) var name: String
    /// The lease that keeps the registration alive.
    public internal(set) var lease: String
    /// The maximum number of tasks that the worker can hold at a time.
    public internal(set) var capacity: Int
    /// The worker's capabilities, sorted and unique.
    public internal(set) var labels: [String]
    /// The time of the registration, taken from the leader's timestamp on the log entry.
    public internal(set) var registeredAt: WallTime

    /// Whether the worker is only listed: its registration neither restricts nor ends any claim.
    public var isPassive: Bool { capacity == Self.passiveCapacity }
    static let passiveCapacity: Int = 0
}

/// The result of a task, worker or schedule command.
public enum TaskOutcome: Sendable, Equatable {
    /// The task's id and state. `isNew` is false if a task with the same deduplication id already existed.
    case added(TaskID, TaskState, isNew: Bool)
    /// The claimed tasks. Empty if no matching task is ready or the worker is at capacity.
    case claimed([ClaimedTask])
    /// The claim was extended until `deadline`, which is computed from the leader's timestamp.
    case extended(TaskID, deadline: WallTime)
    /// The task was completed.
    case completed(TaskID)
    /// The attempt failed. The task is retried after `retryAfter` milliseconds, or never if that is nil.
    case failed(TaskID, retryAfter: Int64?)
    /// The claim was released.
    case released(TaskID)
    /// The task was cancelled.
    case cancelled(TaskID)
    /// The task was retried, and is now in this state.
    case requeued(TaskID, TaskState)
    /// Failed tasks were retried. If more may remain, `next` continues with them.
    indirect case requeuedMany(count: Int, skipped: Int, next: TaskCursor?)
    /// Tasks were cancelled. If more may remain, `next` continues with them.
    indirect case cancelledMany(count: Int, next: TaskCursor?)
    /// The worker is registered.
    indirect case registered(Worker, isNew: Bool)
    /// The worker was removed. `claims` is the number of tasks that it had claimed.
    case removed(String, claims: Int)
    /// The results of adding a batch of tasks, in request order.
    case addedMany([AddedTask])
    /// The schedule was created or updated.
    indirect case scheduled(Schedule, isNew: Bool)
    /// The schedule was removed.
    case unscheduled(String)
}

/// A task as it is returned to the worker that claimed it.
public struct ClaimedTask: Sendable, Equatable {
    package internal(set) var id: TaskID
    /// The kind of work.
    public internal(set) var kind: String
    /// The task's input.
    public internal(set) var payload: [UInt8]
    /// The number of attempts, including this one.
    public internal(set) var attempt: UInt32
    /// The task fails after this many attempts.
    public internal(set) var maximumAttempts: UInt32
    /// The claim's fencing token.
    public internal(set) var token: UInt64
    /// The time, computed from the leader's timestamp, at which the claim expires unless it is extended.
    public internal(set) var deadline: WallTime
    /// How long the claim lasts after each heartbeat, in milliseconds.
    public internal(set) var timeout: Int64
    /// How long the attempt may last despite heartbeats, in milliseconds.
    public internal(set) var timeLimit: Int64?
    /// Whether the worker should run no other task beside it.
    public internal(set) var needsIsolation: Bool = false
    package internal(set) var traceparent: String?
}

/// The reason that a task command was rejected.
public enum TaskRejection: Sendable, Equatable {
    /// The task does not exist, or is no longer retained.
    case notFound(TaskID)
    /// The token does not match the current claim.
    case notHolder(TaskID, token: UInt64)
    /// The task has already finished.
    case finished(TaskID, TaskState)
    /// The task cannot be retried in this state.
    case notRetryable(TaskID, TaskState)
    /// The task cannot be retried, because a dependency is failed, cancelled or absent.
    case unmetDependency(TaskID, dependency: TaskID, TaskState)
    /// The task cannot be retried, because another one has taken its deduplication id.
    case superseded(TaskID, by: TaskID)
    /// A dependency does not exist.
    case unknownDependency(TaskID)
    /// The start time is too far in the future.
    case startTooLate
    /// The limit on unfinished tasks would be exceeded.
    case tooMany(Int)
    /// The limit on distinct combinations of kind and labels would be exceeded.
    case tooManyLanes(Int)
    /// There is no worker with this name.
    case workerNotFound(String)
    /// The maximum number of workers is already registered.
    case tooManyWorkers(Int)
    /// There is no schedule with this name.
    case scheduleNotFound(String)
    /// The maximum number of schedules already exists.
    case tooManySchedules(Int)
    /// The schedule's cron expression has no future match.
    case neverFires
}

/// The number of tasks in each state.
public struct TaskCounts: Sendable, Equatable {
    /// The number of tasks in each state, indexed by `TaskState.ordinal`.
    var counts: SIMD8<UInt64> = .zero
    /// The total size of finished tasks in bytes.
    public internal(set) var finishedBytes: UInt64 = 0
    /// The part of `finishedBytes` that belongs to `retryableTask` rows.
    var retryableBytes: UInt64 = 0
    /// A coarse clock for expiring finished tasks. It is incremented several times per retention period.
    var tick: UInt64 = 0
    /// The timer that next increments `tick`, or zero if there is none.
    var tickTimer: UInt64 = 0
    /// The timer that continues removing finished tasks, or zero if there is none.
    var dropTimer: UInt64 = 0

    /// The number of tasks in a state.
    public internal(set) subscript(state: TaskState) -> Int {
        get { Int(counts[state.ordinal]) }
        set { counts[state.ordinal] = UInt64(newValue) }
    }

    /// The number of unfinished tasks.
    public var unfinished: Int { self[.waiting] + self[.ready] + self[.claimed] }
    /// The number of finished tasks that are still retained.
    public var finished: Int { self[.completed] + self[.failed] + self[.cancelled] }

    package init() {}
}

/// The event that a task timer triggers when it expires.
enum TaskTimer: Equatable, Sendable {
    /// A claim times out.
    case claim(UInt64)
    /// An attempt reaches its time limit.
    case timeLimit(UInt64)
    /// A task's start time or retry time has come.
    case start(UInt64)
    /// Continues notifying a task's dependents where the previous command stopped.
    case dependents(UInt64, succeeded: Bool)
    /// The same during a bulk cancellation.
    indirect case cancelDependents(UInt64, CancelledDependents)
    /// A periodic tick that advances the clock by which finished tasks expire.
    case tick
    /// Continues removing finished tasks where the previous command stopped.
    case drop
}

extension Limits {
    /// The maximum size of a task's payload in bytes.
    public static let taskPayloadBytes = 1 << 20
    /// The maximum size of a task's result in bytes. About a thousand results of this size fit in
    /// ``finishedTaskBytes``.
    public static let taskResultBytes = 128 << 10
    /// The maximum size of a progress report or failure reason in bytes.
    public static let taskReportBytes = 4_096
    /// The maximum number of labels of a task or worker.
    public static let taskLabels = 16
    /// The maximum number of dependencies of a task.
    public static let taskDependencies = 64
    /// The maximum number of task kinds that one claim request may list.
    public static let taskKinds = 64
    /// The maximum number of tasks that one claim request returns. If it returns more than one, their total
    /// payload size is also limited to ``receiveBytes``.
    public static let taskClaims = 100
    /// The maximum number of attempts of a task.
    public static let taskAttempts: UInt32 = 1_000
    /// The maximum number of unfinished tasks.
    public static let taskCount = 1_000_000
    /// The maximum number of distinct combinations of kind and labels among unfinished tasks. It is limited
    /// because a claim request that accepts any kind scans all combinations.
    public static let taskLanes = 1_024
    /// The maximum number of registered workers.
    public static let workers = 65_536
    /// The maximum number of tasks that a worker can be configured to hold at a time.
    public static let workerCapacity = 1_000
    /// The maximum number of finished tasks to retain. The newest are kept.
    public static let finishedTasks = 100_000
    /// The approximate maximum size of finished tasks: 128 MiB. The oldest are removed first.
    public static let finishedTaskBytes = 128 << 20
    /// The retention time of finished tasks in milliseconds. They may be kept up to an eighth longer.
    public static let finishedTaskMilliseconds: Int64 = 3_600_000
    static let finishedTaskTicks: UInt64 = 8
    /// Failed and cancelled tasks are retained for a week.
    static let retryableTaskTicks: UInt64 = 7 * 24 * finishedTaskTicks
    /// Isolation reduces a worker's throughput, so one lost machine should not cause it.
    static let firstIsolatedAttempt: UInt32 = 3
    /// Further claims count at once, because a worker may also crash on receiving the task.
    static let lostProvisionalClaims: UInt8 = 10
}
