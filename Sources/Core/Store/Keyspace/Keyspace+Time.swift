public import Primitives

// Reads at a past wall-clock time. Every change carries the leader's timestamp of its command. These
// timestamps never decrease, so the event log is sorted by time as well as by revision.

/// The time of a compact revision whose event was freed, or to which the counter has jumped.
private struct CompactTime: FieldCodable {
    var revision: Revision = .zero
    var time: WallTime = WallTime(milliseconds: 0)

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&revision)
        try f.hidden(&time)
    }
}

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
    /// The earliest wall-clock time at which the store can be read, or nil if nothing has been compacted.
    public var oldestTime: WallTime? {
        guard compactRevision > .zero else { return nil }
        if let withCompleteHistory { return withCompleteHistory.oldestTime }
        let index: Int = events.firstIndex(after: compactRevision.previous)
        let retained: WallTime = index < events.count ? events[index].time : lastTime
        guard let saved: CompactTime = coordination.value(RowKey(.compactTime)),
            saved.revision == compactRevision
        else { return retained }
        // The clock may have been set back since.
        return min(saved.time, retained)
    }

    mutating func setCompactTime(_ time: WallTime) {
        coordination.set(RowKey(.compactTime), CompactTime(revision: compactRevision, time: time))
    }

    /// Returns the last revision committed at or before `instant`, or nil if that revision was compacted.
    /// Uses a binary search.
    ///
    /// If `instant` is before the first change and nothing was compacted, returns revision 1, the empty
    /// store.
    public func revision(notAfter instant: WallTime) -> Revision? {
        if let oldest = oldestTime, instant < oldest { return nil }
        if let withCompleteHistory { return withCompleteHistory.revision(notAfter: instant) }
        let index = events.firstIndex(after: instant)
        if index == events.count { return revision }
        return max(index == 0 ? Revision(1) : events[index - 1].revision, compactRevision)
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
