import Consensus
import Primitives
import Replication
import Store

extension CoverageMark {
    static let fences: [CoverageMark: String] = [
        .onceParkedWithOriginal: "retry attached to its original request, which was still waiting",
        .onceParkedElsewhere: "retry waits on a different node than the original request",
        .onceToldEndOfWait:
            "retry received the final outcome of its original request, which had been waiting",
        .fencePassed: "write with a current fencing token",
        .fencesPassedTogether: "write with several fencing tokens, all current",
        .fenceStaleHeldByOther: "fenced write rejected: another client holds the lock",
        .fenceStaleHeldByNobody: "fenced write rejected: the lock is no longer held",
        .fenceStaleOnTheWay: "fenced write rejected: its token became stale in flight",
        .fencedRepeatedWhenStale:
            "retry of a fenced write returns the first outcome, although the token is now stale",
        .barrierReleased: "participant waiting at a barrier was released when the last participant arrived",
        .barrierBroken: "barrier broke while a participant was waiting, because a lease ended",
        .barrierRefusedBroken: "participant arrived at a broken barrier",
        .barrierReset: "barrier was reset while a participant was waiting",
        .barrierWaitTimedOut: "participant's wait at a barrier timed out",
        .barrierArrivedTwice: "participant arrived again at a barrier where it was already waiting",
        .barrierLeftTogether: "participant waited until all participants had left the barrier",
        .barrierPartyGone: "arrival at a barrier withdrawn because the client disconnected",
        .cancelledCameAfterRestore:
            "cancelled request arrived after the state was restored from a checkpoint",
    ]
}

/// Counts coverage marks for fencing tokens, barriers and retries of waiting requests.
final class FenceCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [.firstCommitted, .returned, .checkpoints, .started]
    private let coverage: CoverageCounts
    private var held: Set<Fence> = []
    /// The time at which the lock behind each fencing token was released, if known.
    private var releasedAt: [Fence: Instant] = [:]
    /// The requests that have stopped waiting (for a lock or barrier, for example) and have an outcome.
    private var settled: Set<RequestID> = []
    /// The number of participants that have arrived at barriers.
    private var parties = 0
    /// `cancelledAt` is the log index of the last command that cancelled a request by its id. `lateArrivals`
    /// lists the requests that reached the log after their own cancellation, with the log indexes of both.
    private var cancelledAt: LogIndex?
    private var lateArrivals: [(cancelled: LogIndex, index: LogIndex)] = []
    /// The applied indexes of the states that were restored from checkpoints.
    private var restored: [LogIndex] = []

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .firstCommitted(_, let from, let upTo):
            try observations.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                record(applied, ghost, index)
                record(ghost, observations.time)
            }
        case .returned(let operation): record(operation)
        case .checkpoints(_, let turn):
            for case .snapshotLoaded(let keyspace, _) in turn.reports {
                record(restored: keyspace.appliedIndex)
            }
        case .started(let nodeIndex):
            if let keyspace = observations.source?.keyspace(of: nodeIndex) {
                record(restored: keyspace.appliedIndex)
            }
        default: break
        }
    }

    private func record(restored index: LogIndex) {
        coverage.hit(
            .cancelledCameAfterRestore,
            if: lateArrivals.contains { $0.cancelled <= index && index < $0.index })
        restored.append(index)
        if restored.count > 64 { restored.removeFirst(32) }
    }

    private func record(_ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ index: LogIndex) {
        guard let outcome = applied.outcome else { return }
        switch (ghost.command.operation, outcome) {
        case (_, .replayed(let first, let original)):
            let isElsewhere = original.high & 0xffff != applied.request.high & 0xffff
            coverage.hit(.onceParkedWithOriginal, if: first.isWaiting)
            coverage.hit(.onceParkedElsewhere, if: first.isWaiting && isElsewhere)
            coverage.hit(.onceToldEndOfWait, if: settled.contains(original))
            let isStale = ghost.fences.contains { !held.contains($0) }
            if case .rejected(.fenceStale) = first { break }
            coverage.hit(.fencedRepeatedWhenStale, if: isStale)
        case (_, .rejected(.fenceStale(_, let current))):
            coverage.hit(current == nil ? .fenceStaleHeldByNobody : .fenceStaleHeldByOther)
        case (_, .rejected(.cancelled)):
            guard let cancelledAt else { break }
            lateArrivals.append((cancelledAt, index))
            coverage.hit(.cancelledCameAfterRestore, if: restored.contains { cancelledAt <= $0 })
        case (.coordinate(.cancel(.id)), .coordinated(.request(.never))): cancelledAt = index
        case (_, .rejected(.coordination(.barrier(.broken)))):
            coverage.hit(.barrierRefusedBroken)
        case (.coordinate(.abandon), .coordinated(.abandoned(true))):
            coverage.hit(.barrierPartyGone, if: Self.parties(ghost) < parties)
        default: break
        }
        if !ghost.fences.isEmpty, applied.ownOutcome != nil {
            coverage.hit(ghost.fences.count > 1 ? .fencesPassedTogether : .fencePassed)
        }
    }

    private func record(_ ghost: CoordinationGhost, _ time: Instant) {
        for case .settled(let request, let outcome) in ghost.notifications {
            settled.insert(request)
            guard case .done(let result) = outcome, let outcome = result.value as? BarrierOutcome else {
                continue
            }
            switch outcome {
            case .released: coverage.hit(.barrierReleased)
            case .broken(let how): recordBreak(how.cause)
            case .arrived: coverage.hit(ghost.isFiring ? .barrierWaitTimedOut : .barrierArrivedTwice)
            case .withdrawn: coverage.hit(.barrierWaitTimedOut, if: ghost.isFiring)
            case .left(_, let left, let all): coverage.hit(.barrierLeftTogether, if: left == all)
            default: break
            }
        }
        let now = Set(
            ghost.locks.flatMap { lock in
                lock.holders.map { Fence(lock.state.lock, token: $0.token) }
            })
        for fence in held.subtracting(now) { releasedAt[fence] = time }
        (held, parties) = (now, Self.parties(ghost))
    }

    private func recordBreak(_ cause: BarrierBreak.Cause) {
        switch cause {
        case .leaseEnded: coverage.hit(.barrierBroken)
        case .reset: coverage.hit(.barrierReset)
        case .deleted, .overtaken: break
        }
    }

    private func record(_ operation: OperationRecord) {
        guard case .written(.rejected(.fenceStale(let fence, _)))? = operation.outcome,
            let releasedAt = releasedAt[fence]
        else { return }
        coverage.hit(.fenceStaleOnTheWay, if: releasedAt > operation.invoked)
    }

    private static func parties(_ ghost: CoordinationGhost) -> Int {
        ghost.barriers.reduce(0) { $0 + $1.arrivedMembers.count }
    }
}
