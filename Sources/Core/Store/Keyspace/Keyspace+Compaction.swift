public import Primitives

// History is bounded without a background task: each command frees a few versions that are due. What is due
// depends on nothing but commands, so that replicas free the same versions at the same entry.

extension Keyspace {
    /// Frees some of the history that is due, after a command that added `added` changes.
    mutating func freeHistory(added: Int) {
        var steps = min(limits.stepsPerCommand + 2 * added, limits.maximumStepsPerCommand)
        while steps > 0, let oldest = oldestEvent() {
            if oldest.revision > compactRevision {
                guard isDue(oldest.revision, oldest.time, at: lastTime) else { return }
                compactRevision = oldest.revision
            }
            free(oldest)
            events.removeFirst()
            steps -= 1
        }
    }

    private mutating func oldestEvent() -> Event? {
        if events.count == 0 { putIntoHistory(1) }
        return events.first
    }

    /// Whether a command that does nothing would free something: history that nobody can read any more, or
    /// that is more than was to be kept at that time.
    public func hasHistoryToFree(at time: WallTime) -> Bool {
        guard let oldest = events.first else { return false }
        return oldest.revision <= compactRevision || isDue(oldest.revision, oldest.time, at: time)
    }

    /// The revision at which to compact so that about half of the changes that can be read are given up; nil
    /// if there is nothing to give up, or it is not all there yet.
    public var middleOfHistory: Revision? {
        guard isHistoryComplete else { return nil }
        let first = events.firstPlace(after: compactRevision)
        guard first < events.count else { return nil }
        return events[first + (events.count - first) / 2].revision
    }

    private func isDue(_ changed: Revision, _ time: WallTime, at now: WallTime) -> Bool {
        let newer = revision - changed
        if newer >= historyBounds.maximumRevisions || historyBytes > Int(clamping: historyBounds.maximumBytes)
        {
            return true
        }
        guard newer >= historyBounds.minimumRevisions else { return false }
        return now.milliseconds - time.milliseconds >= historyBounds.maximumAge
    }

    /// Frees what nobody can read any more once the change itself is below the compact revision: the
    /// version it superseded and, if it was a deletion, its own mark.
    mutating func free(_ event: Event) {
        if let old = unsafe event.superseded {
            unsafe old._withUnsafeGuaranteedRef { if !$0.isTombstone { forget($0) } }
        }
        if event.isDelete {
            let mark = unsafe event.record.takeUnretainedValue()
            forget(mark)
            // If the key was written again, the change that did it holds the mark.
            let newest = unsafe deleted.find(Place(mark.key))?.takeUnretainedValue()
            if newest === mark { unsafe deleted.removeExisting(at: Place(mark.key)).release() }
        }
    }

    private mutating func forget(_ record: Record) {
        historyBytes -= record.cost
        historyCount -= 1
    }
}
