package import Consensus
import Primitives
import Replication
import Storage
package import Store
package import WAL

/// The locks of a closed replica. Its unapplied entries count too, because they may have been committed.
package struct ReplicaLocks: Sendable {
    private var own: LockDelay = LockDelay()
    private var shards: [ShardID: LockDelay] = [:]
    /// False if the replica may have lost entries that it had acknowledged.
    package var hasData: Bool = false

    package init() {}

    package init(state: Keyspace, unapplied: [Entry], hasData: Bool) {
        var state: Keyspace = state
        state.replayInGroup(unapplied)
        own = LockDelay(afterClosing: state)
        for shard in state.shards.all where shard.record.hasEntries {
            shards[shard.record.id] = LockDelay(afterClosing: shard.keyspace)
        }
        self.hasData = hasData
    }

    package init(directory path: String, limits: WAL.Limits) throws {
        guard let identity = try DataDirectory.owner(of: path, on: ReadOnlyDisk()) else {
            throw BackupError("it has no data")
        }
        let replica: ClosedReplica = try ClosedReplica(
            path, identity: identity, limits: limits, committed: LogIndex(.max))
        self.init(
            state: try replica.loadState(), unapplied: [],
            hasData: try VoterState.read(from: path, on: ReadOnlyDisk())?.hasVote ?? true)
    }

    /// Covers all of the group's stores.
    package var delay: LockDelay {
        shards.sorted { $0.key < $1.key }.reduce(into: own) { $0.formUnion($1.value) }
    }

    package subscript(record: DeletedLocks) -> LockDelay {
        record.shard == .zero ? own : shards[record.shard] ?? LockDelay()
    }

    /// Adds the locks of a later replica of the same group.
    package mutating func add(_ later: ReplicaLocks) {
        own.formUnion(later.own)
        for (id, locks) in later.shards { shards[id, default: LockDelay()].formUnion(locks) }
        hasData = later.hasData
    }
}
