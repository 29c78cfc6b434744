package import Diagnostics
package import Primitives
package import Store

/// What a replica publishes about one of its shards.
package struct ShardStatistics: Sendable {
    package let id: ShardID
    package let name: String
    /// What commands for the shard name; nil if it is the group's own store.
    package let address: ShardID?
    package var storedBytes: Int = 0
    package var memoryBytes: Int = 0
    /// The calls that this replica has admitted for the shard, and the entries that the shard has applied.
    /// Both only rise while the shard stays here.
    package var callCount: Int = 0
    package var appliedIndex: LogIndex = .zero
    package var requestsPerSecond: Int = 0
    /// Whether the replica leads, and its group applies the shard's writes.
    package var isLed: Bool = false
    package var sizeLimit: SizeLimit = SizeLimit()
    package var rejectedGrowth: (bytes: Int, time: WallTime)?
    /// Set only on the leader of a shard whose quotas are divided.
    package var quotas: (all: [Quota], shares: QuotaShares)?
    /// They name the tenant's resources, so only their kinds may be shown.
    package var findings: [Finding] = []

    init(of shard: HostedShard) {
        let core: ReplicaCore = shard.core
        id = shard.entry.shardID
        name = shard.entry.name
        address = core.shard
        callCount = shard.callCount
        requestsPerSecond = core.isQuiescent ? 0 : shard.observer.requestsPerSecond
        isLed = core.isReady && core.acceptsWrites
        findings = shard.observer.findings
        measure(&core.borrowedKeyspace, dividesQuotas: isLed && shard.entry.sharding.count > 1)
    }

    private mutating func measure(_ keyspace: inout Keyspace, dividesQuotas: Bool) {
        storedBytes = keyspace.storedBytes
        memoryBytes = keyspace.memoryUsage.total
        appliedIndex = keyspace.appliedIndex
        sizeLimit = keyspace.sizeLimit
        rejectedGrowth = keyspace.rejectedGrowth
        if dividesQuotas, let shares = keyspace.quotaShares { quotas = (keyspace.quotasWithUsage, shares) }
    }
}

extension NamespaceReplica {
    /// Proposes an action to a carried shard, or with nil to the own store. No one awaits its outcome.
    package func submit(_ action: some Action, toShard address: ShardID?) {
        wake(address)?.submitter.submitInternal(.act(AnyAction(action)))
    }
}
