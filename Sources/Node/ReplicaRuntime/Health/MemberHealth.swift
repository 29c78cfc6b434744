import Consensus
import Messaging
import NodeServices
import NodeSettings
package import Primitives
package import Replication

/// Owns all that a replica knows about the health of its group's members: from gossip, from its links, and
/// from their reports. The rules are in `MemberRecord` and `SlowNodes`.
package final class MemberHealth: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let node: any ProcessView
    private var copies = ReplicaLagMonitor()
    private var behind: ReportedNodes = ReportedNodes(parameter: "behind")
    private var stalled: ReportedNodes = ReportedNodes(parameter: "stalled")
    private var slow: ReportedNodes = ReportedNodes(parameter: "slow")
    private var degraded: ReportedNodes = ReportedNodes(parameter: "degraded")
    /// Set only in the root replica.
    package var ownHealth: NodeHealth = .healthy

    init(core: ReplicaCore, node: any ProcessView) {
        environment = core.environment
        self.core = core
        self.node = node
    }

    // MARK: Reachability

    private var records: [MemberRecord] {
        var gossip: [NodeID: MemberRecord.Gossip] = [:]
        for member in node.gossip.membership.view(at: now).members {
            gossip[member.id] =
                switch member.state {
                case .alive: member.incarnation.process == 0 ? .unseen : .alive
                case .suspect: .suspect
                case .dead, .left: .gone
                }
        }
        return core.node.links.map { link in
            MemberRecord(
                id: link.id, gossip: gossip[memberList.member(link.id)?.node ?? link.id] ?? .gone,
                isLinkFailing: link.isFailing, lastContact: link.lastContact)
        }
    }

    /// The members that do not respond to this replica, over TCP or by gossip.
    package var unreachable: Set<NodeID> {
        let observer: MemberObserver = MemberObserver(
            isFollower: core.raft.role == .follower, leader: core.raft.leader,
            lastCurrent: core.currentAsOf ?? environment.startedAt,
            electionTimeout: configuration.electionTimeout)
        return Set(records.filter { $0.isUnreachable(from: observer, at: now) }.map(\.id))
    }

    /// The members that make no progress: they are unreachable, or their disks hang.
    package var failed: Set<NodeID> { unreachable.union(stalledNodes) }

    /// The members that gossip suspects, to which the last request failed, or whose disks have stalled.
    package var doubtful: [NodeID] { stalledNodes.union(records.filter(\.isDoubtful).map(\.id)).sorted() }

    /// The members on which a quorum can count, including this one.
    var present: Set<NodeID> { Set(records.filter { !$0.isMissing }.map(\.id) + [localID]) }

    /// The nodes that gossip has not declared dead, including this one. Only for the root replica.
    package var liveNodes: Set<NodeID> { Set(node.gossip.membership.liveMembers + [localID]) }
    package var doubtedByGossip: Set<NodeID> { node.gossip.membership.doubtedMembers }
    package var unseenByGossip: Set<NodeID> { node.gossip.membership.unseenMembers }

    // MARK: Progress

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
