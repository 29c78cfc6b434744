import Consensus
import Primitives
import Store

/// Revisions are consecutive. This is checked only on the reference store, because I19 checks that every node
/// matches that store.
final class RevisionsAreConsecutive: Invariant {
    static let name = "I21"
    static let summary =
        "Each command that changes the store creates the next revision, and no other entry does."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        var index = from
        while index <= upTo {
            if let applied = observations.store.applied(at: index),
                let before = observations.store.state(at: index.previous)
            {
                try check(applied, after: before, index)
            }
            index = index.next
        }
    }

    func check(
        _ applied: StoreGhost.Applied, after before: Fingerprint, _ index: LogIndex
    ) throws(Violation) {
        let expected =
            switch applied.outcome {
            // A coordination command may or may not create a revision (ending a lease deletes its keys), so
            // accept the store's revision.
            case .coordinated?: applied.state.revision
            case .replayed?, nil: before.revision
            case let outcome?: outcome.revision ?? before.revision
            }
        try require(
            applied.state.revision == expected
                && (expected == before.revision || expected == before.revision.next),
            "entry \(index) wrongly takes the revision from \(before.revision) to "
                + "\(applied.state.revision); its outcome is "
                + "\(applied.outcome.map { "\($0)" } ?? "no command")")
        try require(
            applied.state.compactRevision >= before.compactRevision
                && applied.state.compactRevision <= applied.state.revision
                && (applied.state.lastTime >= before.lastTime || applied.coordination?.rewindsTime == true),
            """
            entry \(index) leaves the compaction revision or the recorded time invalid: the store went from \
            \(before) to \(applied.state)
            """
        )
    }
}
