import Consensus
import Primitives

/// Thesis, figure 3.1: entries are only removed "if an existing entry conflicts with a new one (same index
/// but different terms)", which never happens to a committed entry.
final class CommittedNeverTruncated: Invariant {
    static let name = "I14"
    static let summary =
        "An entry is never removed from a log if it is committed or matches the leader's entry at that index."
    let eventKinds: SimulationEventKinds = [.logged]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .logged(let index, let change) = event else { return }
        let node = observations.nodes[index]
        if let position = change.resetTo {
            try require(
                position.index >= node.before.commit,
                "\(node.name) reset its log to \(position), below its commit index \(node.before.commit)"
            )
        }
        guard let (from, last) = change.truncated, let removed = change.truncatedMark else { return }
        try require(
            from > node.before.commit,
            """
            \(node.name) truncated log entries \(from)...\(last), although its commit index was \
            \(node.before.commit)
            """
        )
        try require(
            observations.committedLog.chain(at: from) != removed.chain,
            """
            \(node.name) truncated log entries \(from)...\(last), although entry \(from)@\(removed.term) is \
            committed
            """
        )
        try require(
            node.memory.mark(at: from) != removed,
            """
            \(node.name) truncated log entries \(from)...\(last) needlessly: it appended the same entry \
            again at index \(from)
            """
        )
    }
}
