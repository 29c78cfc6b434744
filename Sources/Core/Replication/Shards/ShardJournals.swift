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
