import Consensus
import Primitives
import Store

/// At every index, each replica's store equals a reference store that applies the committed entries
/// independently. The counters (revision, counts, bytes and time) are compared at every index, and the full
/// digest at some.
final class EqualStates: Invariant {
    static let name = "I19"
    static let summary = "At the same index all replicas hold the same state, bit for bit."
    let eventKinds: SimulationEventKinds = [.applied, .started, .ended]
    /// The number of records read to compute digests so far (`spent`) and the limit on that number
    /// (`allowed`). The limit makes digests of large stores less frequent.
    private var spent = 0
    private var allowed = 100_000

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .applied(let index):
            let node = observations.nodes[index]
            allowed += 4
            try compareNumbers(node, observations)
            guard node.now.applied.rawValue % 16 == 0, spent < allowed else { return }
            try compareDigests(node, observations)
        case .started(let index):
            try compareNumbers(observations.nodes[index], observations)
        case .ended:
            for node in observations.nodes where node.isAlive { try compareDigests(node, observations) }
        default: break
        }
    }

    private func compareNumbers(_ node: NodeGhost, _ observations: ClusterObservations) throws(Violation) {
        let expected = observations.store.state(at: node.now.applied)
        if expected == node.now.state { return }
        throw violation(
            "at applied index \(node.now.applied), \(node.name) has store state \(node.now.state); "
                + "expected \(expected.map { "\($0)" } ?? "nothing yet")")
    }

    private func compareDigests(_ node: NodeGhost, _ observations: ClusterObservations) throws(Violation) {
        guard !node.hasDiverged, let keyspace = observations.source?.keyspace(of: node.index) else { return }
        spent += node.now.state.count + 2 * node.now.state.historyCount
        guard let expected = observations.digest(at: node.now.applied) else { return }
        let digest = keyspace.digest
        try require(
            digest == expected,
            "at applied index \(node.now.applied), the records of \(node.name) differ from the "
                + "reference store: digest \(hexadecimal(digest, digits: 16)), expected "
                + "\(hexadecimal(expected, digits: 16))")
    }
}
