import Consensus
import Primitives
import Replication
import Store

extension CoverageMark {
    static let coordination: [CoverageMark: String] = [
        .leaseRenewed: "lease renewed",
        .leaseExpired: "lease expired",
        .leaseExpiredWithKeys: "lease expired with keys attached",
        .leaseExpiredInLaterTerm: "lease expired in a later term than its last renewal",
        .leaseRenewalTooLate: "renewal arrived after the lease had expired",
        .leasesExpiredTogether: "two leases expired by one timer command",
        .firingHitNothing: "timer fired after it had been cancelled or extended",
        .firingOfDeposedLeader: "timer expiry command proposed by a deposed leader was committed",
        .timeLeftRecorded: "remaining time of a timer recorded in the log",
        .seatReadersTogether: "lock held by two readers",
        .seatReaderBehindWriter:
            "reader had to queue behind a waiting writer while other readers held the lock",
        .seatWaiterLetIn: "lock granted to a waiter",
        .seatWaiterLetInLaterTerm: "lock granted to a waiter that had started waiting in an earlier term",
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
        .messageAcknowledgedTooLate: "queue message acknowledged after its delivery receipt had expired",
        .messageNeverSeen: "queue messages requeued because the receiving client disconnected",
        .messageRepeated: "duplicate message detected by its dedupe id",
        .onceReplayed: "retry detected by its idempotency key",
        .onceReplayedElsewhere: "retry of a request that was first sent to another node",
        .onceReplayedLaterTerm: "retry of a request that was applied in an earlier term",
        .onceReused: "idempotency key reused for a different request",
        .cancelledInTime: "request cancelled before it reached the log",
        .cancelledTooLate: "cancellation of a request that was already applied",
        .cancelledCame: "request reached the log after it had been cancelled",
    ]
}

