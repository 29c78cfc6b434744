// The state machine specifications of leases and locks, and the type that reports state transitions of
// coordination resources.

public import Primitives

/// The lifecycle state of a lease.
public enum LeaseState: String, SpecifiedState {
    /// No lease has this id.
    case absent
    /// The lease is active.
    case running

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .absent: "there is no lease with this id"
        case .running: "the lease is active: the keys, locks and other resources attached to it remain valid"
        }
    }

    /// A lease does not exist until it is granted.
    public static var initial: LeaseState { .absent }
}

/// The cause of a lease's state transition.
public enum LeaseCause: String, SpecifiedCause {
    case granted
    case renewed
    case expired
    case revoked
    case unused

    /// The condition that triggers the transition.
    public var condition: String {
        switch self {
        case .granted: "a command created the lease with an id that was not in use"
        case .renewed:
            "a command renewed the lease, which restarts its timer (not reported as a transition)"
        case .expired:
            "the lease timed out on the leader's clock, and the command that expires it was applied"
        case .revoked: "a command revoked the lease"
        case .unused: "the lease was created implicitly for one key or held resource, which no longer exists"
        }
    }

    /// The transitions that this cause allows.
    public var steps: [SpecifiedStep<LeaseState>] {
        switch self {
        case .granted: [.init(.absent, .running)]
        case .renewed: [.init(.running, .running)]
        case .expired, .revoked, .unused: [.init(.running, .absent)]
        }
    }
}

/// The state of a client with respect to a lock, election or semaphore.
public enum ContenderState: String, SpecifiedState {
    /// Neither holding nor waiting.
    case outside
    /// Waiting in the queue.
    case waiting
    /// Holding the lock, with a fencing token.
    case holding

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .outside: "the client neither holds the lock nor waits for it"
        case .waiting: "the client waits in the lock's queue"
        case .holding:
            "the client holds the lock under a lease, with a fencing token greater than all earlier ones"
        }
    }

    /// A client starts without the lock.
    public static var initial: ContenderState { .outside }
}

/// The cause of a lock contender's state transition.
public enum LockCause: String, SpecifiedCause {
    case granted
    case queued
    case turn
    case released
    case takenAway = "taken_away"
    case withdrawn
    case waitOver = "wait_over"
    case leaseEnded = "lease_ended"
    case refused

    /// The condition that triggers the transition.
    public var condition: String {
        switch self {
        case .granted: "the client requested the lock while it was free and had no waiters"
        case .queued: "the client requested the lock with a wait time while it was held or had waiters"
        case .turn: "the lock is free and the request is first in the queue"
        case .released: "the holder released the lock with its fencing token"
        case .takenAway: "the lock was force-released or deleted"
        case .withdrawn: "the request was abandoned before the client received the response"
        case .waitOver: "the client's wait for the lock timed out"
        case .leaseEnded: "the lease of the holder or waiter ended, or the waiter's client was gone"
        case .refused: "the semaphore was deleted or has fewer permits than requested"
        }
    }

    /// The transitions that this cause allows.
    public var steps: [SpecifiedStep<ContenderState>] {
        switch self {
        case .granted: [.init(.outside, .holding)]
        case .queued: [.init(.outside, .waiting)]
        case .turn: [.init(.waiting, .holding)]
        case .released, .takenAway: [.init(.holding, .outside)]
        case .withdrawn, .leaseEnded: Self.steps(from: [.waiting, .holding], to: .outside)
        case .waitOver, .refused: [.init(.waiting, .outside)]
        }
    }
}

/// A state transition of a lease, lock contender, task, job part or group member. It is not part of the
/// replicated state.
public enum CoordinationTransition: Sendable, Equatable {
    /// The lease with this id began or ended.
    case lease(String, LeaseCause)
    /// A client acquired, queued for or released a lock. `token` is the client's fencing token, or 0 if it
    /// has none.
    case lock(LockID, owner: String, token: UInt64, from: ContenderState, to: ContenderState, LockCause)
    /// A task changed state. The worker is empty and the token is 0 if no claim is involved.
    case task(TaskID, worker: String, token: UInt64, from: TaskState, to: TaskState, TaskCause)
    /// A worker's claim on a job part began or ended.
    case part(
        JobID, part: UInt32, worker: String, token: UInt64, from: PartState, to: PartState, PartCause)
    /// A group member joined, left, or began or finished releasing its revoked partitions.
    indirect case member(
        of: String, GroupMember, from: GroupMemberState, to: GroupMemberState, GroupMemberCause)
}

extension LockKind {
    /// The lock kind's name in API requests.
    public var name: String {
        switch self {
        case .lock: "lock"
        case .election: "election"
        case .semaphore: "semaphore"
        }
    }

    /// Looks up a kind by name.
    public init?(name: String) {
        guard let kind = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = kind
    }
}

extension AlgorithmSpecification {
    /// The specification of leases.
    public static let lease = AlgorithmSpecification(
        "lease", title: "Leases: grants that expire unless they are renewed", purpose: .coordination,
        subject: "each lease",
        source: "Gray and Cheriton, Leases, 1989", causes: LeaseCause.self, messages: NoMessage.self)

    /// Returns the specification of locks, elections or semaphores.
    public static func lock(_ kind: LockKind) -> AlgorithmSpecification {
        let title =
            switch kind {
            case .lock: "Locks: one writer or many readers, first come, first served"
            case .election: "Elections: one leader at a time, chosen by priority and then by arrival order"
            case .semaphore: "Semaphores: as many holders as permits, first come, first served"
            }
        return AlgorithmSpecification(
            kind.name, title: title, purpose: .coordination, subject: "each request for each \(kind.name)",
            source: "Burrows, The Chubby lock service, 2006 (sequencers: 2.4)", causes: LockCause.self,
            messages: NoMessage.self)
    }
}
