import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension Mark {
    static let coordination: [Mark: String] = [
        .leaseRenewed: "lease renewed",
        .leaseExpired: "lease expired",
        .leaseExpiredWithKeys: "lease expired with keys attached",
        .leaseExpiredInLaterTerm: "lease expired in a later term than its last renewal",
        .leaseRenewalTooLate: "renewal arrived after the lease had expired",
        .leasesExpiredTogether: "two leases expired by one timer command",
        .firingHitNothing: "timer fired after it had been cancelled or extended",
        .firingOfDeposedLeader: "timer command of a deposed leader committed",
        .timeLeftRecorded: "remaining time of a timer recorded in the log",
        .seatReadersTogether: "lock held by two readers",
        .seatReaderBehindWriter: "reader queued behind a writer for a lock that readers hold",
        .seatWaiterLetIn: "lock granted to a waiter",
        .seatWaiterLetInLaterTerm: "lock granted in a later term than the wait began in",
        .seatTakenOver: "lock granted because the holder's lease expired",
        .seatClosedByDelay: "lock blocked by its lock delay after a lease expired",
        .seatWaitTimedOut: "wait for a lock timed out",
        .seatLeaseEndedWaiting: "waiter's lease ended while it was queued",
        .seatWaiterAbandoned: "waiter removed because its client disconnected",
        .seatHoldAbandoned: "lock released because its client disconnected",
        .seatReleasedAgain: "release of a lock that was no longer held",
        .seatCandidateOvertook: "higher-priority candidate elected before one that had waited longer",
        .seatPermitsShared: "semaphore with two holders",
        .waitersInSnapshot: "leader's snapshot contains waiters",
        .waitersAfterStart: "node started from a state with waiters",
        .messageRedelivered: "message redelivered",
        .messageRedeliveredLaterTerm: "message redelivered in a later term",
        .messageDied: "message delivered from the dead-letter queue",
        .messageAcknowledgedTooLate: "acknowledgement arrived after its receipt had expired",
        .messageNeverSeen: "messages requeued because their client disconnected",
        .messageRepeated: "duplicate message detected by its dedupe id",
        .onceReplayed: "retry detected by its idempotency key",
        .onceReplayedElsewhere: "retry of a request that was first sent to another node",
        .onceReplayedLaterTerm: "retry of a request that was applied in an earlier term",
        .onceReused: "idempotency key reused for a different request",
        .cancelledInTime: "request cancelled before it arrived",
        .cancelledTooLate: "cancellation of a request that was already applied",
        .cancelledCame: "request arrived after it had been cancelled",
    ]
}

/// Counts coverage marks for leases, locks, queues and request outcomes.
final class CoordinationMarks: FactListener {
    let facts: FactKinds = [.grown, .elected, .checkpoints, .started]
    private let book: MarkBook
    private var lastElected = Term.zero
    /// The term of each lease's last renewal.
    private var renewed: [String: Term] = [:]
    private var expired: Set<String> = []
    private var waiting: [RequestID: Term] = [:]
    private var received: [UInt64: Term] = [:]
    /// The requests that received messages.
    private var receivers: Set<RequestID> = []
    private var done: [RequestID: Term] = [:]
    private var leases: [Lease] = []
    private var seats: [CoordinationGhost.Seat] = []
    /// The number of leased keys after the previous entry.
    private var leasedKeys = 0

