import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// The response to a write matches the outcome of its committed entry, and is sent only after the node has
/// applied that entry.
final class TrueAnswers: Invariant {
    static let name = "answers"
    static let promise =
        "An acknowledged write is committed, and the response matches the outcome of its entry."
    let facts: FactKinds = [.client, .returned]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .client(let place, .answered(_, let request, let outcome)):
            let node = chronicle.nodes[place]
            guard let index = chronicle.requests[request], index <= node.now.applied else {
                throw violation(
                    "\(node.name) responded to request \(request), which "
                        + (chronicle.requests[request].map { "is committed at \($0) but not applied there" }
                            ?? "is not committed"))
            }
            try check(outcome, at: index, "\(node.name) responded to request \(request)", chronicle)
        case .returned(let operation):
            guard case .written(let outcome)? = operation.outcome, operation.requestID != .none else {
                return
            }
            guard let index = chronicle.requests[operation.requestID] else {
                throw violation("operation \(operation.number) was acknowledged but is not committed")
            }
            let what = "operation \(operation.number) completed"
            if case .coordinated(let told) = outcome,
                case .coordinated(let first)? = chronicle.store.applied(at: index)?.outcome, first.isWaiting
            {
                return try check(told, settling: operation.requestID, what, chronicle)
            }
            if case .replayed(.coordinated(let told), let original) = outcome,
                case .replayed(let first, original)? = chronicle.store.applied(at: index)?.outcome,
                first.isWaiting
            {
                return try check(told, settling: original, what, chronicle)
            }
            try check(outcome, at: index, what, chronicle)
        case .client(let place, .settled(let request, .coordinated(let told))):
            let node = chronicle.nodes[place]
            guard let end = chronicle.store.settled[request], end.index <= node.now.applied,
                end.outcome == told
            else {
                throw violation("\(node.name) wrongly reported the outcome of request \(request) as \(told)")
            }
        default: break
        }
    }

    /// Checks the final outcome of a request that had to wait. A lock may have been renewed before the grant
    /// was reported.
    private func check(
        _ told: CoordinationOutcome, settling request: RequestID, _ what: String, _ chronicle: Chronicle
    ) throws(Violation) {
        let end = chronicle.store.settled[request]?.outcome
        if case .seat(.granted(let grant)) = told, case .seat(.granted(let known))? = end,
            grant.seat == known.seat, grant.token == known.token, grant.owner == known.owner
        {
            return
        }
        try demand(
            told == end,
            "\(what) with \(told), but its wait ended with \(end.map { "\($0)" } ?? "nothing")")
    }

    private func check(
        _ outcome: Outcome, at index: LogIndex, _ what: String, _ chronicle: Chronicle
    ) throws(Violation) {
        let expected = chronicle.store.applied(at: index)?.outcome
        try demand(
            outcome == expected,
            """
            \(what) with \(outcome), but the entry at \(index) produced \
            \(expected.map { "\($0)" } ?? "nothing")
            """
        )
    }
}

/// Clients can rely on `"applied": "no"`.
final class TrueRefusals: Invariant {
    static let name = "refusals"
    static let promise = "A write that was definitively rejected is never committed."
    let facts: FactKinds = [.client, .returned, .grown]
    private var refused: [RequestID: String] = [:]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .client(let place, .refused(_, let request, let reason)):
            guard reason.isDefinite else { return }
            try note(request, "\(chronicle.nodes[place].name) rejected it with \(reason)", chronicle)
        case .returned(let operation):
            guard case .refused(let reason)? = operation.outcome, operation.action.isWrite,
                operation.requestID != .none
            else { return }
            try note(
                operation.requestID, "operation \(operation.number) was rejected with \(reason)", chronicle)
        case .grown(_, let from, let upTo):
            guard !refused.isEmpty else { return }
            var index = from
            while index <= upTo {
                if let request = chronicle.store.applied(at: index)?.request, let what = refused[request] {
                    throw violation("request \(request) is committed at \(index), but \(what)")
                }
                index = index.next
            }
        default: break
        }
    }

    private func note(_ request: RequestID, _ what: String, _ chronicle: Chronicle) throws(Violation) {
        refused[request] = what
        if let index = chronicle.requests[request] {
            throw violation("request \(request) was committed at \(index), and then \(what)")
        }
    }
}

extension ClientAction {
    /// Whether the action may return stale data.
    var isStale: Bool {
        switch self {
        case .write, .evaluate: false
        case .get(_, let isStale), .range(_, _, let isStale): isStale
        }
    }
}

extension Outcome {
    /// The revision reported to the client, if any.
    var revision: Revision? {
        switch self {
        case .put(let put): put.revision
        case .deleted(_, let revision, _), .incremented(_, let revision, _), .batch(_, let revision),
            .transaction(_, let revision):
            revision
        case .replayed(let outcome, _): outcome.revision
        case .compacted, .coordinated, .refused: nil
        }
    }
}
