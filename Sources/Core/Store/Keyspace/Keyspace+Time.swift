public import Primitives

// Reads by time. Every change carries the leader's timestamp of its command. These timestamps never decrease
// between revisions, so the events are also sorted by time.

extension EventLog {
    /// Returns the index of the first event later than `time`.
    func firstIndex(after time: WallTime) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle].time <= time { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension Keyspace {
    /// The earliest time that can be read, or nil if nothing has been compacted.
    ///
    /// This is the time of the oldest retained change at or above the compact revision. The times of older
    /// changes are no longer known, so an earlier time is rejected even if it would resolve to the compact
    /// revision.
    public var oldestTime: WallTime? {
        guard compactRevision > .zero else { return nil }
        if let withCompleteHistory { return withCompleteHistory.oldestTime }
        let index = events.firstIndex(after: compactRevision.previous)
        return index < events.count ? events[index].time : lastTime
    }

    /// Returns the last revision committed at or before `instant`, or nil if it was compacted.
    ///
    /// Of several revisions with exactly that time, it returns the last. Before the first change of a store
    /// that was never compacted, it returns revision 1, the empty store. It uses a binary search.
    public func revision(notAfter instant: WallTime) -> Revision? {
        if let oldest = oldestTime, instant < oldest { return nil }
        if let withCompleteHistory { return withCompleteHistory.revision(notAfter: instant) }
        let index = events.firstIndex(after: instant)
        if index == events.count { return revision }
        return index == 0 ? Revision(1) : max(events[index - 1].revision, compactRevision)
    }

    /// Returns the commit time of a revision. Nil for the empty store's revision and for compacted ones.
    public func time(of revision: Revision) -> WallTime? {
        guard revision > .zero else { return nil }
        if let withCompleteHistory { return withCompleteHistory.time(of: revision) }
        let index = events.firstIndex(after: revision.previous)
        guard index < events.count, events[index].revision == revision else { return nil }
        return events[index].time
    }
}
