import Consensus
import Primitives

/// Raft thesis, figure 3.1: `currentTerm`, `commitIndex` and `lastApplied` each increase monotonically. A
/// crash may lose only state that was not durable.
final class MonotonicTerms: Invariant {
    static let name = "I2"
    static let summary =
        "A node's term, commit index, applied index and revision never decrease, and their durable "
        + "values survive a restart."
    let eventKinds: SimulationEventKinds = [.turnEnded, .started]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .turnEnded(let index):
            let node = observations.nodes[index]
            let (old, new) = (node.before, node.now)
            let grows =
                new.term >= old.term && new.commit >= old.commit && new.applied >= old.applied
                && new.snapshot >= old.snapshot && new.first >= old.first
                && new.checkpoint >= old.checkpoint
                && new.state.revision >= old.state.revision
                && new.state.compactRevision >= old.state.compactRevision
            if !grows { throw violation("\(node.name) regressed from \(old) to \(new)") }
        case .started(let index):
            let node = observations.nodes[index]
            guard !node.hasSilentDiskFault else { return }
            try require(
                node.now.term >= node.disk.term && node.now.commit >= node.disk.commit,
                "\(node.name) restarted in term \(node.now.term) with commit index \(node.now.commit), "
                    + "but term \(node.disk.term) and commit index \(node.disk.commit) were durable")
            let checkpoint = node.disk.checkpoints.last?.index ?? .zero
            try require(
                node.now.applied >= checkpoint,
                "\(node.name) restarted with applied index \(node.now.applied), but it had a durable "
                    + "checkpoint at index \(checkpoint)")
        default: break
        }
    }
}
