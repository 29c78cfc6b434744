package import Consensus
package import Primitives
package import Store

/// Rebuilds the journals of a group's shards while its log is replayed, within one limit for all of them.
package struct ShardJournals: Sendable {
    package private(set) var all: [ShardID: ShardJournal] = [:]
    private let maxBytes: Int
    /// The bytes that may be added before the limit is checked.
    private var room: Int

    package init(of group: Keyspace, maxBytes: Int, continuing earlier: [ShardID: ShardJournal] = [:]) {
        self.maxBytes = maxBytes
        room = 0
        all = earlier
        follow(group)
    }

    /// Applies a group's next command outside a running replica, where no client waits for notifications.
    package mutating func apply(_ entry: Entry, to group: inout Keyspace) {
        let outcome: EntryOutcome = group.applyInGroup(
            encoded: entry.payload, index: entry.index, term: entry.term)
        _ = group.takeNotifications()
        if case .changed = outcome { follow(group) }
        guard case .shard(_, let slot) = outcome else { return }
        _ = group.shards.all[slot].keyspace.takeNotifications()
        guard maxBytes > 0 else { return }
        let own: Entry = Entry(
            index: group.shards.all[slot].keyspace.appliedIndex,
            term: group.shards.all[slot].keyspace.appliedTerm, kind: .command, payload: entry.payload)
        all[group.shards.all[slot].record.id]?.append(own)
        room -= entry.payload.count
        guard room < 0 else { return }
        room = max(maxBytes - all.values.trimJournals(at: \.self, to: maxBytes), maxBytes / 8) / 2
    }

    private mutating func follow(_ group: Keyspace) {
        guard maxBytes > 0 else { return }
        for shard in group.shards.all {
            all[shard.record.id, default: ShardJournal()].keepForBackups(
                of: shard.keyspace, maxBytes: maxBytes)
        }
    }
}

extension Replica {
    /// Takes over the entries that a restart has replayed.
    mutating func adopt(_ journals: ShardJournals) {
        for slot in carried.indices {
            if let journal = journals.all[carried[slot].id] { carried[slot].journal = journal }
        }
        keepJournalsForBackups()
    }

    /// A shard applies entries before its backups are scheduled, so its journal must not wait for them.
    mutating func keepJournalsForBackups() {
        for slot in carried.indices {
            carried[slot].journal.keepForBackups(
                of: keyspace.shards.all[slot].keyspace, maxBytes: limits.backupJournalBytes)
        }
    }
}

extension RaftNode {
    /// Sets how many bytes of entries the carried shards keep for their backups together.
    package mutating func limitBackupJournals(to bytes: Int) {
        guard Swift.exchange(&replica.limits.backupJournalBytes, with: bytes) != bytes else { return }
        replica.keepJournalsForBackups()
    }

    /// Enforces that limit, and returns the sizes of the journals, the largest first.
    package mutating func trimBackupJournals() -> [(shard: ShardID, bytes: Int)] {
        let maxBytes: Int = replica.limits.backupJournalBytes
        _ = replica.carried.trimJournals(at: \.journal, to: maxBytes)
        return replica.carried.map { (shard: $0.id, bytes: $0.journal.backupBytes) }
            .sorted { $0.bytes > $1.bytes }
    }
}
