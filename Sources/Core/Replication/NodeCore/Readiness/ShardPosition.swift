package import Consensus
package import Primitives
package import Store

/// The state of one shard at the end of a replica's log. A recovery chooses the shard's source by it.
package struct ShardPosition: FieldCodable, Equatable {
    package var record: ShardRecord = ShardRecord()
    /// Whether the replica has applied the entry that has led to the record.
    package var isCommitted: Bool = false
    package var history: HistoryID?
    package var lastTerm: Term = .zero
    package var lastIndex: LogIndex = .zero
    package var contents: RestoreJob.Contents = RestoreJob.Contents()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&record, &isCommitted, &history)
        try f.hidden(&lastTerm, &lastIndex, &contents)
    }

    /// Returns the carried shards, and the sealed copy of the own store, whose states are complete.
    package static func all(in applied: Keyspace, followedBy unapplied: [Entry]) -> [ShardPosition] {
        var last: Keyspace = applied
        last.replayInGroup(unapplied)
        return last.shards.all.filter(\.record.hasEntries).map { shard in
            ShardPosition {
                $0.record = shard.record
                $0.isCommitted = applied.shards.record(of: shard.record.id) == shard.record
                $0.history = shard.keyspace.backupHistory
                $0.lastTerm = shard.keyspace.appliedTerm
                $0.lastIndex = shard.keyspace.appliedIndex
                $0.contents = RestoreJob.Contents(of: shard.keyspace)
            }
        }
    }
}
