import Consensus
import Primitives
import Store

/// An entry's effect on leases, locks, queues and other coordination state, and that state afterwards.
struct CoordinationGhost: Sendable {
    /// A lock, an election or a semaphore.
    struct LockSnapshot: Sendable {
        var state: LockState
        var holders: [LockGrant]
        var waiters: [LockQueueEntry]
    }

    /// A barrier with the members of its current and its last released generation, in arrival order.
    struct Barrier: Sendable {
        var state: Store.Barrier
        var arrivedMembers: [BarrierMember]
        var releasedMembers: [BarrierMember]
        /// When the arrivals expire, by member name.
        var expiries: [String: WallTime] = [:]
    }

    /// The entry's command, without the fencing tokens that guard it.
    var command: Command
    /// The fencing tokens that must be current for the command to take effect.
    var fences: [Fence] = []
    /// The notifications that the entry produced.
    var notifications: [Coordination.Notification]
    /// The format level, which selects the rules of the entry.
    var level: FormatLevel
    /// The time in the log after the entry.
    var time: WallTime
    /// The names of the members after the entry.
    var nodes: Set<String> = []
    var leases: [Lease]
    /// The leases of the requests that wait for locks.
    var waiterLeases: [RequestID: WaiterLease] = [:]
    var locks: [LockSnapshot]
    var queues: [Queue]
    var barriers: [Barrier]
    /// The state of tasks after the entry, or nil if the entry is unrelated to tasks.
    var work: WorkGhost?
    /// The state of jobs after the entry, or nil if the entry is unrelated to jobs.
    var jobs: JobGhost?
    /// The state of the message inboxes after the entry, or nil if the entry is unrelated to them.
    var inboxes: InboxGhost?
    /// The keys that the simulated coordination clients write, each with its lease.
    var keys: [[UInt8]: String?]

    /// Whether the entry is the leader's timer command, for example one that expires timers or saves their
    /// remaining time.
    var isFiring: Bool { if case .coordinate(.timers) = command.operation { true } else { false } }

    /// Whether the entry restarts timers after an outage.
    var grantsGrace: Bool { command.operation.action is GrantGrace }

    /// Whether the entry moves back the wall-clock time recorded in the log.
    var rewindsTime: Bool {
        if case .coordinate(.timers(.rewind)) = command.operation { true } else { false }
    }

    /// Returns nil if the entry is unrelated to coordination.
    init?(
        of entry: EntryRegistry.RecordedEntry, _ notifications: [Coordination.Notification],
        _ keyspace: Keyspace
    ) {
        guard entry.kind == .command, Self.isCoordination(entry.payload),
            let command = try? Command(decoding: entry.payload)
        else { return nil }
        self.command = command
        if case .fenced(let fences, let operation) = command.operation {
            self.fences = fences
            self.command.operation = operation
        }
        self.notifications = notifications
        level = keyspace.agreedLevel
        time = keyspace.lastTime
        nodes = Set(keyspace.memberList.active.map(\.name))
        leases = keyspace.leases(limit: 1000)
        queues = keyspace.queues(limit: 100)
        barriers = keyspace.barriers(limit: 100).map { state in
            Barrier(
                state: state, arrivedMembers: keyspace.members(of: state, generation: state.generation),
                releasedMembers: state.released == 0
                    ? [] : keyspace.members(of: state, generation: state.released))
        }
        work = WorkGhost(after: self.command, keyspace)
        jobs = JobGhost(after: self.command, keyspace)
        inboxes = InboxGhost(after: self.command, keyspace)
        locks = []
        for kind in LockKind.allCases {
            for state in keyspace.locks(kind, limit: 100) {
                locks.append(
                    LockSnapshot(
                        state: state, holders: keyspace.holders(of: state.lock, limit: 1000),
                        waiters: keyspace.queue(of: state.lock, limit: 1000)))
            }
        }
        keys = [:]
        if case .success(let page) = keyspace.range(.prefix([CoordinationClient.keyPrefix]), limit: 100) {
            for item in page.items { keys[item.key] = .some(item.lease) }
        }
        for waiter in locks.flatMap(\.waiters) {
            waiterLeases[waiter.request] = keyspace.coordination.lease(ofWaiter: waiter.request)
        }
        for index in barriers.indices {
            for member in barriers[index].arrivedMembers {
                barriers[index].expiries[member.name] = keyspace.coordination.expiry(of: member)
            }
        }
    }

    /// Whether an encoded command is a coordination command, a leased put, or has an idempotency key or a
    /// fence. These have operation codes 8 to 11, at byte 26 if the principal is empty.
    private static func isCoordination(_ payload: [UInt8]) -> Bool {
        payload.count > 26 && payload[25] == 0 && (8...11).contains(payload[26])
    }
}

/// An invariant that is checked on each committed coordination entry.
protocol CoordinationInvariant: Invariant {
    /// Checks the next committed coordination entry, which belongs to `term`.
    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation)
}

extension CoordinationInvariant {
    var eventKinds: SimulationEventKinds { [.firstCommitted] }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        try observations.forEachCoordination(from: from, upTo: upTo) {
            index, applied, ghost throws(Violation) in
            try check(applied, ghost, term: observations.committedLog.term(at: index) ?? .zero, index)
        }
    }
}

extension ClusterObservations {
    /// Calls `body` for each coordination entry in a range.
    func forEachCoordination(
        from: LogIndex, upTo: LogIndex,
        _ body: (LogIndex, StoreGhost.Applied, CoordinationGhost) throws(Violation) -> Void
    ) throws(Violation) {
        var index = from
        while index <= upTo {
            if let applied = store.applied(at: index), let ghost = applied.coordination {
                try body(index, applied, ghost)
            }
            index = index.next
        }
    }
}

extension StoreGhost.Applied {
    /// The outcome of executing the command; nil if it was not executed. That is the case for a retry that
    /// got the stored response, and for a command rejected as cancelled, for a reused idempotency key or for
    /// a stale fencing token.
    var ownOutcome: Outcome? {
        switch outcome {
        case .replayed, .rejected(.cancelled), .rejected(.keyReused), .rejected(.fenceStale), nil: nil
        case let own?: own
        }
    }

    /// Whether this is the request's first execution, whose outcome is stored under its idempotency key.
    var isFirst: Bool {
        switch outcome {
        case .replayed, .rejected(.cancelled), .rejected(.keyReused), nil: false
        default: true
        }
    }
}
