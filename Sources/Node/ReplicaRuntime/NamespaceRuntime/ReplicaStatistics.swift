import Backups
import Consensus
package import Diagnostics
import NodeSettings
package import Primitives
package import Replication
package import Store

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
    /// Whether the replica leads a group that can have a size limit.
    package var mayLimitSize: Bool = false
    package var abstains: Bool = true
    package var sizeLimit: SizeLimit = SizeLimit()
    /// Set only on the leader of a shard that has quotas, or had some.
    package var quotas: (all: [Quota], shares: QuotaShares)?
    package var rejectedGrowth: (bytes: Int, time: WallTime)?
    package var backupLag: Instant.TimeAmount = .zero
    package var hasFailedBackup: Bool = false
    package var checks: [any DiagnosticCheck] = []
    /// They name the tenant's resources, so only their kinds may be shown.
    package var findings: [Finding] = []
    package var rejections: [String: Int] = [:]
    package var requests: (pending: Int, waiting: Int) = (0, 0)
    package var activity: ReplicaActivity = ReplicaActivity()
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
        mayLimitSize = core.isReady
        abstains = core.raft.abstains
        sizeLimit = core.keyspace.sizeLimit
        if core.isReady, replica.namespace.sharding.count > 1, let shares = core.keyspace.quotaShares {
            quotas = (core.keyspace.quotasWithUsage, shares)
        }
        rejectedGrowth = core.keyspace.rejectedGrowth
        backupLag = replica.backups.lag.age
        hasFailedBackup = replica.backups.schedule.map { $0.failure != nil || $0.isOverdue } ?? false
        checks = replica.backups.stats
        if var stats = replica.doctor.healthChecks {
            stats.namespace = replica.namespace.name
            checks.append(stats)
        }
        replica.observer.update()
        checks += replica.observer.busyKeys
        findings = replica.observer.findings
        rejections = replica.doctor.recentRejections(at: sampledAt)
        requests = replica.observer.requests
        activity.group = replica.directory.group
        activity.term = core.raft.term
        activity.leader = core.raft.leader
        activity.bytes = storedBytes
        activity.requestsPerSecond = replica.isQuiescent ? 0 : replica.observer.requestsPerSecond
        failure =
            core.outOfService?.reason
            ?? (core.node.consistency.undecided == nil ? nil : "its state differs from another replica's")
        isLeaderless =
            !core.isReady && !replica.isWaking && !replica.environment.isStopping
            && sampledAt - (core.currentAsOf ?? startedAt) > Self.leaderTimeout
        if sampledAt - startedAt > Self.leaderTimeout * 2 { missingVote = core.missingVote }
        if isLeaderless { unreachableReplicas = replica.hosted.health.unreachable }
        hasEtcdURL = core.keyspace.etcdURL(of: replica.directory.replica) != nil
        if core.isReady, core.keyspace.dependsOnHosts {
            failedHosts = core.keyspace.failedHosts
        }
        keyCount = core.keyspace.countInGroup
        logicalBytes = core.keyspace.logicalBytesInGroup
        shards = replica.shards.map(ShardStatistics.init)
        logBytes = replica.observer.logBytes
        unappliedEntries = Int(core.raft.commit - min(core.raft.commit, core.keyspace.appliedIndex))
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