/// Counts coverage marks for leases, locks, queues and request outcomes.
final class CoordinationCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [.firstCommitted, .elected, .checkpoints, .started]
    private let coverage: CoverageCounts
    private var lastElected = Term.zero
    /// The Raft term in which each lease was last renewed.
    private var renewed: [String: Term] = [:]
    private var expired: Set<String> = []
    private var waiting: [RequestID: Term] = [:]
    private var received: [UInt64: Term] = [:]
    /// The ids of the requests that received messages from a queue.
    private var receivers: Set<RequestID> = []
    private var done: [RequestID: Term] = [:]
    private var leases: [Lease] = []
    private var locks: [CoordinationGhost.LockSnapshot] = []
    /// The number of keys attached to leases after the previous log entry was applied.
    private var leasedKeys = 0

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .elected(let node): lastElected = max(lastElected, observations.nodes[node].now.term)
        case .firstCommitted(_, let from, let upTo):
            try observations.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                record(applied, ghost, observations.committedLog.term(at: index) ?? .zero)
            }
        case .checkpoints(_, let turn):
            for case .snapshotLoaded(let keyspace, _) in turn.reports {
                coverage.hit(.waitersInSnapshot, if: Self.hasWaiters(keyspace))
            }
        case .started(let node):
            guard let keyspace = observations.source?.keyspace(of: node) else { return }
            coverage.hit(.waitersAfterStart, if: Self.hasWaiters(keyspace))
        default: break
        }
    }

    private static func hasWaiters(_ keyspace: Keyspace) -> Bool {
        LockKind.allCases.contains { kind in
            keyspace.locks(kind, limit: 100).contains { $0.waiterCount > 0 }
        }
    }

    private func record(_ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ term: Term) {
        if let outcome = applied.outcome { record(outcome, ghost, applied.request, term) }
        for event in ghost.notifications {
            if case .settled(let request, .lock(let outcome)) = event {
                recordSettled(request, outcome, ghost, term)
            }
        }
        for lock in ghost.locks { record(lock) }
        if case .coordinate(.timers(.fire(let leader, let numbers))) = ghost.command.operation {
            coverage.hit(.firingOfDeposedLeader, if: leader < lastElected)
            recordFiring(numbers, ghost, term, applied)
        }
        (leases, locks) = (ghost.leases, ghost.locks)
    }

    private func recordFiring(
        _ numbers: [UInt64], _ ghost: CoordinationGhost, _ term: Term, _ applied: StoreGhost.Applied
    ) {
        let liveLeases = Set(ghost.leases.map(\.id))
        let ended = leases.filter { !liveLeases.contains($0.id) }
        coverage.hit(.leaseExpired, if: !ended.isEmpty)
        coverage.hit(.leasesExpiredTogether, if: ended.count > 1)
        if case .coordinated(.timers(let count))? = applied.outcome {
            coverage.hit(.firingHitNothing, if: count < numbers.count)
        }
        for lease in ended {
            expired.insert(lease.id)
            if let last = renewed[lease.id] { coverage.hit(.leaseExpiredInLaterTerm, if: last < term) }
        }
        for case .settled(_, .lock(.granted)) in ghost.notifications {
            coverage.hit(.seatTakenOver, if: !ended.isEmpty)
        }
    }

    private func record(_ lock: CoordinationGhost.LockSnapshot) {
        let isShared = lock.holders.count > 1
        switch lock.state.lock.kind {
        case .lock:
            coverage.hit(.seatReadersTogether, if: isShared)
            let isRead = lock.holders.first?.mode == .read
            coverage.hit(.seatReaderBehindWriter, if: isRead && lock.waiters.contains { $0.mode == .read })
        case .semaphore: coverage.hit(.seatPermitsShared, if: isShared)
        case .election: break
        }
        coverage.hit(.seatClosedByDelay, if: lock.state.delay != nil && !lock.waiters.isEmpty)
    }

    private func recordSettled(
        _ request: RequestID, _ outcome: LockOutcome, _ ghost: CoordinationGhost, _ term: Term
    ) {
        let began = waiting.removeValue(forKey: request)
        switch outcome {
        case .granted(let grant):
            coverage.hit(.seatWaiterLetIn)
            if let began { coverage.hit(.seatWaiterLetInLaterTerm, if: began < term) }
            let before = locks.first { $0.state.lock == grant.lock }?.waiters ?? []
            if let granted = before.first(where: { $0.owner == grant.owner }) {
                coverage.hit(.seatCandidateOvertook, if: before.contains { $0.timer < granted.timer })
            }
        case .waitFailed(.held): coverage.hit(.seatWaitTimedOut)
        case .waitFailed(.leaseEnded): coverage.hit(.seatLeaseEndedWaiting)
        default: break
        }
    }

    private func record(
        _ outcome: Outcome, _ ghost: CoordinationGhost, _ request: RequestID, _ term: Term
    ) {
        done[request] = term
        switch (ghost.command.operation, outcome) {
        case (_, .replayed(_, let original)):
            coverage.hit(.onceReplayed)
            coverage.hit(.onceReplayedElsewhere, if: original.high & 0xffff != request.high & 0xffff)
            if let first = done[original] { coverage.hit(.onceReplayedLaterTerm, if: first < term) }
        case (_, .rejected(.keyReused)): coverage.hit(.onceReused)
        case (_, .rejected(.cancelled)): coverage.hit(.cancelledCame)
        case (.coordinate(.cancel), .coordinated(.request(.never))): coverage.hit(.cancelledInTime)
        case (.coordinate(.cancel), .coordinated(.request(.known))): coverage.hit(.cancelledTooLate)
        case (.coordinate(.timers(.elapsed)), _): coverage.hit(.timeLeftRecorded)
        case (.coordinate(.timers(.fire)), _):
            coverage.hit(.leaseExpiredWithKeys, if: leasedKeys > ghost.keys.values.count { $0 != nil })
        case (.coordinate(.act(let action)), _):
            if outcome.output(ReceivedMessages.self) != nil { receivers.insert(request) }
            if case .coordinated(.lock(.waiting)) = outcome { waiting[request] = term }
            record(action.value, outcome, term)
        case (.coordinate(.abandon(let other)), .coordinated(.abandoned(true))): recordAbandoned(other, ghost)
        default: break
        }
        leasedKeys = ghost.keys.values.count { $0 != nil }
    }

    private func recordAbandoned(_ request: RequestID, _ ghost: CoordinationGhost) {
        let waiters = ghost.locks.reduce(0) { $0 + $1.waiters.count }
        let holders = ghost.locks.reduce(0) { $0 + $1.holders.count }
        if waiting.removeValue(forKey: request) != nil, waiters < locks.reduce(0, { $0 + $1.waiters.count }) {
            return coverage.hit(.seatWaiterAbandoned)
        }
        if holders < locks.reduce(0, { $0 + $1.holders.count }) { return coverage.hit(.seatHoldAbandoned) }
        coverage.hit(.messageNeverSeen, if: receivers.contains(request))
    }

    private func record(_ action: any Action, _ outcome: Outcome, _ term: Term) {
        switch (action, outcome) {
        case (is GrantLease, .coordinated(.lease(.granted(let lease)))):
            renewed[lease.id] = term
            expired.remove(lease.id)
        case (let renew as RenewLease, .coordinated):
            coverage.hit(.leaseRenewed)
            renewed[renew.id] = term
        case (let renew as RenewLease, .rejected):
            coverage.hit(.leaseRenewalTooLate, if: expired.contains(renew.id))
        case (is ReleaseLock, .coordinated(.lock(.released(false)))): coverage.hit(.seatReleasedAgain)
        case (is ReceiveMessages, .coordinated):
            for message in outcome.output(ReceivedMessages.self)?.items ?? [] {
                coverage.hit(.messageRedelivered, if: message.attempt > 1)
                if let last = received[message.id.number] {
                    coverage.hit(.messageRedeliveredLaterTerm, if: last < term)
                }
                coverage.hit(.messageDied, if: message.source != nil)
                received[message.id.number] = term
            }
        case (is AcknowledgeMessage, .rejected(.coordination(.queue(.receiptExpired)))):
            coverage.hit(.messageAcknowledgedTooLate)
        case (is Enqueue, .coordinated):
            coverage.hit(.messageRepeated, if: outcome.output(EnqueuedMessage.self)?.isNew == false)
        default: break
        }
    }
}
