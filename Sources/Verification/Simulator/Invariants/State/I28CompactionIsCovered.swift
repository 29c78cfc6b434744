import Consensus
import DiskSimulator
import Primitives
import Replication

/// Thesis, chapter 5: a server may discard log entries only after a snapshot that covers them is durable.
final class CompactionIsCovered: Invariant {
    static let name = "I28"
    static let summary = "The log is compacted only below a checkpoint that is durable and applied."
    let eventKinds: SimulationEventKinds = [.effect, .turnEnded]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .effect(let index, .log(.compact(let below, _))):
            let node = observations.nodes[index]
            let durable = node.disk.checkpoints.last?.index ?? .zero
            if let kept = Self.fallbackCheckpoint(of: node, observations) {
                try require(
                    below <= kept.next,
                    "\(node.name) compacts its log below index \(below), but its second-newest "
                        + "checkpoint, kept as a fallback, covers only up to index \(kept)")
            }
            try require(
                below <= durable.next,
                """
                \(node.name) compacts its log below \(below), but its newest durable checkpoint is at \
                \(durable)
                """
            )
        case .turnEnded(let index):
            let node = observations.nodes[index]
            guard node.now.first != node.before.first || node.now.snapshot != node.before.snapshot else {
                return
            }
            let durable = node.disk.checkpoints.last?.index ?? .zero
            try require(
                node.now.first <= durable.next && node.now.snapshot <= durable
                    && node.now.snapshot <= node.now.applied,
                "\(node.name) discarded log entries too early: first log index \(node.now.first), "
                    + "snapshot index \(node.now.snapshot), applied index \(node.now.applied), newest "
                    + "durable checkpoint at index \(durable)")
        default: break
        }
    }

    /// Returns the index of the second-newest checkpoint that would survive a power failure, or zero if there
    /// is none.
    private static func fallbackCheckpoint(of node: NodeGhost, _ observations: ClusterObservations)
        -> LogIndex?
    {
        guard let machine = observations.source?.machine(of: node.index) else { return nil }
        let left = machine.disk.fork().paths(ending: ".checkpoint").dropLast()
        guard let name = left.last?.split(separator: "/").last else { return .zero }
        return UInt64(name.prefix(16), radix: 16).map { LogIndex($0) }
    }
}
