import Consensus
import Primitives

/// Thesis, figure 3.1: "If commitIndex > lastApplied: increment lastApplied, apply log[lastApplied] to state
/// machine". I19 checks that the state matches the applied index, and I26 that it still does after a crash.
final class AppliedIsCommitted: Invariant {
    static let name = "I20"
    static let summary = "Nothing is applied before it is committed."
    let eventKinds: SimulationEventKinds = [.turnEnded, .started]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .turnEnded(let index), .started(let index):
            let node = observations.nodes[index]
            try require(
                node.now.applied <= node.now.commit && node.now.checkpoint <= node.now.applied,
                "\(node.name) violates checkpoint <= applied <= commit: applied index "
                    + "\(node.now.applied), commit index \(node.now.commit), checkpoint index "
                    + "\(node.now.checkpoint)")
        default: break
        }
    }
}
