import Consensus
import NodeCore
import Primitives

/// Thesis, figure 5.3: a snapshot replaces only the entries that it covers. A node that has since applied
/// more keeps its state. I26 checks at the next start that a crash during installation leaves either the old
/// or the new state.
final class InstallsOnlyAdvance: Invariant {
    static let name = "I27"
    static let promise =
        "Installing a snapshot never moves a node backwards, and brings it at least to the snapshot's index."
    let facts: FactKinds = [.event, .turned]
    private var installing: (node: Int, index: LogIndex)?

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .event(let place, .checkpoint(.snapshotLoaded(_, let reference))):
            installing = (place, max(reference.position.index, installing?.index ?? .zero))
        case .turned(let place):
            guard let (node, index) = installing, node == place else { return }
            installing = nil
            let (old, new) = (chronicle.nodes[place].before, chronicle.nodes[place].now)
            try demand(
                new.applied >= max(index, old.applied) && new.commit >= max(index, old.commit)
                    && new.term >= old.term && new.checkpoint >= index,
                "\(chronicle.nodes[place].name) installs a snapshot of \(index): from \(old) to \(new)"
            )
        default: break
        }
    }
}
