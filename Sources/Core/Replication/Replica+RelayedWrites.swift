package import Primitives
package import Store

extension Replica {
    /// Returns the outcome of a relayed write's first copy, if it is recent and may be reported again.
    /// Mutating only because a nonmutating call would copy the replica.
    package mutating func firstOutcome(of id: RequestID, in shard: ShardID? = nil) -> Outcome? {
        recentOutcomes[id.scoped(to: shard)]
    }

    /// Keeps the outcome of a stamped command for a further copy.
    mutating func recordRelayedWrite(_ payload: [UInt8], _ outcome: Outcome) {
        guard !outcome.isDuplicate, !outcome.isWaiting, let id = Command.requestID(of: payload) else {
            return
        }
        // The replica that submitted this copy releases a lock or a claim if its client has left, so no other
        // replica may report one as granted.
        let shard: ShardID? = Command.address(of: payload)
        if outcome.isCoordination, holdsResource(id, in: shard) { return }
        recentOutcomes.record(outcome, of: id.scoped(to: shard))
    }

    private mutating func holdsResource(_ id: RequestID, in shard: ShardID?) -> Bool {
        guard let shard, let slot = keyspace.shards.slot(of: shard) else {
            return keyspace.coordination.row(of: id) != nil
        }
        return keyspace.shards.all[slot].keyspace.coordination.row(of: id) != nil
    }
}
