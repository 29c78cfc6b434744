import Consensus
package import Primitives
package import Replication
package import Store
import Synchronization

/// What a replica that has just closed knew of its shards. It saves the final backup from loading them.
package final class RunningShards: Sendable, Equatable {
    let sources: [ShardID: BackupSource]
    let journals: [ShardID: ShardJournal]
    private let state: Mutex<Keyspace?>

    package init(of group: Keyspace, sources: [ShardID: BackupSource], journals: [ShardID: ShardJournal]) {
        state = Mutex(group)
        self.sources = sources
        self.journals = journals
    }

    package static func == (left: RunningShards, right: RunningShards) -> Bool { left === right }

    /// Only the first attempt gets the group's state, so that a failing location does not keep it in memory.
    func takeState() -> Keyspace? { state.withLock { $0.take() } }
}

/// Divides the log of a closed replica among its stores.
struct ClosedGroup {
    /// The group's committed state.
    let state: Keyspace
    /// The carried shards that have entries in this group.
    let shards: [(CarriedShard, ClosedShard)]
    /// The group's state if all of its entries were committed.
    private let latest: Keyspace

    /// `journals` are those of the running replica, which may be ahead of `state`.
    init(_ replica: ClosedReplica, state: Keyspace, journals: [ShardID: ShardJournal], journalBytes: Int)
        throws
    {
        var committed: Keyspace = state
        var replayed: ShardJournals = ShardJournals(of: state, maxBytes: journalBytes, continuing: journals)
        try replica.advance(&committed, &replayed, to: replica.committed)
        var latest: Keyspace = committed
        var tails: ShardJournals = ShardJournals(of: latest, maxBytes: .max)
        try replica.advance(&latest, &tails, to: replica.lastIndex)
        let copyOfOwn: ShardID? = committed.shards.sealedOwnStore?.record.id
        shards = committed.shards.all.filter { $0.record.hasEntries && $0.record.id != copyOfOwn }.map {
            shard in
            let id: ShardID = shard.record.id
            let last: LogIndex = shard.keyspace.appliedIndex
            // Only the running replica may have entries from before the checkpoint.
            let longest: ShardJournal? = [journals[id], replayed.all[id]].compactMap(\.self)
                .filter { $0.lastIndex == last }.min { $0.start?.index ?? last < $1.start?.index ?? last }
            let tail: [Entry] = tails.all[id]?.entries(after: last, maxBytes: .max) ?? []
            return (shard, ClosedShard(state: shard.keyspace, journal: longest, tail: tail))
        }
        self.state = committed
        self.latest = latest
    }

    /// Returns nil if the group no longer has an own store, or never had one.
    func ownStore(in replica: ClosedReplica) -> ClosedOwnStore? {
        guard state.shards.ownPhase != .gone else { return nil }
        let own: Keyspace = state.shards.sealedOwnStore?.keyspace ?? state.ownStore
        let last: LogIndex? =
            latest.shards.ownPhase.isOwned
            ? latest.appliedIndex : latest.shards.sealedOwnStore?.keyspace.appliedIndex
        return ClosedOwnStore(replica: replica, state: own, lastIndex: last ?? own.appliedIndex)
    }
}

extension Namespace {
    package static func isCarrierName(_ name: String) -> Bool { Namespace { $0.name = name }.isCarrier }
}
