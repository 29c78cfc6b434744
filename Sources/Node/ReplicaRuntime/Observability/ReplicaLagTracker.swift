import Consensus
import NodeServices
import NodeSettings
package import Primitives
package import Replication

/// Tracks which members are behind, slow or have a stalled disk, as the leader sees or peers report it.
package final class ReplicaLagTracker: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private var copies = ReplicaLagMonitor()
    private var behind: ReportedNodes = ReportedNodes(parameter: "behind")
    private var stalled: ReportedNodes = ReportedNodes(parameter: "stalled")
    private var slow: ReportedNodes = ReportedNodes(parameter: "slow")
    private var degraded: ReportedNodes = ReportedNodes(parameter: "degraded")
    /// Set only in the root replica.
    package var ownHealth: NodeHealth = .healthy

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

    func recordStatus(_ query: [UInt8], from peer: NodeID) {
        behind.record(query, from: peer, at: now)
        stalled.record(query, from: peer, at: now)
        slow.record(query, from: peer, at: now)
        degraded.record(query, from: peer, at: now)
    }

    /// Returns this node's part of the status in its peer requests. It relays only what a node has reported
    /// about itself, and only as the leader, because reports would otherwise circulate forever.
    func status() -> [String] {
        let lagging: Set<NodeID> = refresh().lagging.union(core.eligibility.bootstrap == nil ? [] : [localID])
        func query(_ reports: ReportedNodes, isOwn: Bool) -> String? {
            var nodes: Set<NodeID> = core.isLeader ? reports.selfReported(at: now) : []
            if isOwn { nodes.insert(localID) }
            return reports.query(for: nodes)
        }
        return [
            behind.query(for: lagging), query(stalled, isOwn: isStalled),
            query(slow, isOwn: ownHealth == .slow), query(degraded, isOwn: ownHealth == .degraded),
        ].compactMap { $0 }
    }

    var reportedByPeers: Set<NodeID> { behind.all(at: now) }

    /// The members whose disks do not respond. Only the root replica knows them.
    package var stalledNodes: Set<NodeID> { stalled.all(at: now).union(isStalled ? [localID] : []) }

    package var slowNodes: SlowNodes {
        SlowNodes(
            slow: slow.all(at: now).union(ownHealth == .slow ? [localID] : []),
            degraded: degraded.all(at: now).union(ownHealth == .degraded ? [localID] : []))
    }

    private var localID: NodeID { memberList.localID }
    private var isStalled: Bool { configuration.namespace == nil && account.ledger.isDiskStalled }

    /// The nodes that are lagging or have no vote, as far as this node knows.
    var laggingNodes: Set<NodeID> {
        let lagging = copies.lagging.union(reportedByPeers)
        return core.eligibility.bootstrap == nil ? lagging : lagging.union([memberList.localID])
    }
}
