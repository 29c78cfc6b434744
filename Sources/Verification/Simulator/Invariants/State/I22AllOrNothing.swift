import Consensus
import Primitives
import Store

/// A command is validated in full before it changes anything, and all its changes share one revision.
final class AllOrNothing: Invariant {
    static let name = "I22"
    static let summary = "A rejected command changes nothing; all changes of one command carry its revision."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        var index = from
        while index <= upTo {
            if let applied = observations.store.applied(at: index), let outcome = applied.outcome,
                let before = observations.store.state(at: index.previous)
            {
                try check(outcome, before, applied.state, index)
            }
            index = index.next
        }
        try checkLast(upTo, observations)
    }

    func check(
        _ outcome: Outcome, _ before: Fingerprint, _ after: Fingerprint, _ index: LogIndex
    ) throws(Violation) {
        let grows = after.count - before.count
        let isFitting =
            switch outcome {
            case .rejected: grows == 0 && after.logicalBytes == before.logicalBytes
            case .compacted: grows == 0 && after.logicalBytes == before.logicalBytes
            case .put(let put): grows == (put.created ? 1 : 0)
            case .incremented(_, _, let version): grows == (version == 1 ? 1 : 0)
            case .deleted(let count, _, _): grows == -count
            case .batch(let results, _): grows >= 0 && grows <= results.count
            case .transaction(let outcome, _): grows == Self.growth(by: outcome.results)
            // A coordination command may reduce the number of keys, because ending a lease deletes the
            // lease's keys.
            case .coordinated: grows <= 0
            case .replayed: grows == 0
            }
        try require(
            isFitting,
            """
            entry \(index) changes the store from \(before) to \(after), which does not match its outcome \
            \(outcome)
            """
        )
    }

    /// Returns the net change in the number of keys from these transaction results.
    private static func growth(by results: [TransactionOutcome.Result]) -> Int {
        results.reduce(0) { sum, result in
            switch result {
            case .wrote(.put(let put)): sum + (put.created ? 1 : 0)
            case .wrote(.incremented(_, _, let version)): sum + (version == 1 ? 1 : 0)
            case .wrote(.deleted(let count, _, _)): sum - count
            case .wrote, .item, .items: sum
            case .transaction(let nested): sum + growth(by: nested.results)
            }
        }
    }

    /// Checks the key revisions that the last entry wrote. Only the last entry is checked, because later
    /// entries could overwrite its keys.
    private func checkLast(_ index: LogIndex, _ observations: ClusterObservations) throws(Violation) {
        guard case .batch(let results, let revision)? = observations.store.applied(at: index)?.outcome,
            let entry = observations.committed(index), let command = try? Command(decoding: entry.payload),
            case .batch(let puts, _) = command.operation
        else { return }
        for (put, result) in zip(puts, results) where result == .put(revision) {
            let written = try? observations.store.keyspace.get(put.key).get()?.modRevision
            try require(
                written == revision,
                "entry \(index) writes \(puts.count) keys at revision \(revision), but one of them has "
                    + "revision \(written?.description ?? "none")")
        }
    }
}
