import Primitives

/// A node that is down or has detected disk damage does not vote or respond until it is repaired and
/// restarted.
final class StoppedNodesAreSilent: Invariant {
    static let name = "I8"
    static let summary = "A node whose disk is known to be damaged sends nothing until it restarts."
    let eventKinds: SimulationEventKinds = [.turnEnded, .sentVote, .sentLog, .sentRead]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .turnEnded(let index), .sent(let index, _):
            let node = observations.nodes[index]
            try require(
                node.isAlive && !node.isPaused,
                "\(node.name) acted although it \(node.isPaused ? "is paused" : "is down")")
        default: break
        }
    }
}
