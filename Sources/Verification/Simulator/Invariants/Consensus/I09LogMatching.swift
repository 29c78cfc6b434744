import Consensus
import Primitives

/// Thesis, figure 3.2, "Log Matching": "if two logs contain an entry with the same index and term, then the
/// logs are identical in all entries up through the given index". Checked by induction: an entry appended to
/// any log must have the same content and predecessor as every other entry at that position.
final class LogMatching: Invariant {
    static let name = "I9"
    static let summary =
        "Two logs that hold an entry with the same index and term are identical up to that entry. Logs "
        + "hold only entries that a leader created."
    let eventKinds: SimulationEventKinds = [.logged, .started]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .logged(let index, let change):
            guard let conflict = change.conflict else { return }
            throw violation("in the log of \(observations.nodes[index].name): \(conflict)")
        case .started(let index):
            let node = observations.nodes[index]
            try require(
                !node.hasUnknownEntries,
                "\(node.name) recovered log entries that were never written, up to \(node.now.last)")
        default: break
        }
    }
}
