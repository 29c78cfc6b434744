package import Consensus
package import Store

extension Keyspace {
    /// Applies entries of a group's log to a state for which no client waits.
    package mutating func replayInGroup(_ entries: [Entry]) {
        for entry in entries {
            guard entry.kind == .command else {
                skip(index: entry.index, term: entry.term)
                continue
            }
            let outcome: EntryOutcome = applyInGroup(
                encoded: entry.payload, index: entry.index, term: entry.term)
            _ = takeNotifications()
            if case .shard(_, let slot) = outcome { _ = shards.all[slot].keyspace.takeNotifications() }
        }
    }
}
