package import Primitives
package import Store

/// Which shards a replica serves, and which it has sealed.
package struct ShardSummary: Equatable, Sendable {
    private var ownPhase: ShardRecord.Phase = .active
    private var active: Set<ShardID> = []
    /// The numbers of the moves for which shards are sealed.
    private var sealed: [ShardID: UInt64] = [:]

    init() {}

    init(_ shards: CarriedShards, isOpen: (ShardID) -> Bool) {
        ownPhase = shards.ownPhase
        for record in shards.all.map(\.record) {
            if record.phase == .active, isOpen(record.id) { active.insert(record.id) }
            if record.phase == .sealed { sealed[record.id] = record.lastMove }
        }
    }

    /// Whether the replica serves a carried shard, or with nil its own store.
    package func serves(_ shard: ShardID?) -> Bool { shard.map(active.contains) ?? (ownPhase == .active) }

    /// Whether the shard continues in the destination of the move that its entry names.
    package func hasSealed(_ entry: Namespace) -> Bool { sealed[entry.shardID] == entry.residence.lastEpoch }
}

extension Namespace {
    /// What commands for the shard name in its group; nil if it is that group's own store.
    package var address: ShardID? { isCarried ? shardID : nil }
}
