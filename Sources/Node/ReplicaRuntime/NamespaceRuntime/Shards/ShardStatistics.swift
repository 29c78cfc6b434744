package import Primitives
import Store

/// What a replica publishes about one of its shards.
package struct ShardStatistics: Sendable {
    package let id: ShardID
    package let name: String
    package var storedBytes: Int = 0
    package var memoryBytes: Int = 0
    /// The calls that this replica has admitted for the shard, and the entries that the shard has applied.
    /// Both only rise while the shard stays here.
    package var callCount: Int = 0
    package var appliedIndex: LogIndex = .zero

    init(of shard: HostedShard) {
        id = shard.entry.shardID
        name = shard.entry.name
        storedBytes = shard.core.keyspace.storedBytes
        memoryBytes = shard.core.keyspace.memoryUsage.total
        callCount = shard.callCount
        appliedIndex = shard.core.keyspace.appliedIndex
    }
}
