import Consensus
import Primitives
import Store

/// Every read, including a stale one, returns exactly the state at the revision that it reports.
final class ReadsMatchRevision: Invariant {
    static let name = "I35"
    static let summary =
        "Every read, including a stale one, returns exactly the state at the revision that it reports."
    let eventKinds: SimulationEventKinds = [.returned]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .returned(let operation) = event, let outcome = operation.outcome else { return }
        switch (operation.action, outcome) {
        case (.get(let key, _), .item(let item, let revision)):
            guard let state = try state(at: revision, operation, observations) else { return }
            guard case .success(let expected) = state.get(key, at: revision) else { return }
            try require(
                item == expected,
                "operation \(operation.number) found \(Self.text(item)) at revision \(revision); "
                    + "expected \(Self.text(expected))")
        case (.range(let range, let limit, _), .items(let items, let more, let revision)):
            guard let state = try state(at: revision, operation, observations) else { return }
            guard case .success(let page) = state.range(range, at: revision, limit: limit) else { return }
            try require(
                items == page.items && more == page.more,
                "operation \(operation.number) found \(items.count) items\(more ? ", and more," : "") "
                    + "at revision \(revision); expected "
                    + "\(page.rows.count)\(page.more ? ", and more" : "")")
        case (.evaluate(let transaction), .evaluated(let outcome, let revision)):
            // A transaction cannot be evaluated at a past revision, so skip the check unless the reference
            // keyspace is exactly at the reported one.
            guard let state = try state(at: revision, operation, observations), state.revision == revision
            else { return }
            try require(
                outcome == state.evaluate(transaction),
                "operation \(operation.number) returned \(outcome) at revision \(revision); expected "
                    + "\(state.evaluate(transaction))")
        default: break
        }
    }

    /// Returns a keyspace that has not compacted `revision`, or nil if none is available.
    private func state(
        at revision: Revision, _ operation: OperationRecord, _ observations: ClusterObservations
    ) throws(Violation) -> Keyspace? {
        let newest = observations.store.keyspace
        if revision <= newest.revision, revision >= newest.compactRevision { return newest }
        guard let index = observations.store.index(of: revision) else {
            throw violation(
                "operation \(operation.number) was read at revision \(revision), which does not exist")
        }
        return observations.keyspace(at: index)
    }

    private static func text(_ item: Item?) -> String {
        item.map { "revision \($0.modRevision), version \($0.version), \($0.value.count) bytes" } ?? "nothing"
    }
}
