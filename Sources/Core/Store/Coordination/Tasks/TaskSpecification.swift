// The state machine specification of a task.

public import Primitives

/// The lifecycle state of a task.
public enum TaskState: String, SpecifiedState {
    /// No task has this id.
    case absent
    /// The task waits for its start time or its dependencies.
    case waiting
    /// The task can be claimed.
    case ready
    /// A worker has claimed the task.
    case claimed
    /// The task succeeded.
    case completed
    /// The task failed permanently.
    case failed
    /// The task was cancelled.
    case cancelled

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .absent: "no task has this id, or it finished and is no longer retained"
        case .waiting: "the task waits for its start time or for a task that it depends on"
        case .ready: "the task can be claimed"
        case .claimed:
            """
            a worker has claimed the task until the claim times out; its fencing token is greater than all \
            earlier ones
            """
        case .completed: "the task succeeded and is never claimed again"
        case .failed:
            """
            the task failed permanently and is kept as a dead letter, with its payload and the failure reason
            """
        case .cancelled: "the task was cancelled"
        }
    }

    /// A task does not exist until it is added.
    public static var initial: TaskState { .absent }

    /// Whether this is a terminal state.
    public var isFinal: Bool { [.completed, .failed, .cancelled].contains(self) }

    /// Whether a client can make a task in this state run again.
    var isRetryable: Bool { self == .failed || self == .cancelled }

    /// The states of a task that exists.
    package static let stored = allCases.filter { $0 != .absent }

    /// The state's number in the binary encoding, which is also its index in `TaskCounts`.
    var ordinal: Int {
        switch self {
        case .absent: 0
        case .waiting: 1
        case .ready: 2
        case .claimed: 3
        case .completed: 4
        case .failed: 5
        case .cancelled: 6
        }
    }
}

/// The cause of a task's state transition.
public enum TaskCause: String, SpecifiedCause {
    case added
    case due
    case claimed
    case completed
    case retried
    case givenUp = "given_up"
    case released
    case withdrawn
    case timedOut = "timed_out"
    case workerGone = "worker_gone"
    case dependencyFailed = "dependency_failed"
    case cancelled
    case forgotten
    case requeued

    /// The condition that triggers the transition.
    public var condition: String {
        switch self {
        case .added: "the task was added: it is ready unless it must wait for its start time or dependencies"
        case .due: "the task's start time has come and all tasks that it depends on have completed"
        case .claimed:
            """
            the task was next in line for a worker that requested this kind of task, has the required labels \
            and has free capacity
            """
        case .completed: "the holder of the current claim reported success"
        case .retried: "the holder of the current claim reported a failure, and attempts remain"
        case .givenUp: "the holder of the current claim reported a final failure, or no attempts remain"
        case .released: "the worker released its claim on the task; this does not count as an attempt"
        case .withdrawn: "the claim request was abandoned before the client received the response"
        case .timedOut:
            "the claim timed out or reached the task's time limit; the task fails if no attempts remain"
        case .workerGone: "the worker's lease ended; the task fails if no attempts remain"
        case .dependencyFailed: "a task that this task depends on failed or was cancelled"
        case .cancelled: "the task was cancelled"
        case .requeued: "a client retried the task: it is ready unless it must wait for its dependencies"
        case .forgotten:
            """
            the finished task was deleted because its retention period ended or to free space for newer \
            finished tasks
            """
        }
    }

    /// The transitions that this cause allows.
    public var steps: [SpecifiedStep<TaskState>] {
        switch self {
        case .added: [.init(.absent, .ready), .init(.absent, .waiting)]
        case .due: [.init(.waiting, .ready)]
        case .claimed: [.init(.ready, .claimed)]
        case .completed: [.init(.claimed, .completed)]
        case .retried: [.init(.claimed, .waiting)]
        case .givenUp: [.init(.claimed, .failed)]
        case .released, .withdrawn: [.init(.claimed, .ready)]
        case .timedOut, .workerGone: [.init(.claimed, .ready), .init(.claimed, .failed)]
        case .dependencyFailed: [.init(.absent, .failed), .init(.waiting, .failed)]
        case .cancelled: Self.steps(from: [.waiting, .ready, .claimed], to: .cancelled)
        case .requeued:
            [TaskState.ready, .waiting].flatMap { Self.steps(from: [.failed, .cancelled], to: $0) }
        case .forgotten: Self.steps(from: [.completed, .failed, .cancelled], to: .absent)
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of tasks that workers claim.
    public static let task = AlgorithmSpecification(
        "task", title: "Tasks: claimed by one worker at a time, finished once", purpose: .coordination,
        subject: "each task",
        source: "Gray and Cheriton, Leases, 1989; Burrows, The Chubby lock service, 2006 (sequencers: 2.4)",
        causes: TaskCause.self, messages: NoMessage.self)
}
