import Consensus
import NodeCore
import NodeSettings
import Primitives

/// Tracks which members are behind, from the leader's own view and from what peers report.
package final class ReplicaLagTracker: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private var copies = ReplicaLagMonitor()

    init(environment: NodeEnvironment, core: ReplicaCore) {
        self.environment = environment
        self.core = core
    }

    /// Updates and returns the followers' replication lag. The result lists no followers unless this node is
    /// the leader.
    package func refresh() -> ReplicaLagMonitor {
        copies.update(at: core.raft.peers, commit: core.raft.commit, now: now)
        return copies
    }

    func recordStatus(_ query: [UInt8], from peer: NodeID) { copies.recordReport(query, from: peer, at: now) }

    var reportedByPeers: Set<NodeID> { copies.reportedLagging(at: now) }

    /// The nodes that are lagging or have no vote, as far as this node knows.
    var laggingNodes: Set<NodeID> {
        let lagging = copies.lagging.union(reportedByPeers)
        return core.eligibility.bootstrap == nil ? lagging : lagging.union([memberList.localID])
    }
}
