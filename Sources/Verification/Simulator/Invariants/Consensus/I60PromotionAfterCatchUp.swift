import Consensus
import Primitives
import Replication

/// Thesis 4.2.1: adding a voter with an empty log could leave the cluster unable to commit, so a server
/// "joins the cluster as a non-voting member" until it has caught up.
final class PromotionAfterCatchUp: Invariant {
    static let name = "I60"
    static let summary = "A node is promoted to voter only when it has nearly all committed entries."
    let eventKinds: SimulationEventKinds = [.logged]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .logged(let index, let change) = event else { return }
        let node = observations.nodes[index]
        guard node.now.role == .leader, let limits = observations.source?.machine(of: index)?.settings else {
            return
        }
        for next in change.configurations.map(\.configuration) where next.isJoint {
            for voter in next.voters where !next.outgoing.contains(voter) {
                let held = observations.node(voter)?.highestHeldIndex ?? .zero
                try require(
                    held > .zero && held + limits.replicaLimits.joiningLag >= node.before.commit,
                    "\(node.name) promoted node \(voter) to voter, but that node's log reaches only "
                        + "index \(held) and the commit index is \(node.before.commit)")
            }
        }
    }
}

extension NodeGhost {
    /// The highest index that the node held in its log or a checkpoint, even if it has since lost its disk.
    fileprivate var highestHeldIndex: LogIndex {
        max(disk.log.lastIndex, disk.checkpointed, lost?.log.lastIndex ?? .zero)
    }
}
