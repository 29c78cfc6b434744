// The journals of a running replica's shards. When the backups fall behind, the journals stop, and are later
// refilled from the group's log.
package import Consensus
package import Primitives
import Store

extension Replica {
    /// Takes over the entries that a restart has replayed.
    mutating func adopt(_ journals: ShardJournals) {
        for slot in carried.indices {
            if let journal = journals.all[carried[slot].id] { carried[slot].journal = journal }
        }
        keepJournalsForBackups()
    }

    /// A shard applies entries before its backups are scheduled, so its journal must not wait for them.
    /// A journal that is behind its shard starts afresh, unless it will be refilled.
    mutating func keepJournalsForBackups() {
        if !carried.contains(where: \.awaitsRefill) { journalCursor = nil }
        journalRoom = 0
        for slot in carried.indices where !carried[slot].awaitsRefill {
            carried[slot].journal.keepForBackups(
                of: keyspace.shards.all[slot].keyspace, maxBytes: limits.backupJournalBytes)
        }
    }

    /// Adds an entry of the group's log to a shard's journal, where it has this index.
    mutating func record(_ entry: Entry, as index: LogIndex, inJournal slot: Int) {
        let term: Term = keyspace.shards.all[slot].record.term(for: entry.term)
        carried[slot].journal.append(
            Entry(index: index, term: term, kind: .command, payload: entry.payload),
            dropsOldest: carried[slot].journal.isKeptForMove)
        journalRoom -= ShardJournal.size(of: entry)
        if journalRoom < 0 { measureJournals() }
    }

    /// The rest of the limit is for the entry that fills the journals.
    private mutating func measureJournals() {
        journalRoom = carried.reduce(limits.backupJournalBytes / 4 * 3) { $0 - $1.journal.backupBytes }
    }

    /// A move needs each entry at once, so its shard's journal drops the oldest ones instead.
    mutating func stopJournals(after index: LogIndex) {
        guard limits.backupJournalBytes > 0 else { return }
        for slot in carried.indices where carried[slot].isActive && !carried[slot].journal.isKeptForMove {
            carried[slot].awaitsRefill = true
            journalCursor = index
        }
    }

    /// Stopped journals do not grow, so they keep their entries even if the limit has shrunk.
    mutating func boundJournals() {
        measureJournals()
        if journalRoom < 0, journalCursor == nil { stopJournals(after: keyspace.appliedIndex) }
        let maxBytes: Int = limits.backupJournalBytes / (journalCursor == nil ? 1 : 4)
        _ = carried.trimJournals(at: \.journal, to: maxBytes) { !$0.awaitsRefill }
    }

    /// Makes the journal of a shard, or with nil all of them, follow the shard at once.
    mutating func resumeJournals(of shard: ShardID? = nil) {
        for slot in carried.indices where shard ?? carried[slot].id == carried[slot].id {
            carried[slot].awaitsRefill = false
        }
        keepJournalsForBackups()
    }

    /// Returns the entries of the group's log that the journals lack, once these have room again.
    mutating func missingJournalEntries() -> Range<LogIndex>? {
        guard let cursor = journalCursor else { return nil }
        measureJournals()
        guard journalRoom > limits.backupJournalBytes / 4 else { return nil }
        return cursor.next..<keyspace.appliedIndex.next
    }

    /// Passes on entries that were read from the log. The journals then follow the shards again if they have
    /// caught up.
    mutating func refillJournals(with entries: [Entry]) {
        for entry in entries where !takeMissing(entry) { break }
        while let entry = journalCursor.flatMap({ cache[$0.next] }),
            takeMissing(entry)
        {}
        guard journalCursor == keyspace.appliedIndex else { return }
        invariant(
            zip(carried, keyspace.shards.all).allSatisfy {
                !$0.awaitsRefill || $0.journal.lastIndex == $1.keyspace.appliedIndex
            }, "a refilled journal ends with its shard's last entry")
        resumeJournals()
    }

    /// An active shard applies each of its commands, so counting them gives their indexes.
    private mutating func takeMissing(_ entry: Entry) -> Bool {
        guard journalRoom >= 0, entry.index == journalCursor?.next, entry.index <= keyspace.appliedIndex
        else { return false }
        journalCursor = entry.index
        guard entry.kind == .command,
            let slot = Command.address(of: entry.payload).flatMap(keyspace.shards.slot(of:)),
            carried[slot].awaitsRefill, let last = carried[slot].journal.lastIndex
        else { return true }
        record(entry, as: last.next, inJournal: slot)
        return true
    }
}

extension RaftNode {
    /// Sets how many bytes of entries the carried shards keep for their backups together.
    package mutating func limitBackupJournals(to bytes: Int) {
        guard Swift.exchange(&replica.limits.backupJournalBytes, with: bytes) != bytes else { return }
        if bytes == 0 { replica.resumeJournals() } else { replica.keepJournalsForBackups() }
    }

    /// Enforces that limit, and returns the sizes of the journals, the largest first.
    package mutating func trimBackupJournals() -> [(shard: ShardID, bytes: Int)] {
        replica.boundJournals()
        return replica.carried.map { (shard: $0.id, bytes: $0.journal.backupBytes) }
            .sorted { $0.bytes > $1.bytes }
    }

    package mutating func missingJournalEntries() -> Range<LogIndex>? { replica.missingJournalEntries() }
    package mutating func refillJournals(with entries: [Entry]) { replica.refillJournals(with: entries) }

    package func awaitsRefill(_ shard: ShardID) -> Bool {
        replica.keyspace.shards.slot(of: shard).map { replica.carried[$0].awaitsRefill } ?? false
    }

    /// The backups of a shard whose journal was behind get a gap.
    package mutating func abandonJournalBacklog(of shard: ShardID? = nil) {
        replica.resumeJournals(of: shard)
    }
}
