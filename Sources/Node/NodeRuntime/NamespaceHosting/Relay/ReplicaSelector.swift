import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store
import Transport

/// Orders the replicas to which a request may be relayed: healthy ones first, then the leader for a write,
/// then the nearest.
final class ReplicaSelector: EnvironmentAccess {
    enum Preference {
        case leader, nearest
        /// The same replica for as long as it works, which a client that downloads a backup depends on.
        case stable
        /// The nearest too, but the nodes without a replica take turns, so that all replicas get as many.
        case spread
    }

    private struct Route: Hashable { let group: GroupID, node: NodeID }

    /// How long a replica that has failed is tried last.
    private static let avoidance: Instant.TimeAmount = .seconds(5)
    /// How long a changed zone or a deleted group may stay in the caches.
    private static let cacheDuration: Instant.TimeAmount = .seconds(10)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let datagrams: DatagramTransport
    private let peers: PeerClient
    let host: NamespaceHost
    private let ranking: NodeRanking
    private let zone: [Substring]
    private var avoided: [Route: Instant] = [:]
    /// The name of each group's leader, according to the response to the last write.
    private var leaders: [GroupID: String] = [:]
    /// How many leading parts of its zone each node shares with this one.
    private var sharedDomains: [NodeID: Int] = [:]
    private var cacheExpiry: Instant = .zero

    init(
        root: RootReplica, datagrams: DatagramTransport, peers: PeerClient, host: NamespaceHost,
        ranking: NodeRanking
    ) {
        self.datagrams = datagrams
        self.peers = peers
        environment = root.environment
        self.root = root
        self.host = host
        self.ranking = ranking
        zone = root.configuration.zone.split(separator: "/")
    }

    /// Returns the nodes that may serve a namespace, the best first.
    func candidates(of namespace: Namespace, preferring preference: Preference = .nearest) -> [NodeID] {
        if cacheExpiry <= now { expireCaches() }
        let replicas: [ReplicaAssignment] = namespace.replicas
        let localID: NodeID = memberList.localID
        let leader: NodeID? = preference == .leader ? leader(of: namespace) : nil
        let position: UInt64 = preference == .spread ? position(outside: replicas) : localID.rawValue
        let first: Int = Int((position &+ namespace.group.rawValue) % UInt64(max(1, replicas.count)))
        var ranked: [(rank: (Int, Int, Int, Int, Int), node: NodeID)] = []
        for (index, replica) in replicas.enumerated() where !root.isPartitioned(from: replica.node) {
            let isLocal: Bool = replica.node == localID
            guard !isLocal || host.loops[namespace.group]?.status.acceptsClients == true else { continue }
            // A leaving replica may have left already, and its successor may not be a confirmed voter yet.
            let state: Int = !replica.isVoter ? 2 : replica.isLeaving ? 1 : 0
            let isAvoided: Bool = preference != .stable && ranking.avoided.contains(replica.node)
            let rank: (Int, Int, Int, Int, Int) = (
                isWorking(replica.node, in: namespace.group) ? 0 : 1, state,
                isAvoided ? 3 : isLocal ? 0 : replica.id == leader ? 1 : 2,
                -domains(sharedWith: replica.node),
                (index + replicas.count - first) % replicas.count
            )
            ranked.append((rank, replica.node))
        }
        return ranked.sorted { $0.rank < $1.rank }.map(\.node)
    }

    private func position(outside replicas: [ReplicaAssignment]) -> UInt64 {
        let localID: NodeID = memberList.localID
        let earlier: Int = memberList.members.count { $0.id < localID }
        return UInt64(clamping: earlier - replicas.count { $0.node < localID })
    }

    var isLocalNodeSlow: Bool { ranking.outliers.contains(memberList.localID) }

    func avoid(_ node: NodeID, for group: GroupID) {
        avoided[Route(group: group, node: node)] = now + Self.avoidance
    }

    func recordLeader(_ name: String, of group: GroupID) { leaders[group] = name }

    func gossipState(of node: NodeID) -> MemberState {
        node == memberList.localID
            ? .alive : datagrams.membership.state(of: node) ?? .dead
    }

    /// Whether gossip has given up a node during an attempt. A frozen or vanished node does not close its
    /// connections. Where gossip never works, its verdict means nothing.
    func hasVanished(_ node: NodeID, wasAlive: inout Bool, isOverdue: Bool) -> Bool {
        let state: MemberState = gossipState(of: node)
        if state == .alive { wasAlive = true }
        return wasAlive && (state == .dead || state == .suspect && isOverdue)
    }

    /// Gossip also reaches a node through others, so it does not reveal a broken link.
    private func isWorking(_ node: NodeID, in group: GroupID) -> Bool {
        if !avoided.isEmpty, now < avoided[Route(group: group, node: node)] ?? .zero { return false }
        return gossipState(of: node) == .alive && peers.probe(node)
    }

    private func leader(of namespace: Namespace) -> NodeID? {
        guard let name = leaders[namespace.group] else { return host.preferredLeaders[namespace.group] }
        return namespace.replicas.first { $0.nodeName == name }?.id
    }

    private func domains(sharedWith node: NodeID) -> Int {
        guard !zone.isEmpty else { return 0 }
        if let count = sharedDomains[node] { return count }
        let other: [Substring] = root.core.keyspace.placement(of: node).report.zone.split(separator: "/")
        let count: Int = zip(zone, other).prefix { $0 == $1 }.count
        sharedDomains[node] = count
        return count
    }

    private func expireCaches() {
        cacheExpiry = now + Self.cacheDuration
        avoided = avoided.filter { now < $0.value }
        leaders = leaders.filter { host.preferredLeaders[$0.key] != nil }
        sharedDomains = [:]
    }
}
