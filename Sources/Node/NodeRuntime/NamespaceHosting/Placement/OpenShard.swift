import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// A shard that one of this node's replicas serves, as of that replica's last statistics.
struct OpenShard {
    let replica: OpenReplica
    /// At the end of a move, it may still name the shard's old group.
    let entry: Namespace
    let statistics: ShardStatistics
}

extension NamespaceHost {
    func shards(of replica: OpenReplica) -> [OpenShard] {
        replica.statistics.shards.compactMap { shard in
            let entry: Namespace? = replica.namespace.isCarrier ? catalogue[shard.name] : replica.namespace
            return entry.flatMap {
                $0.shardID == shard.id ? OpenShard(replica: replica, entry: $0, statistics: shard) : nil
            }
        }
    }

    /// Proposes an action to a shard. No one awaits its outcome.
    func submit(_ action: some Action, to shard: OpenShard) {
        loops.run(on: shard.replica) { [address = shard.statistics.address] in
            $0.submit(action, toShard: address)
        }
    }

    func shard(withID id: ShardID) -> Namespace? { shardNames[id].flatMap { catalogue[$0] } }

    /// Returns the sizes that this node must report for the shards with a limit, by their IDs.
    func limitedSizes(in root: Keyspace) -> [NodeReport.ReplicaSize] {
        var sizes: [ShardID: Int] = [:]
        for replica in loops.all where replica.status.acceptsClients {
            if replica.namespace.isCarrier {
                for shard in shards(of: replica) where shard.entry.maxBytes > 0 {
                    sizes[shard.entry.shardID] = shard.statistics.storedBytes
                }
            } else if replica.namespace.maxBytes > 0, sizes[replica.namespace.shardID] == nil {
                // A carrier on this node has the later state of a shard that has moved there.
                sizes[replica.namespace.shardID] = replica.statistics.storedBytes
            }
        }
        for last in root.capacity(of: memberList.localID)?.usage ?? [] where sizes[last.group] == nil {
            if let entry = shard(withID: last.group), root.needsLastUsage(of: entry, from: memberList.localID)
            {
                sizes[last.group] = last.bytes
            }
        }
        return sizes.sorted { $0.key < $1.key }.map { id, bytes in
            NodeReport.ReplicaSize {
                $0.group = id
                $0.bytes = bytes
            }
        }
    }
}
