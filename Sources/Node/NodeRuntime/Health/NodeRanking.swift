import API
import Consensus
import Diagnostics
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Compares the nodes' health over time, and names those to avoid. Relays, leaders, placement, readiness and
/// the doctor all use the result.
final class NodeRanking: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .milliseconds(250)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let health: MemberHealth
    private let host: NamespaceHost
    private let doctor: Doctor
    private var nextUpdate: Instant = .zero
    /// According to gossip.
    private(set) var outages: OutageHistory = OutageHistory()
    /// The nodes that are much slower than their peers.
    private(set) var outliers: Set<NodeID> = []
    /// The nodes that should get no requests while another can serve them.
    private(set) var avoided: Set<NodeID> = []
    private var slowNodes: SlowNodes = SlowNodes()

    init(root: RootReplica, host: NamespaceHost) {
        health = root.replica.health
        environment = root.environment
        self.root = root
        self.host = host
        doctor = root.replica.doctor
    }

    /// Updates need no deadline, because gossip wakes every node that has peers.
    var deadline: Instant { doctor.progress.deadline(at: now) }

    func advance() {
        guard nextUpdate <= now else { return }
        nextUpdate = now + Self.interval
        outages.update(
            down: health.doubtedByGossip,
            unseen: health.unseenByGossip, at: now)
        slowNodes = health.slowNodes
        outliers = slowNodes.outliers(
            groups: [root.core.raft.configuration.voters]
                + host.groups.values.map { $0.voters.map(\.node) },
            memberCount: memberList.members.count)
        avoided = outliers.union(health.stalledNodes)
        // A firewall may block all datagrams.
        if outages.unstable.count < memberList.members.count - 1 { avoided.formUnion(outages.unstable) }
    }

    /// Whether this node should pass its groups to other leaders.
    var isDegraded: Bool { avoided.contains(memberList.localID) }

    /// Whether a node would lead at least as well as this one.
    func canTakeOver(_ node: NodeID) -> Bool {
        !avoided.contains(node) && !(isDegraded && slowNodes.all.contains(node))
    }

    /// A slow disk does not count, because the node still serves all requests.
    var readinessCheck: NodeStatus.Check {
        let isStalled: Bool = account.ledger.isDiskStalled
        let isStarved: Bool = outliers.contains(memberList.localID) && doctor.progress.starvation != nil
        return NodeStatus.Check(
            name: "progress", probes: [.readyz], isPassing: !isStalled && !isStarved,
            reason: isStalled ? "the disk is not responding" : "this node lacks CPU time, unlike its peers")
    }

    /// Only the leader reports, because to a flapping node all others seem to flap.
    var checks: [any DiagnosticCheck] {
        root.core.isLeader
            ? outages.flapping.map { FlappingStats(node: name(of: $0.key), outages: $0.value) } : []
    }
}
