public import Primitives

// Reads key changes by their index in the event log, so that a reader can resume where it stopped. An index
// is valid only until the next command, because compaction shifts all indices.

extension Keyspace {
    /// Returns the indices of all changes from `revision` on, ordered by revision and key. The range is empty
    /// for a future revision. Fails if any of the changes were compacted.
    public func changeIndices(from revision: Revision) -> Result<Range<Int>, ReadError> {
        guard revision >= firstRetainedRevision else {
            return .failure(.compacted(compact: compactRevision, current: self.revision))
        }
        if let withCompleteHistory { return withCompleteHistory.changeIndices(from: revision) }
        return .success(events.firstIndex(after: revision.previous)..<events.count)
    }

    /// Returns the change at an index from ``changeIndices(from:)``.
    public func change(at index: Int) -> Change {
        if let withCompleteHistory { return withCompleteHistory.change(at: index) }
        let event = events[index]
        let row = unsafe Row(event.record)
        return Change(revision: event.revision, time: event.time, row: row)
    }

    /// Returns the revision of the change at an index.
    public func changeRevision(at index: Int) -> Revision {
        if let withCompleteHistory { return withCompleteHistory.changeRevision(at: index) }
        return events[index].revision
    }

    /// Returns the key's version before the change at an index, or nil if the key did not exist.
    public func previousRow(at index: Int) -> Row? {
        if let withCompleteHistory { return withCompleteHistory.previousRow(at: index) }
        guard let superseded = unsafe events[index].superseded else { return nil }
        let record = unsafe superseded.takeUnretainedValue()
        return record.isTombstone ? nil : Row(record)
    }

    /// Returns the index after the last change that has the same revision as the change at `index`.
    public func endOfRevision(at index: Int) -> Int {
        if let withCompleteHistory { return withCompleteHistory.endOfRevision(at: index) }
        // Usually each revision has one change.
        if index + 1 == events.count || events[index + 1].revision != events[index].revision {
            return index + 1
        }
        return events.firstIndex(after: events[index].revision)
    }
}
