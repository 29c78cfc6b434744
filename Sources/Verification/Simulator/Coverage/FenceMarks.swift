import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension Mark {
    static let fences: [Mark: String] = [
        .onceParkedWithOriginal: "retry waits together with its original request, which is still waiting",
        .onceParkedElsewhere: "retry waits on a different node than the original request",
        .onceToldEndOfWait: "retry receives the final outcome of a request that had to wait",
        .fencePassed: "write with a current fencing token",
        .fencesPassedTogether: "write with several fencing tokens, all current",
        .fenceStaleHeldByOther: "fenced write rejected: another client holds the lock",
        .fenceStaleHeldByNobody: "fenced write rejected: the lock is no longer held",
        .fenceStaleOnTheWay: "fenced write rejected: its token became stale in flight",
        .fencedRepeatedWhenStale:
            "retry of a fenced write returns the first outcome, although the token is now stale",
        .barrierReleased: "party waiting at a barrier released by the last arrival",
        .barrierBroken: "party waiting at a barrier that broke because a lease ended",
        .barrierRefusedBroken: "party arrived at a broken barrier",
        .barrierReset: "party waiting at a barrier that was reset",
        .barrierWaitTimedOut: "party's wait timed out, and its arrival still counts",
        .barrierArrivedTwice: "party arrived again while it was waiting",
        .barrierLeftTogether: "party waited until all had left",
        .barrierPartyGone: "arrival withdrawn because the client disconnected",
        .cancelledCameAfterRestore:
            "cancelled request arrived after the state was restored from a checkpoint",
    ]
}

/// Counts coverage marks for fencing tokens, barriers and retries of waiting requests.
final class FenceMarks: FactListener {
    let facts: FactKinds = [.grown, .returned, .checkpoints, .started]
    private let book: MarkBook
    private var held: Set<Fence> = []
    /// The time at which each token was released, if known.
    private var ended: [Fence: Instant] = [:]
    /// The requests whose wait has ended.
    private var settled: Set<RequestID> = []
    /// The number of parties that have arrived at barriers.
    private var parties = 0
    /// The index of the last cancellation by request id. `lateArrivals` has the indexes of the cancellation
    /// and of the arrival for each request that arrived after it was cancelled.
    private var cancelledAt: LogIndex?
    private var came: [(cancelled: LogIndex, index: LogIndex)] = []
    /// The applied indexes of the states that were restored from checkpoints.
    private var restored: [LogIndex] = []

    init(_ book: MarkBook) { self.book = book }

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .grown(_, let from, let upTo):
            try chronicle.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                look(applied, ghost, index)
                look(ghost, chronicle.time)
            }
        case .returned(let operation): look(operation)
        case .checkpoints(_, let turn):
            for case .snapshotLoaded(let keyspace, _) in turn.reports {
                note(restored: keyspace.appliedIndex)
            }
        case .started(let place):
            if let keyspace = chronicle.source?.keyspace(of: place) {
                note(restored: keyspace.appliedIndex)
            }
        default: break
        }
    }

    private func note(restored index: LogIndex) {
        book.hit(
            .cancelledCameAfterRestore, if: came.contains { $0.cancelled <= index && index < $0.index })
        restored.append(index)
        if restored.count > 64 { restored.removeFirst(32) }
    }

    private func look(_ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ index: LogIndex) {
        guard let outcome = applied.outcome else { return }
        switch (ghost.command.operation, outcome) {
        case (_, .replayed(let first, let original)):
            let isElsewhere = original.high & 0xffff != applied.request.high & 0xffff
            book.hit(.onceParkedWithOriginal, if: first.isWaiting)
            book.hit(.onceParkedElsewhere, if: first.isWaiting && isElsewhere)
            book.hit(.onceToldEndOfWait, if: settled.contains(original))
            let isStale = ghost.fences.contains { !held.contains($0) }
            if case .refused(.fenceStale) = first { break }
            book.hit(.fencedRepeatedWhenStale, if: isStale)
        case (_, .refused(.fenceStale(_, let current))):
            book.hit(current == nil ? .fenceStaleHeldByNobody : .fenceStaleHeldByOther)
        case (_, .refused(.cancelled)):
            guard let cancelledAt else { break }
            came.append((cancelledAt, index))
            book.hit(.cancelledCameAfterRestore, if: restored.contains { cancelledAt <= $0 })
        case (.coordinate(.cancel(.id)), .coordinated(.request(.never))): cancelledAt = index
        case (_, .refused(.coordination(.barrier(.broken)))):
            book.hit(.barrierRefusedBroken)
        case (.coordinate(.abandon), .coordinated(.abandoned(true))):
            book.hit(.barrierPartyGone, if: Self.parties(ghost) < parties)
        default: break
        }
        if !ghost.fences.isEmpty, applied.ownOutcome != nil {
            book.hit(ghost.fences.count > 1 ? .fencesPassedTogether : .fencePassed)
        }
    }

    private func look(_ ghost: CoordinationGhost, _ time: Instant) {
        for case .settled(let request, let outcome) in ghost.news {
            settled.insert(request)
            guard case .done(let result) = outcome, let outcome = result.value as? BarrierOutcome else {
                continue
            }
            switch outcome {
            case .released: book.hit(.barrierReleased)
            case .broken(let how): broken(how.cause)
            case .arrived: book.hit(ghost.isFiring ? .barrierWaitTimedOut : .barrierArrivedTwice)
            case .left(_, let left, let all): book.hit(.barrierLeftTogether, if: left == all)
            default: break
            }
        }
        let now = Set(
            ghost.seats.flatMap { seat in
                seat.holders.map { Fence(seat.state.seat, token: $0.token) }
            })
        for fence in held.subtracting(now) { ended[fence] = time }
        (held, parties) = (now, Self.parties(ghost))
    }

    private func broken(_ cause: BarrierBreak.Cause) {
        switch cause {
        case .leaseEnded: book.hit(.barrierBroken)
        case .reset: book.hit(.barrierReset)
        case .deleted, .overtaken: break
        }
    }

    private func look(_ operation: OperationRecord) {
        guard case .written(.refused(.fenceStale(let fence, _)))? = operation.outcome,
            let ended = ended[fence]
        else { return }
        book.hit(.fenceStaleOnTheWay, if: ended > operation.invoked)
    }

    private static func parties(_ ghost: CoordinationGhost) -> Int {
        ghost.barriers.reduce(0) { $0 + $1.here.count }
    }
}
