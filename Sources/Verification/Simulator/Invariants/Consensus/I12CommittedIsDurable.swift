import Consensus
import Primitives

/// Thesis 3.5: an entry is committed "once the leader that created the entry has replicated it on a majority
/// of the servers", on stable storage (figure 3.1: log[] is "updated on stable storage before responding").
final class CommittedIsDurable: Invariant {
    static let name = "I12"
    static let summary = "An entry is durable on a quorum when it is committed."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(let index, _, let upTo) = event,
            let members = observations.source?.configuration(of: index)
        else { return }
        let isHeld = members.quorum.isReached { voter in
            guard let node = observations.node(voter) else { return false }
            return node.holds(upTo, of: observations.committedLog)
        }
        if isHeld { return }
        let held = observations.nodes.map { "\($0.name) \($0.disk.log.last)" }
        throw violation(
            "\(observations.nodes[index].name) committed up to entry "
                + "\(upTo)@\(observations.committedLog.last.term), which is not durable on a quorum: "
                + "\(held.joined(separator: ", "))")
    }
}

extension DiskGhost {
    /// Returns whether the durable log or a checkpoint matches `other` up to `index`.
    func holds(_ index: LogIndex, of other: LogGhost) -> Bool {
        index <= log.base.index || index <= checkpointed || log.chain(at: index) == other.chain(at: index)
    }

    /// The last index covered by the newest checkpoint.
    var checkpointed: LogIndex { checkpoints.last?.index ?? .zero }
}
