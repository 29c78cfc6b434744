import Consensus
import Primitives
import Replication

/// Thesis, figure 5.3: a snapshot replaces only the entries that it covers, so a node that has already
/// applied more keeps its state. Invariant I26 checks that a crash during installation leaves either the old
/// or the new state.
final class InstallsOnlyAdvance: Invariant {
    static let name = "I27"
    static let summary =
        "Installing a snapshot never moves a node backwards, and brings it at least to the snapshot's index."
    let eventKinds: SimulationEventKinds = [.event, .turnEnded]
    private var installing: (node: Int, index: LogIndex)?

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .event(let position, .checkpoint(.snapshotLoaded(_, let reference))):
            installing = (position, max(reference.position.index, installing?.index ?? .zero))
        case .turnEnded(let position):
            guard let (node, index) = installing, node == position else { return }
            installing = nil
            let (old, new) = (observations.nodes[position].before, observations.nodes[position].now)
            try require(
                new.applied >= max(index, old.applied) && new.commit >= max(index, old.commit)
                    && new.term >= old.term && new.checkpoint >= index,
                """
                \(observations.nodes[position].name) moved backwards or stayed behind the snapshot when \
                installing one at index \(index): its state went from \(old) to \(new)
                """
            )
        default: break
        }
    }
}
