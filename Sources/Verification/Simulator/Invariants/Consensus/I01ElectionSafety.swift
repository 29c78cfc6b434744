import Consensus
import Primitives

/// Raft thesis, figure 3.2, "Election Safety": "at most one leader can be elected in a given term".
final class ElectionSafety: Invariant {
    static let name = "I1"
    static let summary = "At most one leader is elected in a term."
    let eventKinds: SimulationEventKinds = [.elected]
    private var leaders: [Term: Int] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .elected(let index) = event else { return }
        let node = observations.nodes[index]
        let first = leaders[node.now.term] ?? index
        leaders[node.now.term] = first
        try require(
            first == index,
            "n\(first + 1) and \(node.name) are both elected in term \(node.now.term)")
    }
}
