public import Primitives

// The revision history is compacted without a background task: each command frees a few expired versions.
// Expiry depends only on the log, so all replicas free the same versions at the same log entry.

extension Keyspace {
    /// Frees some expired key versions after a command that changed `added` keys.
    mutating func freeHistory(added: Int) {
        freeHistory(steps: min(limits.stepsPerCommand + 2 * added, limits.maximumStepsPerCommand))
    }

    /// Removes up to `steps` expired changes from the revision history.
    mutating func freeHistory(steps: Int) {
        var steps: Int = steps
        var next = oldestEvent()
        while steps > 0, let oldest = next {
            if !isCompacted(oldest.revision) {
                guard isDue(oldest.revision, oldest.time, at: lastTime) else { return }
                setCompactRevision(oldest.revision)
            }
            if oldest.isDelete, rules.recordsCompactedDeletions {
                recordCompactedDeletion(of: unsafe Row(oldest.record).key, at: oldest.revision)
            }
            free(oldest)
            events.removeFirst()
            steps -= 1
            next = oldestEvent()
            if next?.time != oldest.time, oldest.revision == compactRevision, rules.recordsTimeOfCompaction {
                setCompactTime(oldest.time)
            }
            if next?.revision == oldest.revision, rules.compactsWriteOrder {
                coordination.remove(RowKey(.writeOrder, oldest.revision.rawValue))
            }
        }
    }

    mutating func setCompactRevision(_ revision: Revision, keepsChanges: Bool = false) {
        compactRevision = revision
        guard keepsChanges != keepsCompactRevision else { return }
        keepsCompactRevision = keepsChanges
        let row = RowKey(.keepsCompactRevision)
        if keepsChanges { coordination.set(row) } else { coordination.remove(row) }
    }

    /// The oldest revision whose changes are all retained.
    package var firstRetainedRevision: Revision {
        keepsCompactRevision ? compactRevision : compactRevision.next
    }

    private func isCompacted(_ revision: Revision) -> Bool { revision < firstRetainedRevision }

    private mutating func oldestEvent() -> Event? {
        if events.count == 0 { drainBacklog(1) }
        return events.first
    }

    /// Returns whether old key versions are waiting to be freed, because they are compacted or exceed the
    /// retention limits at `time`. Applying a no-op command would free some.
    public func hasHistoryToFree(at time: WallTime) -> Bool {
        guard let oldest = events.first else { return false }
        return isCompacted(oldest.revision) || isDue(oldest.revision, oldest.time, at: time)
    }

    /// The revision to compact to in order to discard about half of the revision history. Nil if the history
    /// is empty or some changes have not been added to it yet.
    public var middleOfHistory: Revision? {
        guard isHistoryComplete else { return nil }
        let first = events.firstIndex(after: firstRetainedRevision.previous)
        guard first < events.count else { return nil }
        return events[first + (events.count - first) / 2].revision
    }

    private func isDue(_ changed: Revision, _ time: WallTime, at now: WallTime) -> Bool {
        let newer = revision - changed
        if newer >= historyBounds.maximumRevisions || historyBytes > Int(clamping: historyBounds.maximumBytes)
        {
            return true
        }
        if sizeLimit.isSet, historyExceedsSizeLimit(oldest: now.milliseconds - time.milliseconds) {
            return true
        }
        guard newer >= historyBounds.minimumRevisions else { return false }
        return now.milliseconds - time.milliseconds >= historyBounds.maximumAge
    }

    /// Frees the records that become unreadable when an event is compacted: the version that it superseded
    /// and, for a deletion, its tombstone.
    mutating func free(_ event: Event) {
        if let old = unsafe event.superseded {
            unsafe old._withUnsafeGuaranteedRef { if !$0.isTombstone { subtractFromHistory($0) } }
        }
        if event.isDelete {
            let tombstone = unsafe event.record.takeUnretainedValue()
            subtractFromHistory(tombstone)
            // Remove the tombstone only if it is still the key's latest state. If the key was written again,
            // the later event owns the tombstone.
            let newest = unsafe deleted.find(SearchKey(tombstone.key))?.takeUnretainedValue()
            if newest === tombstone { unsafe deleted.removeExisting(at: SearchKey(tombstone.key)).release() }
        }
    }

    private mutating func subtractFromHistory(_ record: Record) {
        historyBytes -= record.cost
        historyCount -= 1
    }
}
