// The state machine specification of a job part.

public import Primitives

/// The lifecycle state of a job part.
public enum PartState: String, SpecifiedState {
    /// The part can be claimed.
    case open
    /// One worker has claimed the part.
    case claimed
    /// Two workers have claimed the part.
    case doubled
    /// The part has a result.
    case done

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .open: "the part can be claimed"
        case .claimed:
            """
            one worker has claimed the part until the claim times out; its fencing token is greater than all \
            earlier ones
            """
        case .doubled: "two workers have claimed the part; the first result that is submitted is kept"
        case .done: "the part has its final result and is never claimed again"
        }
    }

    /// A part starts unclaimed.
    public static var initial: PartState { .open }
}

/// The cause of a job part's state transition.
public enum PartCause: String, SpecifiedCause {
    case claimed
    case backedUp = "backed_up"
    case completed
    case failed
    case timedOut = "timed_out"
    case released
    case withdrawn

    /// The condition that triggers the transition.
    public var condition: String {
        switch self {
        case .claimed: "a worker requested work, and this was the job's first available part"
        case .backedUp:
            "a worker requested work while no part was available, and this part had the oldest overdue claim"
        case .completed:
            "a worker that claimed the part submitted a valid result, which cancels all other claims"
        case .failed: "a worker that claimed the part reported a failure"
        case .timedOut: "a worker's claim on the part timed out on the leader's clock"
        case .released: "a worker released its claim on the part; this does not count as a failed attempt"
        case .withdrawn: "the claim request was abandoned before the client received the response"
        }
    }

    /// The transitions that this cause allows.
    public var steps: [SpecifiedStep<PartState>] {
        switch self {
        case .claimed: [.init(.open, .claimed)]
        case .backedUp: [.init(.claimed, .doubled)]
        case .completed: Self.steps(from: [.claimed, .doubled], to: .done)
        case .failed, .timedOut, .released, .withdrawn:
            [.init(.claimed, .open), .init(.doubled, .claimed)]
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of jobs that many workers complete together.
    public static let job = AlgorithmSpecification(
        "job", title: "Jobs: parts processed by many workers, with backup workers for stragglers",
        purpose: .cooperation,
        subject: "each part of each job",
        source: "Dean and Ghemawat, MapReduce: Simplified data processing on large clusters, 2004 (backup "
            + "tasks: 3.6)",
        causes: PartCause.self, messages: NoMessage.self)
}
