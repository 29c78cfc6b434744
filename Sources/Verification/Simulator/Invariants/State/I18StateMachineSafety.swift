import Consensus
import Primitives

/// Thesis, figure 3.2, "State Machine Safety": "if a server has applied a log entry at a given index to its
/// state machine, no other server will ever apply a different log entry for the same index". Checked when a
/// commit index advances, before anything is applied.
final class StateMachineSafety: Invariant {
    static let name = "I18"
    static let summary = "All nodes commit the same entries in the same order."
    let eventKinds: SimulationEventKinds = [.committed, .started]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .committed(let index), .started(let index):
            let node = observations.nodes[index]
            let commit = node.now.commit
            guard commit > node.memory.base.index || node.memory.base.index == commit else { return }
            let own = node.memory.mark(at: commit)
            let ledger = observations.committedLog.mark(at: commit)
            try require(
                own == ledger,
                "\(node.name) committed a log up to \(commit)@\(own?.term.description ?? "none") that "
                    + "differs from the committed log up to "
                    + "\(commit)@\(ledger?.term.description ?? "none")")
        default: break
        }
    }
}
