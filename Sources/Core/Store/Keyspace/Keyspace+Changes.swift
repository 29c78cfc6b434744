public import Primitives

// Access to changes by index, for readers that resume where they stopped. An index is valid only until the
// next command, because compaction shifts them all.

extension Keyspace {
    /// Returns the indices of all changes from `revision` on, ordered by revision and key. The range is empty
    /// for a future revision. Fails if any of the changes were compacted.
    public func changePlaces(from revision: Revision) -> Result<Range<Int>, ReadError> {
        guard revision > compactRevision else {
            return .failure(.compacted(compact: compactRevision, current: self.revision))
        }
        if let completed { return completed.changePlaces(from: revision) }
        return .success(events.firstPlace(after: revision.previous)..<events.count)
    }

    /// Returns the change at an index from ``changeIndices(from:)``.
    public func change(at place: Int) -> Change {
        if let completed { return completed.change(at: place) }
        let event = events[place]
        let row = unsafe Row(event.record)
        return Change(revision: event.revision, time: event.time, row: row)
    }

    /// Returns the revision of the change at an index.
    public func changeRevision(at place: Int) -> Revision {
        if let completed { return completed.changeRevision(at: place) }
        return events[place].revision
    }

    /// Returns the key's version before the change at an index, or nil if the key did not exist.
    public func previousRow(at place: Int) -> Row? {
        if let completed { return completed.previousRow(at: place) }
        guard let superseded = unsafe events[place].superseded else { return nil }
        let record = unsafe superseded.takeUnretainedValue()
        return record.isTombstone ? nil : Row(record)
    }

    /// Returns the index after the last change that has the same revision as the change at `index`.
    public func endOfRevision(at place: Int) -> Int {
        if let completed { return completed.endOfRevision(at: place) }
        // Usually each revision has one change.
        if place + 1 == events.count || events[place + 1].revision != events[place].revision {
            return place + 1
        }
        return events.firstPlace(after: events[place].revision)
    }
}
