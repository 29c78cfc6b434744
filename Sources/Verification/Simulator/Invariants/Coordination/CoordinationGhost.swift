import Consensus
import Primitives
import Store

/// An entry's effect on leases, locks, queues and other coordination state, and that state afterwards.
struct CoordinationGhost: Sendable {
    /// A lock, an election or a semaphore.
    struct Seat: Sendable {
        var state: SeatState
        var holders: [SeatGrant]
        var waiters: [SeatCandidate]
    }

    /// A barrier with the members of its current and its last released generation, in arrival order.
    struct Barrier: Sendable {
        var state: Store.Barrier
        var here: [BarrierMember]
        var gone: [BarrierMember]
    }

    /// The entry's command, without its fences.
    var command: Command
    /// The fencing tokens that must be current for the command to take effect.
    var fences: [Fence] = []
    /// The notifications that the entry produced.
    var news: [Coordination.News]
    var leases: [Lease]
    var seats: [Seat]
    var queues: [Queue]
    var barriers: [Barrier]
    /// Nil if the entry is unrelated to tasks.
    var work: WorkGhost?
    /// Nil if the entry is unrelated to jobs.
    var jobs: JobGhost?
    /// Nil if the entry is unrelated to logged messages.
    var inboxes: InboxGhost?
    /// The keys reserved for coordination clients, with their leases.
    var keys: [[UInt8]: String?]

    /// Whether the entry is a timer command from the leader, such as a firing or a report of remaining time.
    var isFiring: Bool { if case .coordinate(.timers) = command.operation { true } else { false } }

    /// Whether the entry rewinds the log's time.
    var turnsBack: Bool {
        if case .coordinate(.timers(.turnBack)) = command.operation { true } else { false }
    }

    /// Returns nil if the entry is unrelated to coordination.
    init?(of entry: EntryBook.Known, _ news: [Coordination.News], _ keyspace: borrowing Keyspace) {
        guard entry.kind == .command, Self.isAbout(entry.payload),
            let command = try? Command(decoding: entry.payload)
        else { return nil }
        self.command = command
        if case .fenced(let fences, let operation) = command.operation {
            self.fences = fences
            self.command.operation = operation
        }
        self.news = news
        leases = keyspace.leases(limit: 1000)
        queues = keyspace.queues(limit: 100)
        barriers = keyspace.barriers(limit: 100).map { state in
            Barrier(
                state: state, here: keyspace.members(of: state, generation: state.generation),
                gone: state.released == 0 ? [] : keyspace.members(of: state, generation: state.released))
        }
        work = WorkGhost(after: self.command, keyspace)
        jobs = JobGhost(after: self.command, keyspace)
        inboxes = InboxGhost(after: self.command, keyspace)
        seats = []
        for kind in SeatKind.allCases {
            for state in keyspace.seats(kind, limit: 100) {
                seats.append(
                    Seat(
                        state: state, holders: keyspace.holders(of: state.seat, limit: 1000),
                        waiters: keyspace.queue(of: state.seat, limit: 1000)))
            }
        }
        keys = [:]
        if case .success(let page) = keyspace.range(.prefix([CoordinationClient.keyStart]), limit: 100) {
            for item in page.items { keys[item.key] = .some(item.lease) }
        }
    }

    /// Matches operation codes 8 to 11 in a command with an empty principal: leased puts, coordination
    /// commands, and commands with an idempotency key or a fence.
    private static func isAbout(_ payload: [UInt8]) -> Bool {
        payload.count > 26 && payload[25] == 0 && (8...11).contains(payload[26])
    }
}

/// An invariant that is checked on each committed coordination entry.
protocol CoordinationInvariant: Invariant {
    /// Checks the next such entry, which belongs to `term`.
    func judge(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation)
}

extension CoordinationInvariant {
    var facts: FactKinds { [.grown] }

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .grown(_, let from, let upTo) = fact else { return }
        try chronicle.forEachCoordination(from: from, upTo: upTo) { index, applied, ghost throws(Violation) in
            try judge(applied, ghost, term: chronicle.ledger.term(at: index) ?? .zero, index)
        }
    }
}

extension Chronicle {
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
    /// The outcome of executing the command. Nil if it was replayed, or rejected because of cancellation, key
    /// reuse or a stale fence.
    var ownOutcome: Outcome? {
        switch outcome {
        case .replayed, .refused(.cancelled), .refused(.keyReused), .refused(.fenceStale), nil: nil
        case let own?: own
        }
    }

    /// Whether this is the request's first execution, whose outcome is stored under its idempotency key.
    var isFirst: Bool {
        switch outcome {
        case .replayed, .refused(.cancelled), .refused(.keyReused), nil: false
        default: true
        }
    }
}
