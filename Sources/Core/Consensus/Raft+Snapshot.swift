import Primitives

// Log compaction (thesis, chapter 5). Raft never handles a checkpoint's contents. The leader sends only a
// reference, and the follower downloads the checkpoint outside Raft.

extension Raft {
    /// Records a new checkpoint or a compaction of the log. Stale reports are ignored.
    mutating func compacted(_ reference: SnapshotReference, firstIndex: LogIndex) {
        let index = reference.position.index
        var isNewer = index > snapshot.position.index
        if isPlanted(.lateCheckpointReplacesNewer) { isNewer = true }
        if isNewer && index <= commit { snapshot = reference }
        let first = max(firstIndex, LogIndex.zero.next)
        log.compact(upTo: min(first.previous, snapshot.position.index))
        // A committed configuration is never reverted, so drop all configurations before the last committed
        // one.
        while configurations.count > 1, configurations[1].index <= commit { configurations.removeFirst() }
    }

    /// Paper, section 7: "the leader must occasionally send snapshots to followers that lag behind. This
    /// happens when the leader has already discarded the next log entry that it needs to send to a follower."
    mutating func sendSnapshot(to peerIndex: Int, at now: Instant, into effects: inout [Effect]) {
        guard let node = leadership?.peers[peerIndex].id else { return }
        leadership?.peers[peerIndex].sentSnapshot(at: snapshot.position.index, now: now)
        send(.installSnapshot(snapshot), to: node, into: &effects)
    }

    /// Handles a snapshot reference, which the leader sends when it has compacted entries that this node
    /// needs.
    mutating func receiveInstallSnapshot(
        _ reference: SnapshotReference, from sender: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard follow(sender, at: now, into: &effects) else { return }
        let position = reference.position
        if position.index <= commit { return acknowledge(upTo: commit, position, to: sender, into: &effects) }
        // Thesis, figure 5.3: "If existing log entry has same index and term as snapshot's last included
        // entry, retain log entries following it": then there is nothing to fetch either.
        var isInLog = log.contains(position)
        if isPlanted(.keepsContradictedLog), position.index <= log.lastIndex { isInLog = true }
        if isInLog {
            acknowledge(upTo: position.index, position, to: sender, into: &effects)
            commit = position.index
            return
        }
        // A snapshot from this leader is already being fetched. Let that fetch finish, even if this reference
        // is newer.
        if let fetch, fetch.from == sender { return }
        fetch = (reference, sender)
        effects.append(.fetchSnapshot(reference, from: sender))
    }

    /// Handles a fetched checkpoint that is now durable.
    mutating func snapshotInstalled(_ reference: SnapshotReference, into effects: inout [Effect]) {
        if fetch?.reference == reference { fetch = nil }
        let position = reference.position
        if position.index > snapshot.position.index { snapshot = reference }
        var advancesCommit = position.index > commit
        if isPlanted(.installLowersCommit) { advancesCommit = true }
        if advancesCommit {
            // Figure 5.3: "Discard the entire log", unless it holds the snapshot's last entry.
            if !log.contains(position) {
                log = LogTerms(after: position)
                sizes = LogSizes(after: position.index)
                durability.reset(to: position)
                configurations = [
                    IndexedConfiguration(index: position.index, configuration: reference.configuration)
                ]
            }
            commit = position.index
            announcedCommit = max(announcedCommit, commit)
        }
        if role == .follower, let leader { acknowledge(upTo: commit, position, to: leader, into: &effects) }
    }

    /// Handles a failed snapshot fetch. No response is sent, so the leader times out and sends a snapshot
    /// reference again.
    mutating func snapshotFailed(_ reference: SnapshotReference) {
        if fetch?.reference == reference { fetch = nil }
    }
}
