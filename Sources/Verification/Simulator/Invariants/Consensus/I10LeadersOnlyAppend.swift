import Consensus
import Primitives

/// Thesis, figure 3.2, "Leader Append-Only": "a leader never overwrites or deletes entries in its log; it
/// only appends new entries".
final class LeadersOnlyAppend: Invariant {
    static let name = "I10"
    static let summary = "A leader never removes or replaces an entry of its log."
    let eventKinds: SimulationEventKinds = [.logged]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .logged(let index, let change) = event else { return }
        let node = observations.nodes[index]
        guard node.now.role == .leader else { return }
        if let truncated = change.truncated {
            throw violation("leader \(node.name) truncated its log from \(truncated.from)")
        }
        if let position = change.resetTo {
            throw violation("leader \(node.name) reset its log to \(position)")
        }
    }
}
