import Backups
import Consensus
package import Diagnostics
import NodeSettings
package import Primitives
package import Replication
import Store

/// What a replica's event loop publishes about it shortly after its turns, for placement and monitoring.
package struct ReplicaStatistics: Sendable {
    /// How long a replica may be without a leader before that is reported.
    private static let leaderTimeout: Instant.TimeAmount = .seconds(5)

    package var sampledAt: Instant = .zero
    package var health: ReplicaHealth = ReplicaHealth()
    /// Nil until the replica has started.
    package var position: ReplicaPosition?
    package var memoryBytes: Int = 0
    package var storedBytes: Int = 0
    package var isLeader: Bool = false
    package var abstains: Bool = true
    package var backupLag: Instant.TimeAmount = .zero
    package var hasFailedBackup: Bool = false
    package var checks: [any DiagnosticCheck] = []
    /// The findings about the group. Each shard has its own.
    package var findings: [Finding] = []
    package var rejections: [String: Int] = [:]
    package var requests: (pending: Int, waiting: Int) = (0, 0)
    package var activity: ReplicaActivity = ReplicaActivity()
    /// Whether the group's own store has moved on to another group, and it is no carrier.
    private var hasShardLeft: Bool = false
    package var failure: String?
    package var isLeaderless: Bool = false
    package var missingVote: String?
    /// Set only while the group has no leader.
    package var unreachableReplicas: Set<NodeID> = []
    package var hasEtcdURL: Bool = false
    /// Set only on the leader of a group that must learn of failed hosts.
    package var failedHosts: [String]?
    package var keyCount: Int = 0
    package var logicalBytes: Int = 0
    package var logBytes: Int = 0
    package var unappliedEntries: Int = 0
    /// Whether the event loop is limited by its one core. Set only for a group with several shards.
    package var isLoopSaturated: Bool = false
    /// The shards whose clients the replica serves.
    package var shards: [ShardStatistics] = []

    package init(group: GroupID) { health.group = group }

    package init(of replica: NamespaceReplica) {
        let core: ReplicaCore = replica.core
        let startedAt: Instant = replica.environment.startedAt
        sampledAt = replica.now
        health = ReplicaHealth(of: core, in: replica.directory.group)
        position = ReplicaPosition(group: replica.directory.group, node: core.node)
        memoryBytes = core.node.replica.memoryUsage.total
        storedBytes = core.keyspace.storedBytes
        isLeader = core.isLeader
        abstains = core.raft.abstains
        let served: [HostedShard] = replica.shards
        for backups in served.map(\.backups) {
            backupLag = max(backupLag, backups.lag.age)
            if let schedule = backups.schedule, schedule.failure != nil || schedule.isOverdue {
                hasFailedBackup = true
            }
            checks += backups.stats
        }
        if var stats = replica.doctor.healthChecks {
            stats.namespace = replica.namespace.name
            checks.append(stats)
        }
        replica.observer.update(served)
        shards = served.map(ShardStatistics.init)
        checks += replica.observer.busyKeys
        findings = replica.observer.findings
        rejections = replica.doctor.recentRejections(at: sampledAt)
        requests = replica.observer.pendingRequests(with: served)
        activity.group = replica.directory.group
        activity.term = core.raft.term
        activity.leader = core.raft.leader
        activity.bytes = storedBytes
        activity.requestsPerSecond = shards.first { $0.address == nil }?.requestsPerSecond ?? 0
        hasShardLeft = !replica.namespace.isCarrier && replica.environment.hasShardLeft
        failure =
            core.outOfService?.reason
            ?? (core.node.consistency.undecided == nil ? nil : "its state differs from another replica's")
        isLeaderless =
            !core.isReady && !replica.isWaking && !replica.environment.isStopping
            && sampledAt - (core.currentAsOf ?? startedAt) > Self.leaderTimeout
        if sampledAt - startedAt > Self.leaderTimeout * 2 { missingVote = core.missingVote }
        if isLeaderless { unreachableReplicas = replica.hosted.health.unreachable }
        hasEtcdURL = core.keyspace.etcdURL(of: replica.directory.replica) != nil
        if core.isReady, core.acceptsWrites, core.keyspace.dependsOnHosts {
            failedHosts = core.keyspace.failedHosts
        }
        keyCount = core.keyspace.countInGroup
        logicalBytes = core.keyspace.logicalBytesInGroup
        logBytes = replica.observer.logBytes
        unappliedEntries = Int(core.raft.commit - min(core.raft.commit, core.keyspace.appliedIndex))
    }

    /// The activity of the group and of each carried shard. A shard that has left has none.
    package var activities: [ReplicaActivity] {
        (hasShardLeft ? [] : [activity])
            + shards.filter { $0.address != nil }.map { shard in
                ReplicaActivity {
                    $0.group = shard.id
                    $0.bytes = shard.storedBytes
                    $0.requestsPerSecond = shard.requestsPerSecond
                }
            }
    }
}

extension ReplicaHealth {
    /// A replica lags if its leader has not confirmed it for this many election timeouts.
    private static let maxLagInTimeouts: Int = 4

    package init(of core: ReplicaCore, in group: GroupID) {
        self.init(
            group: group, node: core.node, eligibility: core.eligibility,
            maxLag: core.configuration.electionTimeout * Self.maxLagInTimeouts, at: core.now)
        if core.environment.isStopping { state = .unavailable }
    }
}
