import Consensus
import Primitives

/// Raft assumes that nodes remember their votes and acknowledged entries, so a node that may have lost state
/// must abstain from voting until it has caught up. The simulation engine, which knows each disk's contents,
/// itself ensures that no node regains its vote too early.
final class AbstainAfterStateLoss: Invariant {
    static let name = "I59"
    static let summary =
        """
        A node that restarts after losing durable state abstains from voting and acknowledges only committed \
        entries.
        """
    let eventKinds: SimulationEventKinds = [.started, .sentLog]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .started(let position):
            let node = observations.nodes[position]
            guard node.hasSilentDiskFault, !node.disk.isRecovered(in: node.now, node.memory) else { return }
            try require(
                node.now.abstains,
                "\(node.name) lost durable state but does not abstain from voting: it restarted with a "
                    + "log ending at \(node.memory.last), and its durable log ended at "
                    + "\(node.disk.log.last)")
        case .sent(let position, let message):
            let node = observations.nodes[position]
            // Skip a removed node: it abstains without having lost state, and its earlier acknowledgements
            // may still be in flight.
            guard node.now.abstains, !node.isRemoved, case .appendResponse(let response) = message.body,
                case .matched(let index) = response.outcome
            else { return }
            try require(
                index <= node.now.commit,
                """
                \(node.name) may have lost state but acknowledges index \(index), above its commit index \
                \(node.now.commit)
                """
            )
        default: break
        }
    }
}
