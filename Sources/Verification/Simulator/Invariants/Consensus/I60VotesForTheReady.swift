import Consensus
import NodeCore
import Primitives
import Replication

/// Thesis 4.2.1: a server that joins an otherwise whole cluster without a log would leave it without a
/// majority that can commit, so it "joins the cluster as a non-voting member" until it has caught up. Bug M6.
final class VotesForTheReady: Invariant {
    static let name = "I60"
    static let promise = "Nobody is given a vote before it holds nearly all that is committed."
    let facts: FactKinds = [.logged]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .logged(let place, let change) = fact else { return }
        let node = chronicle.nodes[place]
        guard node.now.role == .leader, let limits = chronicle.source?.machine(of: place)?.settings else {
            return
        }
        for next in change.configurations.map(\.configuration) where next.isJoint {
            for voter in next.voters where !next.outgoing.contains(voter) {
                let held = chronicle.node(voter)?.holding ?? .zero
                try demand(
                    held > .zero && held + limits.replicaLimits.joiningLag >= node.before.commit,
                    "\(node.name) gives \(voter) a vote, which holds the log up to \(held) of "
                        + "\(node.before.commit)")
            }
        }
    }
}

extension NodeGhost {
    /// Up to where it held the log or a checkpoint, whatever became of its disk since.
    fileprivate var holding: LogIndex {
        max(disk.log.lastIndex, disk.checkpointed, lost?.log.lastIndex ?? .zero)
    }
}
