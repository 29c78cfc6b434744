import Consensus
package import Primitives
package import Store

/// What a replica keeps for one carried shard beside its replicated state.
struct ShardState: Sendable {
    let id: ShardID
    let epoch: UInt64
    var isActive: Bool = false
    var upkeep: StoreUpkeep = StoreUpkeep()
    /// When the shard next needs its upkeep.
    var due: Instant = .zero
    var journal: ShardJournal = ShardJournal()
    /// Whether the journal ends at ``Replica/journalCursor``. The shard has then been active ever since.
    var awaitsRefill: Bool = false
}

/// The last state of a shard that the group no longer has.
package struct RemovedShard: Sendable {
    package let record: ShardRecord
    package let keyspace: Keyspace
    package let journal: ShardJournal

    package init(record: ShardRecord, keyspace: Keyspace, journal: ShardJournal) {
        self.record = record
        self.keyspace = keyspace
        self.journal = journal
    }
}

extension Replica {
    /// Returns the own store for nil or an unknown shard.
    func store(_ shard: ShardID?) -> Keyspace {
        shard.flatMap { keyspace.shards.slot(of: $0) }.map { keyspace.shards.all[$0].keyspace } ?? keyspace
    }

    /// Records what a carried shard has just applied.
    mutating func recordApplied(
        _ entry: Entry, inSlot slot: Int, isPut: Bool, at now: Instant, into effects: inout [ReplicaEffect]
    ) {
        if carried[slot].journal.isKept, !carried[slot].awaitsRefill {
            record(entry, as: keyspace.shards.all[slot].keyspace.appliedIndex, inJournal: slot)
            if journalRoom < 0, journalCursor == nil { stopJournals(after: entry.index) }
        }
        // Only other commands can leave the history incomplete.
        if !isPut { markDue(slot) }
        handleStoreEvents(ofSlot: slot, at: now, into: &effects)
    }

    /// Brings ``carried`` in line with the state, after a command or a snapshot has changed its shards.
    mutating func followShards(replacing replaced: [CarriedShard], at now: Instant) {
        var previous: [ShardID: ShardState] = Dictionary(uniqueKeysWithValues: carried.map { ($0.id, $0) })
        for old in replaced where old.record.phase != .gone {
            let current: ShardRecord? = keyspace.shards.record(of: old.record.id)
            guard current?.epoch != old.record.epoch || current?.phase == .gone || old.record.phase.isArriving
            else { continue }
            let journal: ShardJournal = previous.removeValue(forKey: old.record.id)?.journal ?? ShardJournal()
            removedShards.append(RemovedShard(record: old.record, keyspace: old.keyspace, journal: journal))
        }
        carried = keyspace.shards.all.map { shard in
            previous.removeValue(forKey: shard.record.id).flatMap {
                $0.epoch == shard.record.epoch ? $0 : nil
            }
                ?? ShardState(id: shard.record.id, epoch: shard.record.epoch)
        }
        for slot in carried.indices {
            let isActive: Bool = keyspace.shards.all[slot].record.phase == .active
            guard exchange(&carried[slot].isActive, with: isActive) != isActive else { continue }
            carried[slot].awaitsRefill = false
            if isActive { restartTimers(ofSlot: slot, at: now) } else { markDue(slot) }
        }
        keepJournalsForBackups()
        shardChanges += 1
    }

    /// Handles an applied ``ChangeShard``.
    mutating func follow(
        _ change: ChangeShard, _ result: ShardChange, replacing replaced: CarriedShard?, at now: Instant
    ) {
        guard result.isAccepted, change.step != .receive, change.step != .follow else { return }
        let wasActive: Bool = carried.contains { $0.id == change.shard && $0.isActive }
        followShards(replacing: replaced.map { [$0] } ?? [], at: now)
        guard change.endsOutage, !wasActive else { return }
        outages.suspectOutage()
        resetGrace()
    }
}

extension RaftNode {
    /// Returns the states that the group has dropped since the last call. Freeing one can take long.
    package mutating func takeRemovedShards() -> [RemovedShard] {
        Swift.exchange(&replica.removedShards, with: [])
    }

    /// Gives access to the journal of a carried shard, or with nil to that of the own store. Returns nil for
    /// an unknown shard.
    package mutating func withJournal<Value>(of shard: ShardID?, _ body: (inout ShardJournal) -> Value)
        -> Value?
    {
        guard let shard else { return body(&replica.journal) }
        return replica.keyspace.shards.slot(of: shard).map { body(&replica.carried[$0].journal) }
    }

    /// Returns the address of the own store, so that it can be read without a copy.
    package static func ownStore(of node: UnsafeMutablePointer<RaftNode>) -> UnsafePointer<Keyspace> {
        unsafe withUnsafeMutablePointer(to: &node.pointee.replica.keyspace) { unsafe UnsafePointer($0) }
    }

    /// Returns the address of a carried shard, which is valid until the node applies entries or a snapshot.
    package static func shard(_ id: ShardID, in store: UnsafePointer<Keyspace>) -> UnsafePointer<Keyspace>? {
        unsafe CarriedShards.address(of: id, in: &UnsafeMutablePointer(mutating: store).pointee)
    }
}
