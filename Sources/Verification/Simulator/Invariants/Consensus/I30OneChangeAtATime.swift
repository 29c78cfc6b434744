import Consensus
import Primitives

/// Thesis 4.1: a membership change starts only after the previous one is committed. Following the correction
/// to single-server changes (Ongaro, raft-dev 2015), the leader must also have committed an entry of its own
/// term.
final class OneChangeAtATime: Invariant {
    static let name = "I30"
    static let summary =
        "A log has at most one uncommitted membership change, and a leader appends no membership "
        + "change before it has committed an entry of its own term."
    let eventKinds: SimulationEventKinds = [.logged]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .logged(let index, let change) = event, !change.configurations.isEmpty else { return }
        let node = observations.nodes[index]
        // Count only membership changes that no node has committed. A follower may receive several already
        // committed changes in one message.
        let open = node.configurations.filter {
            $0.index > max(node.now.commit, observations.committedLog.lastIndex)
        }
        try require(
            open.count <= 1,
            """
            \(node.name) has more than one uncommitted membership change, at indices \
            \(open.map { "\($0.index)" })
            """
        )
        // Check only changes from the node's own term. A new leader may have received older changes from its
        // predecessor in the same step.
        guard node.now.role == .leader,
            change.configurations.contains(where: { node.memory.term(at: $0.index) == node.now.term })
        else { return }
        try require(
            observations.committedLog.last.term == node.now.term,
            """
            \(node.name) appended a membership change before committing any entry of its term \
            \(node.now.term)
            """
        )
    }
}
