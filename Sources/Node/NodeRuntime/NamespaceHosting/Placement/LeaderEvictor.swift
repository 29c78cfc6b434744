import Consensus
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Transfers the leadership of the groups that this node should not lead, because it is degraded or outside
/// their leader zone.
final class LeaderEvictor: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .milliseconds(500)
    private static let maxTransfersPerRound: Int = 16
    /// A failed transfer blocks writes for an election timeout, so the delay doubles with each attempt.
    private static let retryDelay: Instant.TimeAmount = .seconds(2)
    private static let maxDoublings: Int = 5
    private static let attemptRetention: Instant.TimeAmount = .seconds(30)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let ranking: NodeRanking
    private var attempts: [GroupID: (count: Int, retryAt: Instant)] = [:]
    private var wasDegraded: Bool = false
    private var nextRound: Instant = .zero
    var onRecovery: () -> Void = {}

    init(root: RootReplica, host: NamespaceHost, ranking: NodeRanking) {
        environment = root.environment
        self.root = root
        self.host = host
        self.ranking = ranking
    }

    /// Needs no deadline, because gossip wakes every node that has peers.
    func advance() {
        guard nextRound <= now, !environment.isStopping else { return }
        nextRound = now + Self.interval
        guard exchange(&wasDegraded, with: ranking.isDegraded) == ranking.isDegraded else {
            // By the next round, the peers have reported whether they are as slow.
            attempts = [:]
            return ranking.isDegraded ? () : onRecovery()
        }
        attempts = attempts.filter { now < $0.value.retryAt + Self.attemptRetention }
        if root.core.isReady { evictRoot() }
        var count: Int = 0
        for replica in host.loops.all where count < Self.maxTransfersPerRound {
            if evict(replica) { count += 1 }
        }
    }

    private func evictRoot() {
        let zone: String = root.core.keyspace.placementSettings.leaderZone
        guard shouldEvict(.first, zone: zone) else { return }
        let voters: [NodeID] = root.core.keyspace.memberList.active.filter { $0.role == .voter }.map(\.id)
        root.core.transferLeadership(toFirstOf: beginAttempt(for: .first, among: voters, zone: zone))
        root.needsTurn = true
    }

    private func evict(_ replica: OpenReplica) -> Bool {
        let group: GroupID = replica.id.group
        guard shouldEvict(group, zone: replica.namespace.leaderZone), replica.statistics.isLeader else {
            return false
        }
        let voters: [ReplicaAssignment] = replica.namespace.desiredReplicas.filter(\.isVoter)
        let preferred: NodeID? = replica.settings.preferredLeader
        let ordered: [ReplicaAssignment] =
            voters.filter { $0.id == preferred } + voters.filter { $0.id != preferred }
        let targets: [NodeID] = beginAttempt(
            for: group, among: ordered.map(\.node), zone: replica.namespace.leaderZone
        )
        .compactMap { replica.namespace.replica(on: $0)?.id }
        guard !targets.isEmpty else { return false }
        host.loops.run(on: replica) {
            $0.recordActivity()
            $0.core.transferLeadership(toFirstOf: targets)
        }
        return true
    }

    private func shouldEvict(_ group: GroupID, zone: String) -> Bool {
        guard wasDegraded || !zone.isEmpty, attempts[group]?.retryAt ?? .zero <= now else { return false }
        return wasDegraded || !root.core.keyspace.isNode(memberList.localID, inLeaderZone: zone)
    }

    /// Returns the nodes that should lead instead. Each attempt begins with another.
    private func beginAttempt(for group: GroupID, among nodes: [NodeID], zone: String) -> [NodeID] {
        let healthy: [NodeID] = nodes.filter(ranking.canTakeOver)
        let inZone: [NodeID] = healthy.filter { root.core.keyspace.isNode($0, inLeaderZone: zone) }
        let targets: [NodeID] = wasDegraded ? inZone + healthy.filter { !inZone.contains($0) } : inZone
        guard !targets.isEmpty else { return [] }
        let count: Int = attempts[group]?.count ?? 0
        attempts[group] = (count + 1, now + Self.retryDelay * (1 << min(count, Self.maxDoublings)))
        return Array(targets.dropFirst(count % targets.count) + targets.prefix(count % targets.count))
    }
}