    init(_ book: MarkBook) { self.book = book }

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .elected(let node): lastElected = max(lastElected, chronicle.nodes[node].now.term)
        case .grown(_, let from, let upTo):
            try chronicle.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                look(applied, ghost, chronicle.ledger.term(at: index) ?? .zero)
            }
        case .checkpoints(_, let turn):
            for case .snapshotLoaded(let keyspace, _) in turn.reports {
                book.hit(.waitersInSnapshot, if: Self.hasWaiters(keyspace))
            }
        case .started(let node):
            guard let keyspace = chronicle.source?.keyspace(of: node) else { return }
            book.hit(.waitersAfterStart, if: Self.hasWaiters(keyspace))
        default: break
        }
    }

    private static func hasWaiters(_ keyspace: Keyspace) -> Bool {
        SeatKind.allCases.contains { kind in
            keyspace.seats(kind, limit: 100).contains { $0.waiterCount > 0 }
        }
    }

    private func look(_ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ term: Term) {
        if let outcome = applied.outcome { look(outcome, ghost, applied.request, term) }
        for news in ghost.news {
            if case .settled(let request, .seat(let outcome)) = news {
                settled(request, outcome, ghost, term)
            }
        }
        for seat in ghost.seats { look(seat) }
        if case .coordinate(.timers(.fire(let leader, let numbers))) = ghost.command.operation {
            book.hit(.firingOfDeposedLeader, if: leader < lastElected)
            fired(numbers, ghost, term, applied)
        }
        (leases, seats) = (ghost.leases, ghost.seats)
    }

    private func fired(
        _ numbers: [UInt64], _ ghost: CoordinationGhost, _ term: Term, _ applied: StoreGhost.Applied
    ) {
        let living = Set(ghost.leases.map(\.id))
        let ended = leases.filter { !living.contains($0.id) }
        book.hit(.leaseExpired, if: !ended.isEmpty)
        book.hit(.leasesExpiredTogether, if: ended.count > 1)
        if case .coordinated(.timers(let count))? = applied.outcome {
            book.hit(.firingHitNothing, if: count < numbers.count)
        }
        for lease in ended {
            expired.insert(lease.id)
            if let last = renewed[lease.id] { book.hit(.leaseExpiredInLaterTerm, if: last < term) }
        }
        for case .settled(_, .seat(.granted)) in ghost.news { book.hit(.seatTakenOver, if: !ended.isEmpty) }
    }

    private func look(_ seat: CoordinationGhost.Seat) {
        let isShared = seat.holders.count > 1
        switch seat.state.seat.kind {
        case .lock:
            book.hit(.seatReadersTogether, if: isShared)
            let isRead = seat.holders.first?.mode == .read
            book.hit(.seatReaderBehindWriter, if: isRead && seat.waiters.contains { $0.mode == .read })
        case .semaphore: book.hit(.seatPermitsShared, if: isShared)
        case .election: break
        }
        book.hit(.seatClosedByDelay, if: seat.state.delay != nil && !seat.waiters.isEmpty)
    }

    private func settled(
        _ request: RequestID, _ outcome: SeatOutcome, _ ghost: CoordinationGhost, _ term: Term
    ) {
        let began = waiting.removeValue(forKey: request)
        switch outcome {
        case .granted(let grant):
            book.hit(.seatWaiterLetIn)
            if let began { book.hit(.seatWaiterLetInLaterTerm, if: began < term) }
            let before = seats.first { $0.state.seat == grant.seat }?.waiters ?? []
            if let own = before.first(where: { $0.owner == grant.owner }) {
                book.hit(.seatCandidateOvertook, if: before.contains { $0.timer < own.timer })
            }
        case .gaveUp(.held): book.hit(.seatWaitTimedOut)
        case .gaveUp(.leaseEnded): book.hit(.seatLeaseEndedWaiting)
        default: break
        }
    }

    private func look(
        _ outcome: Outcome, _ ghost: CoordinationGhost, _ request: RequestID, _ term: Term
    ) {
        done[request] = term
        switch (ghost.command.operation, outcome) {
        case (_, .replayed(_, let original)):
            book.hit(.onceReplayed)
            book.hit(.onceReplayedElsewhere, if: original.high & 0xffff != request.high & 0xffff)
            if let first = done[original] { book.hit(.onceReplayedLaterTerm, if: first < term) }
        case (_, .refused(.keyReused)): book.hit(.onceReused)
        case (_, .refused(.cancelled)): book.hit(.cancelledCame)
        case (.coordinate(.cancel), .coordinated(.request(.never))): book.hit(.cancelledInTime)
        case (.coordinate(.cancel), .coordinated(.request(.known))): book.hit(.cancelledTooLate)
        case (.coordinate(.timers(.elapsed)), _): book.hit(.timeLeftRecorded)
        case (.coordinate(.timers(.fire)), _):
            book.hit(.leaseExpiredWithKeys, if: leasedKeys > ghost.keys.values.count { $0 != nil })
        case (.coordinate(.act(let action)), _):
            if outcome.given(ReceivedMessages.self) != nil { receivers.insert(request) }
            if case .coordinated(.seat(.waiting)) = outcome { waiting[request] = term }
            look(action.value, outcome, term)
        case (.coordinate(.abandon(let other)), .coordinated(.abandoned(true))): abandoned(other, ghost)
        default: break
        }
        leasedKeys = ghost.keys.values.count { $0 != nil }
    }

    private func abandoned(_ request: RequestID, _ ghost: CoordinationGhost) {
        let waiters = ghost.seats.reduce(0) { $0 + $1.waiters.count }
        let holders = ghost.seats.reduce(0) { $0 + $1.holders.count }
        if waiting.removeValue(forKey: request) != nil, waiters < seats.reduce(0, { $0 + $1.waiters.count }) {
            return book.hit(.seatWaiterAbandoned)
        }
        if holders < seats.reduce(0, { $0 + $1.holders.count }) { return book.hit(.seatHoldAbandoned) }
        book.hit(.messageNeverSeen, if: receivers.contains(request))
    }

    private func look(_ action: any Action, _ outcome: Outcome, _ term: Term) {
        switch (action, outcome) {
        case (is GrantLease, .coordinated(.lease(.granted(let lease)))):
            renewed[lease.id] = term
            expired.remove(lease.id)
        case (let renew as RenewLease, .coordinated):
            book.hit(.leaseRenewed)
            renewed[renew.id] = term
        case (let renew as RenewLease, .refused):
            book.hit(.leaseRenewalTooLate, if: expired.contains(renew.id))
        case (is ReleaseLock, .coordinated(.seat(.released(false)))): book.hit(.seatReleasedAgain)
        case (is ReceiveMessages, .coordinated):
            for message in outcome.given(ReceivedMessages.self)?.items ?? [] {
                book.hit(.messageRedelivered, if: message.attempt > 1)
                if let last = received[message.id.number] {
                    book.hit(.messageRedeliveredLaterTerm, if: last < term)
                }
                book.hit(.messageDied, if: message.source != nil)
                received[message.id.number] = term
            }
        case (is AcknowledgeMessage, .refused(.coordination(.queue(.receiptExpired)))):
            book.hit(.messageAcknowledgedTooLate)
        case (is Enqueue, .coordinated):
            book.hit(.messageRepeated, if: outcome.given(EnqueuedMessage.self)?.isNew == false)
        default: break
        }
    }
}
