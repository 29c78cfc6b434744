package import Primitives

// A restore replaces a shard whose group goes on. That group can't close, so it commits the shard's end.

extension ShardRecord {
    /// Whether the group will never serve the shard again. No move has a higher number.
    package var isFenced: Bool { lastMove == .max }
    /// Whether the group has a whole state of the shard: the current one, or its last one here.
    package var hasEntries: Bool { phase.isOwned || phase == .sealed }
}

extension CarriedShards {
    package subscript(id: ShardID) -> CarriedShard? { slot(of: id).map { all[$0] } }
}

extension Keyspace {
    /// A shard that has not arrived gets a record too, so that no late step of a move can activate it.
    mutating func fence(_ id: ShardID, replacing replaced: inout CarriedShard?) -> Bool {
        var record: ShardRecord = shards.record(of: id) ?? ShardRecord { $0.phase = .gone }
        record.id = id
        record.lastMove = .max
        // A late commit of a division must not activate it either.
        record.parent = nil
        if let slot = shards.slot(of: id), record.hasEntries {
            if record.phase.isOwned { record.sealedAt = lastTime }
            record.phase = .sealed
            shards.all[slot].record = record
        } else {
            record.phase = .gone
            replaced = shards[id]
            shards.set(CarriedShard(empty: record, limits: limits))
        }
        return true
    }

    /// Returns the replaced shards that a carrier must not drop yet: their locks are still to be reported, or
    /// their successors have yet to copy their data.
    package func replacedShards(keptBy carrier: Namespace) -> Set<ShardID> {
        let unreported: [DeletedLocks] = deletedLocks(of: carrier.baseName).filter {
            $0.group == carrier.group && $0.awaitsFence
        }
        let job: RestoreJob? = restoreJob(of: carrier.baseName)
        return Set(unreported.map(\.shard)).union(job?.state == .copying ? job?.replaced ?? [] : [])
    }
}
