import Consensus
import NodeCore
import Primitives
import Store

/// A request with an idempotency key is applied once, however often and through whichever nodes it is
/// retried. A retry gets the same response, or waits with the original and gets its result. A different
/// request with the same key is rejected.
final class OnceMeansOnce: Invariant {
    static let name = "I48"
    static let promise =
        "A request with an idempotency key is applied at most once, and every response to it is the same."
    let facts: FactKinds = [.grown]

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

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .grown(_, let from, let upTo) = fact else { return }
        try chronicle.forEachCoordination(from: from, upTo: upTo) { index, applied, ghost throws(Violation) in
            if case .coordinate(.cancel(let name)) = ghost.command.operation,
                applied.outcome == .coordinated(.request(.never))
            {
                switch name {
                case .id(let id): cancelled.insert(id)
                case .key(let key, _): cancelledKeys.insert(key)
                }
            }
            if let once = ghost.command.once, let outcome = applied.outcome,
                let before = chronicle.store.state(at: index.previous)
            {
                try look(once, outcome, applied, before, index)
            }
            settle(ghost.news)
        }
    }

    /// Records the final outcomes of waiting requests, which later retries must receive.
    func settle(_ news: [Coordination.News]) {
        guard !waiting.isEmpty else { return }
        for case .settled(let request, let outcome) in news {
            guard let key = waiting.removeValue(forKey: request) else { continue }
            known[key]?.outcome = .coordinated(outcome)
        }
    }

    func look(
        _ once: OnceKey, _ outcome: Outcome, _ applied: StoreGhost.Applied, _ before: Fingerprint,
        _ index: LogIndex
    ) throws(Violation) {
        if outcome == .refused(.cancelled) {
            // Cancelling a request by id does not cancel other requests with the same key.
            return try demand(
                cancelled.contains(applied.request) || cancelledKeys.contains(once.key),
                "entry \(index) with key \(once.key) is rejected as cancelled, but was never cancelled")
        }
        if let first = known[once.key] {
            let what = "entry \(index) with key \(once.key), first used by entry \(first.index),"
            try demand(
                applied.state.revision == before.revision && applied.state.count == before.count,
                "\(what) changes keys")
            if once.fingerprint != first.fingerprint {
                return try demand(
                    outcome == .refused(.keyReused),
                    "\(what) is a different request but resulted in \(outcome)")
            }
            guard case .replayed(let told, let original) = outcome else {
                throw violation("\(what) resulted in \(outcome) instead of a replay")
            }
            try demand(
                told == first.outcome && original == first.request,
                "\(what) replays \(told) of \(original), but the first outcome was \(first.outcome)")
            return
        }
        if outcome.hasComeToNothing { return }
        switch outcome {
        case .replayed(_, let original):
            throw violation(
                "entry \(index) with the unused key \(once.key) is treated as a replay of \(original)")
        case .refused(.keyReused):
            throw violation("entry \(index) rejects the unused key \(once.key) as reused")
        default:
            known[once.key] = Known(
                index: index, request: applied.request, fingerprint: once.fingerprint, outcome: outcome)
            if outcome.isWaiting { waiting[applied.request] = once.key }
        }
    }
}

/// Cancelling a request returns either its outcome or a guarantee that it will never be applied, and that
/// guarantee holds.
final class CancelledIsNeverDone: Invariant {
    static let name = "I49"
    static let promise =
        "A successfully cancelled request is never applied, before or after the cancellation."
    let facts: FactKinds = [.grown]
    private var keys: [String: LogIndex] = [:]
    private var requests: [RequestID: LogIndex] = [:]
    private var keysDone: [String: LogIndex] = [:]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .grown(_, let from, let upTo) = fact else { return }
        var index = from
        while index <= upTo {
            if let applied = chronicle.store.applied(at: index) { try look(applied, index, chronicle) }
            index = index.next
        }
    }

    func look(
        _ applied: StoreGhost.Applied, _ index: LogIndex, _ chronicle: Chronicle
    ) throws(Violation) {
        let command = applied.coordination?.command
        if let at = requests[applied.request] ?? command?.once.flatMap({ keys[$0.key] }) {
            return try demand(
                applied.outcome == .refused(.cancelled),
                "request \(applied.request) was cancelled at \(at) but was applied at \(index): "
                    + "\(applied.outcome.map { "\($0)" } ?? "")")
        }
        if let once = command?.once, applied.isFirst,
            applied.outcome?.hasComeToNothing == false
        {
            keysDone[once.key] = index
        }
        guard case .coordinate(.cancel(let name))? = command?.operation,
            case .coordinated(.request(let state))? = applied.outcome
        else { return }
        switch (name, state) {
        case (.id(let id), .never):
            if requests[id] == nil, let done = chronicle.requests[id], done < index,
                let outcome = chronicle.store.applied(at: done)?.outcome,
                outcome != .refused(.cancelled), outcome != .refused(.malformedCommand)
            {
                throw violation("request \(id) is cancelled at \(index) but was applied at \(done)")
            }
            requests[id] = index
        case (.key(let key, _), .never):
            if let done = keysDone[key] {
                throw violation("key \(key) is cancelled at \(index) and was used at \(done)")
            }
            keys[key] = index
        case (.id(let id), .known(let record)):
            try demand(
                chronicle.requests[id] == record.index,
                "request \(id) is wrongly reported at index \(record.index)")
        case (.key(let key, _), .known(let record)):
            try demand(
                keysDone[key] == record.index, "key \(key) is wrongly reported at index \(record.index)")
        case (_, .expired), (_, .unknown):
            throw violation("entry \(index) fails to cancel \(name): \(state)")
        }
    }
}

extension Outcome {
    /// Whether there was nothing to receive or claim, so that the request may be retried with the same key.
    fileprivate var hasComeToNothing: Bool {
        switch self {
        case .coordinated(.done(let result)): result.value.isEmpty
        case .coordinated(.task(.claimed([]))), .refused(.coordination(.queue(.notFound))): true
        default: false
        }
    }
}
