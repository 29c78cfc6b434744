import Consensus
import Primitives

/// Thesis 3.6.2 and figure 3.7: "Raft never commits log entries from previous terms by counting replicas.
/// Only log entries from the leader's current term are committed by counting replicas". Only leaders count
/// replicas.
final class CommittedInOwnTerm: Invariant {
    static let name = "I11"
    static let summary =
        "Entries are first committed by a leader, and only up to an entry of its own term."
    let eventKinds: SimulationEventKinds = [.committed, .firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .committed(let index):
            let node = observations.nodes[index]
            guard node.now.role == .leader else { return }
            let term = node.memory.term(at: node.now.commit)
            try require(
                term == node.now.term,
                "\(node.name), the leader of term \(node.now.term), advanced its commit index to "
                    + "\(node.now.commit), but that entry is from term \(term?.description ?? "unknown")")
        case .firstCommitted(let index, let from, let upTo):
            let node = observations.nodes[index]
            // A leader steps down when it commits its own removal, so also accept a node that was the leader
            // before this step.
            let hasLed = node.before.role == .leader && node.before.term == node.now.term
            try require(
                node.now.role == .leader || hasLed,
                "\(node.name) is a \(node.now.role) and marked \(from)...\(upTo) as committed before "
                    + "any leader did")
        default: break
        }
    }
}
