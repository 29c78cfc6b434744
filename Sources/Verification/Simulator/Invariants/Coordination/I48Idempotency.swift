import Consensus
import Primitives
import Replication
import Store

/// A request with an idempotency key is applied once, however often and through whichever nodes it is
/// retried. A retry gets the same response, or waits with the original and gets its result. A different
/// request with the same key is rejected.
final class IdempotencyHolds: Invariant {
    static let name = "I48"
    static let summary =
        "A request with an idempotency key is applied at most once, and every retry gets the same response."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    private struct Known {
        var index: LogIndex
        var request: RequestID
        var fingerprint: UInt64
        var outcome: Outcome
    }
    private var known: [String: Known] = [:]
    /// The idempotency keys of requests that are still waiting.
    private var waiting: [RequestID: String] = [:]
    private var cancelledKeys: Set<String> = []
    private var cancelled: Set<RequestID> = []

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        try observations.forEachCoordination(from: from, upTo: upTo) {
            index, applied, ghost throws(Violation) in
            if case .coordinate(.cancel(let name)) = ghost.command.operation,
                applied.outcome == .coordinated(.request(.never))
            {
                switch name {
                case .id(let id): cancelled.insert(id)
                case .key(let key, _): cancelledKeys.insert(key)
                }
            }
            if let idempotencyKey = ghost.command.idempotencyKey, let outcome = applied.outcome,
                let before = observations.store.state(at: index.previous)
            {
                try check(idempotencyKey, outcome, applied, before, index)
            }
            settle(ghost.notifications)
        }
    }

    /// Records the final outcomes of waiting requests, which later retries must receive.
    func settle(_ notifications: [Coordination.Notification]) {
        guard !waiting.isEmpty else { return }
        for case .settled(let request, let outcome) in notifications {
            guard let key = waiting.removeValue(forKey: request) else { continue }
            known[key]?.outcome = .coordinated(outcome)
        }
    }

    func check(
        _ idempotencyKey: IdempotencyKey, _ outcome: Outcome, _ applied: StoreGhost.Applied,
        _ before: Fingerprint,
        _ index: LogIndex
    ) throws(Violation) {
        if outcome == .rejected(.cancelled) {
            // Cancelling a request by its id does not cancel other requests with the same idempotency key.
            return try require(
                cancelled.contains(applied.request) || cancelledKeys.contains(idempotencyKey.key),
                """
                entry \(index) with key \(idempotencyKey.key) is rejected as cancelled, but was never \
                cancelled
                """
            )
        }
        if let first = known[idempotencyKey.key] {
            let what =
                """
                entry \(index), whose idempotency key \(idempotencyKey.key) was first used by entry \
                \(first.index),
                """
            try require(
                applied.state.revision == before.revision && applied.state.count == before.count,
                "\(what) changes the keyspace although it is a duplicate")
            if idempotencyKey.fingerprint != first.fingerprint {
                return try require(
                    outcome == .rejected(.keyReused),
                    "\(what) is a different request but resulted in \(outcome)")
            }
            guard case .replayed(let reported, let original) = outcome else {
                throw violation("\(what) resulted in \(outcome) instead of returning the stored outcome")
            }
            try require(
                reported == first.outcome && original == first.request,
                """
                \(what) returns outcome \(reported) of request \(original), but the first outcome was \
                \(first.outcome)
                """
            )
            return
        }
        if outcome.isEmptyResult { return }
        switch outcome {
        case .replayed(_, let original):
            throw violation(
                """
                entry \(index) with the unused key \(idempotencyKey.key) is treated as a replay of \
                \(original)
                """
            )
        case .rejected(.keyReused):
            throw violation(
                """
                entry \(index) rejects idempotency key \(idempotencyKey.key) as reused, but the key was \
                never used
                """
            )
        default:
            known[idempotencyKey.key] = Known(
                index: index, request: applied.request, fingerprint: idempotencyKey.fingerprint,
                outcome: outcome)
            if outcome.isWaiting { waiting[applied.request] = idempotencyKey.key }
        }
    }
}

/// Cancelling a request either returns the request's outcome or promises that it will never be applied. This
/// invariant checks that promise.
final class CancelledIsNeverApplied: Invariant {
    static let name = "I49"
    static let summary =
        "A successfully cancelled request is never applied, before or after the cancellation."
    let eventKinds: SimulationEventKinds = [.firstCommitted]
    private var keys: [String: LogIndex] = [:]
    private var requests: [RequestID: LogIndex] = [:]
    private var keysDone: [String: LogIndex] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        var index = from
        while index <= upTo {
            if let applied = observations.store.applied(at: index) { try check(applied, index, observations) }
            index = index.next
        }
    }

    func check(
        _ applied: StoreGhost.Applied, _ index: LogIndex, _ observations: ClusterObservations
    ) throws(Violation) {
        let command = applied.coordination?.command
        if let at = requests[applied.request] ?? command?.idempotencyKey.flatMap({ keys[$0.key] }) {
            return try require(
                applied.outcome == .rejected(.cancelled),
                "request \(applied.request) was cancelled at index \(at) but was applied at index "
                    + "\(index): \(applied.outcome.map { "\($0)" } ?? "")")
        }
        if let idempotencyKey = command?.idempotencyKey, applied.isFirst,
            applied.outcome?.isEmptyResult == false
        {
            keysDone[idempotencyKey.key] = index
        }
        guard case .coordinate(.cancel(let name))? = command?.operation,
            case .coordinated(.request(let state))? = applied.outcome
        else { return }
        switch (name, state) {
        case (.id(let id), .never):
            if requests[id] == nil, let done = observations.requests[id], done < index,
                let outcome = observations.store.applied(at: done)?.outcome,
                outcome != .rejected(.cancelled), outcome != .rejected(.malformedCommand)
            {
                throw violation(
                    """
                    request \(id) is reported as cancelled at index \(index), but it was applied at index \
                    \(done)
                    """
                )
            }
            requests[id] = index
        case (.key(let key, _), .never):
            if let done = keysDone[key] {
                throw violation(
                    """
                    idempotency key \(key) is reported as cancelled at index \(index), but its request was \
                    applied at index \(done)
                    """
                )
            }
            keys[key] = index
        case (.id(let id), .known(let record)):
            try require(
                observations.requests[id] == record.index,
                "a cancellation wrongly reports that request \(id) was applied at index \(record.index)")
        case (.key(let key, _), .known(let record)):
            try require(
                keysDone[key] == record.index,
                """
                a cancellation wrongly reports that the request with idempotency key \(key) was applied at \
                index \(record.index)
                """
            )
        case (_, .expired), (_, .unknown):
            throw violation("entry \(index) fails to cancel \(name): \(state)")
        }
    }
}

extension Outcome {
    /// Whether there was nothing to receive or claim, so that the request may be retried with the same key.
    fileprivate var isEmptyResult: Bool {
        switch self {
        case .coordinated(.done(let result)): result.value.isEmpty
        case .coordinated(.task(.claimed([]))), .rejected(.coordination(.queue(.notFound))): true
        default: false
        }
    }
}
