import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension Mark {
    static let coordination: [Mark: String] = [
        .leaseRenewed: "lease renewed",
        .leaseExpired: "lease that expired",
        .leaseExpiredWithKeys: "lease that expired, and keys with it",
        .leaseExpiredInLaterTerm: "lease that expired in a later term than it was renewed in",
        .leaseRenewalTooLate: "renewal that came after the lease had expired",
        .leasesExpiredTogether: "two leases that one firing has ended",
        .firingHitNothing: "firing of a timer that had been ended or prolonged meanwhile",
        .firingOfDeposedLeader: "firing that was committed when a later leader was elected",
        .timeLeftRecorded: "how much is left of a timer, put in the log",
        .seatReadersTogether: "lock held by two readers",
        .seatReaderBehindWriter: "reader that waits, behind a writer, for a lock that readers hold",
        .seatWaiterLetIn: "somebody let in who had waited",
        .seatWaiterLetInLaterTerm: "somebody let in in a later term than the wait began in",
        .seatTakenOver: "somebody let in since another one's lease expired",
        .seatClosedByDelay: "lock kept closed after a lease expired",
        .seatWaitTimedOut: "wait that was over before anybody was let in",
        .seatLeaseEndedWaiting: "lease that ended while its holder waited",
        .seatWaiterAbandoned: "place in a queue given up, since the client was gone",
        .seatHoldAbandoned: "hold given back, since the client was gone",
        .seatReleasedAgain: "release of what was not held any more",
        .seatCandidateOvertook: "candidate of a higher priority elected before one that waited longer",
        .seatPermitsShared: "semaphore held by two",
        .waitersInSnapshot: "snapshot of the leader with somebody who waits in it",
        .waitersAfterStart: "start from a state in which somebody waits",
        .messageRedelivered: "message handed out again",
        .messageRedeliveredLaterTerm: "message handed out again in a later term",
        .messageDied: "message handed out from the queue of the dead",
        .messageAcknowledgedTooLate: "acknowledgement that came when the message was another's, or nobody's",
        .messageNeverSeen: "messages that came back, since the client was gone",
        .messageRepeated: "message that was enqueued before, by its dedupe id",
        .onceReplayed: "request that had been carried out before, by its idempotency key",
        .onceReplayedElsewhere: "request that had been carried out for another node, likewise",
        .onceReplayedLaterTerm: "request that had been carried out in an earlier term, likewise",
        .onceReused: "idempotency key of another request",
        .cancelledInTime: "request cancelled before it came",
        .cancelledTooLate: "request that was to be cancelled and had been carried out",
        .cancelledCame: "request that came after it had been cancelled",
    ]
}

/// Marks about leases, locks, queues and what comes of requests.
final class CoordinationMarks: FactListener {
    let facts: FactKinds = [.grown, .elected, .checkpoints, .started]
    private let book: MarkBook
    private var lastElected = Term.zero
    /// In which term each lease was renewed last.
    private var renewed: [String: Term] = [:]
    private var expired: Set<String> = []
    private var waiting: [RequestID: Term] = [:]
    private var received: [UInt64: Term] = [:]
    /// Requests that messages were handed to.
    private var receivers: Set<RequestID> = []
    private var done: [RequestID: Term] = [:]
    private var leases: [Lease] = []
    private var seats: [CoordinationGhost.Seat] = []
    /// How many keys were under leases after the entry before.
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
