public import Primitives

extension Keyspace {
    /// How far, at least, a restored cluster's revision and fencing token counter jump past the values in the
    /// backup. Used when the new values cannot be derived from the clock.
    public static let countersBetweenHistories: UInt64 = 1_000_000_000

    /// Reverts all keys to their versions at `time`, and drops the revision history. Other resources, such as
    /// locks, are unchanged. A key whose lease has ended is not restored.
    ///
    /// Returns false, and changes nothing, if the revision history does not reach back to `time`.
    public mutating func revertKeys(to time: WallTime) -> Bool {
        guard let past = revision(notAfter: time),
            case .success(let page) = differences(in: .all, from: past, to: revision)
        else { return false }
        let last = revision
        revision = revision.next
        var reverted: [Row] = []
        for difference in page.items {
            if let old = difference.old, old.lease.map({ lease($0) != nil }) ?? true {
                write(copyOf: old)
                reverted.append(old)
            } else if difference.new != nil {
                unsafe difference.key.withUnsafeBytes { _ = unsafe erase($0) }
            }
        }
        // Undo the revision increment, and put the reverted keys back with their original revisions. The
        // original cluster may have used the next revision for a different write.
        revision = last
        dropHistory()
        for row in reverted { unsafe current.insert(row.record) }
        return true
    }

    /// Writes a version's key, value and metadata at ``revision``, which the caller has already incremented.
    mutating func write(copyOf row: Row) {
        let record = unsafe row.record
        defer { withExtendedLifetime(record) {} }
        _ = unsafe write(
            key: record.key, value: record.value, type: record.type, lease: record.lease, keepsSession: false)
    }

    /// Turns this state into the initial state of a cluster restored from a backup. Old key versions are
    /// dropped, so a client that resumes from an old revision gets the error `compacted`.
    ///
    /// An older backup rises to ``FormatLevel/oldestServed``, which every member can read.
    public mutating func beginNewHistory() {
        dropOldClusterState()
        _ = agree(on: .oldestServed)
        recordRestoreOrigin()
        forgetBackups()
        delayLocksAfterRestore()
        setHistory(HistoryStamp(origin: max(1, digest)))
    }

    private mutating func dropOldClusterState() {
        shards = CarriedShards()
        dropHistory()
        setMirroredVersion(nil)
        for user in access.revokedLogins.keys { setRevokedLogins(nil, of: user) }
        coordination.remove(RowKey(.clockSteps))
        // The restored catalogue sets the limit again.
        sizeLimit = SizeLimit()
        coordination.remove(RowKey(.sizeLimit))
        coordination.remove(RowKey(.quotaShares))
        divideQuotas()
        if isPlanted(.newClusterKeepsMembers) { return }
        clearMembers()
    }

    /// The first revision after the cluster was restored from a backup, or zero if it was not restored. Lower
    /// revisions were issued before the restore, and the keys' values at those revisions are unknown.
    public var firstRevision: Revision {
        history.origin == nil ? .zero : coordination.singleton(.firstRevision, or: Revision.zero) ?? .zero
    }

    mutating func setHistory(_ stamp: HistoryStamp) {
        coordination.set(RowKey(.history), stamp)
        history = stamp
    }

    /// Advances the revision and the sequence counter from which all fencing tokens, ids and receipts are
    /// allocated.
    mutating func advanceCounters(to next: (UInt64) -> UInt64) {
        dropHistory()
        revision = Revision(next(revision.rawValue))
        compactRevision = revision
        resetCompactedDeletions()
        coordination.lastNumber = next(coordination.lastToken)
        coordination.removeTokenSeed()
        advanceRegistryIndexes()
    }

    mutating func dropHistory() {
        completeHistory()
        while let oldest = events.first {
            free(oldest)
            events.removeFirst()
        }
        _ = coordination.removeAll(RowKey(.writeOrder))
        setCompactRevision(revision)
        resetCompactedDeletions()
    }
}
