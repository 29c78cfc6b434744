import Consensus
import Primitives
import Replication
import Store

/// The response to a write matches the outcome of its committed entry, and is sent only after the node has
/// applied that entry.
final class ResponsesMatchLog: Invariant {
    static let name = "answers"
    static let summary =
        "An acknowledged write is committed, and the response matches the outcome of its entry."
    let eventKinds: SimulationEventKinds = [.client, .returned]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .client(let position, .applied(_, let request, let outcome)):
            let node = observations.nodes[position]
            guard let index = observations.requests[request], index <= node.now.applied else {
                throw violation(
                    "\(node.name) responded to request \(request), which "
                        + (observations.requests[request].map {
                            "is committed at index \($0) but not yet applied on that node"
                        }
                            ?? "is not committed"))
            }
            try check(outcome, at: index, "\(node.name) responded to request \(request)", observations)
        case .returned(let operation):
            guard case .written(let outcome)? = operation.outcome, operation.requestID != .none else {
                return
            }
            guard let index = observations.requests[operation.requestID] else {
                throw violation("operation \(operation.number) was acknowledged but is not committed")
            }
            let context = "operation \(operation.number) completed"
            if case .coordinated(let reported) = outcome,
                case .coordinated(let first)? = observations.store.applied(at: index)?.outcome,
                first.isWaiting
            {
                return try check(reported, settling: operation.requestID, context, observations)
            }
            if case .replayed(.coordinated(let reported), let original) = outcome,
                case .replayed(let first, original)? = observations.store.applied(at: index)?.outcome,
                first.isWaiting
            {
                return try check(reported, settling: original, context, observations)
            }
            try check(outcome, at: index, context, observations)
        case .client(let position, .settled(let request, .coordinated(let reported))):
            let node = observations.nodes[position]
            guard let end = observations.store.settled[request], end.index <= node.now.applied,
                end.outcome == reported
            else {
                throw violation(
                    "\(node.name) wrongly reported the outcome of request \(request) as \(reported)")
            }
        default: break
        }
    }

    /// Checks the final outcome of a request that had to wait. A lock grant is compared only by lock, token
    /// and owner, because it may have been renewed before it was reported.
    private func check(
        _ reported: CoordinationOutcome, settling request: RequestID, _ context: String,
        _ observations: ClusterObservations
    ) throws(Violation) {
        let end = observations.store.settled[request]?.outcome
        if case .lock(.granted(let grant)) = reported, case .lock(.granted(let known))? = end,
            grant.lock == known.lock, grant.token == known.token, grant.owner == known.owner
        {
            return
        }
        try require(
            reported == end,
            "\(context) with \(reported), but its wait ended with \(end.map { "\($0)" } ?? "nothing")")
    }

    private func check(
        _ outcome: Outcome, at index: LogIndex, _ context: String, _ observations: ClusterObservations
    ) throws(Violation) {
        let expected = observations.store.applied(at: index)?.outcome
        try require(
            outcome == expected,
            """
            \(context) with \(outcome), but the entry at \(index) produced \
            \(expected.map { "\($0)" } ?? "nothing")
            """
        )
    }
}

/// A write whose error response says `"applied": "no"` is never committed.
final class RejectedWritesNeverCommit: Invariant {
    static let name = "refusals"
    static let summary = "A write that was definitively rejected is never committed."
    let eventKinds: SimulationEventKinds = [.client, .returned, .firstCommitted]
    private var rejected: [RequestID: String] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .client(let position, .rejected(_, let request, let reason)):
            guard reason.isDefinite else { return }
            try record(
                request, "\(observations.nodes[position].name) rejected it with \(reason)", observations)
        case .returned(let operation):
            guard case .refused(let reason)? = operation.outcome, operation.action.isWrite,
                operation.requestID != .none
            else { return }
            try record(
                operation.requestID, "operation \(operation.number) was rejected with \(reason)", observations
            )
        case .firstCommitted(_, let from, let upTo):
            guard !rejected.isEmpty else { return }
            var index = from
            while index <= upTo {
                if let request = observations.store.applied(at: index)?.request,
                    let context = rejected[request]
                {
                    throw violation("request \(request) is committed at index \(index), but \(context)")
                }
                index = index.next
            }
        default: break
        }
    }

    private func record(_ request: RequestID, _ context: String, _ observations: ClusterObservations)
        throws(Violation)
    {
        rejected[request] = context
        if let index = observations.requests[request] {
            throw violation("request \(request) was committed at index \(index), and then \(context)")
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
        case .compacted, .coordinated, .rejected: nil
        }
    }
}
