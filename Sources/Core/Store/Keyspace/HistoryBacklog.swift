import Primitives

// A write normally updates the current state and the revision history together. Adding hundreds of thousands
// of deleted keys to the revision history would block all requests, so that work goes into a backlog, and
// later changes queue behind it. No replicated decision depends on the backlog's progress.

/// An ordered list of records that were removed from a map together. The list keeps the records alive until
/// they are added to the revision history or freed.
@safe final class DeletedRecords: Sendable {
    /// `nonisolated(unsafe)` is safe because this list owns the records and they are immutable.
    nonisolated(unsafe) let all: [Unmanaged<Record>]
    /// Whether the keys were deleted because their leases ended.
    let endedWithLeases: Bool

    /// Creates the list, which takes ownership of the references in `records`.
    init(_ records: [Unmanaged<Record>], endedWithLeases: Bool = false) {
        unsafe all = unsafe records
        self.endedWithLeases = endedWithLeases
    }

    deinit { for index in unsafe all.indices { unsafe all[index].release() } }

    var count: Int { unsafe all.count }

    /// Calls `body` for each record, prefetching the upcoming records into the CPU cache.
    func forEach(_ body: (Record) -> Void) {
        for index in unsafe all.indices {
            let ahead = unsafe min(index + Prefetch.distance, all.count - 1)
            unsafe Prefetch.request(all[ahead].toOpaque(), lines: Prefetch.minLines)
            unsafe all[index]._withUnsafeGuaranteedRef { body($0) }
        }
    }
}

/// The queue of applied changes that have not yet been added to the revision history.
struct HistoryBacklog: Sendable {
    enum Entry: Sendable {
        /// A put, with the version that it replaced, if any.
        case written(Row, over: Row?)
        /// A deletion, with its tombstone.
        case deleted(Row, tombstone: Row)
        /// A bulk deletion whose tombstones have not been created yet.
        case range(DeletedRecords, Revision)
        /// A bulk rewrite, with the old and new versions.
        case rewritten(DeletedRecords, as: [Row])

        var count: Int {
            switch self {
            case .written, .deleted: 1
            case .range(let records, _), .rewritten(let records, _): records.count
            }
        }
    }

    private var parts: [(part: Entry, time: WallTime)?] = []
    private var next = 0
    /// The number of queued changes.
    private(set) var count = 0
    /// The number of single-key changes since the last call of ``takeRecent()``.
    private var recent = 0
    /// Records that are freed gradually as the backlog is processed. Their number never exceeds the number of
    /// queued changes.
    private var garbage: [DeletedRecords] = []
    private(set) var garbageCount = 0

    var isEmpty: Bool { count == 0 }

    mutating func append(_ part: Entry, at time: WallTime) {
        parts.append((part, time))
        count += part.count
        switch part {
        case .written, .deleted: recent += 1
        case .range, .rewritten: break
        }
    }

    /// Queues records to be freed incrementally as the backlog is processed, because freeing many records at
    /// once is slow.
    mutating func freeLater(_ records: [DeletedRecords]) {
        garbage += records
        garbageCount += records.reduce(0) { $0 + $1.count }
        freeGarbage()
    }

    private mutating func freeGarbage() {
        while garbageCount > count, let records = garbage.popLast() { garbageCount -= records.count }
    }

    mutating func takeFirst() -> (part: Entry, time: WallTime)? {
        guard next < parts.count, let first = parts[next].take() else { return nil }
        next += 1
        count -= first.part.count
        freeGarbage()
        if next == parts.count {
            parts = []
            next = 0
        }
        return first
    }

    mutating func takeRecent() -> Int {
        defer { recent = 0 }
        return recent
    }
}

extension Keyspace {
    /// Whether the revision history includes all applied changes. If not, a read at a past revision must
    /// first add the deferred changes to a copy of the keyspace.
    public var isHistoryComplete: Bool { backlog.isEmpty }

    /// Moves deferred changes into the revision history: about `limit`, plus two for each change made since
    /// the last call. The backlog therefore shrinks at any write rate.
    public mutating func continueHistory(_ limit: Int) {
        if !backlog.isEmpty { drainBacklog(limit + 2 * backlog.takeRecent()) }
    }

    /// Adds all deferred changes to the revision history.
    public mutating func completeHistory() { drainBacklog(.max) }

    /// A copy of the keyspace with all deferred changes added to its revision history, or nil if no changes
    /// are deferred.
    var withCompleteHistory: Keyspace? {
        guard !backlog.isEmpty else { return nil }
        var copy = self
        copy.completeHistory()
        return copy
    }

    mutating func drainBacklog(_ limit: Int) {
        var remaining = limit
        while remaining > 0, let (part, time) = backlog.takeFirst() {
            remaining -= part.count
            switch part {
            case .written(let row, let old):
                unsafe appendEvent(
                    written: .passUnretained(row.record), over: old.map { unsafe .passRetained($0.record) },
                    at: time)
            case .deleted(let old, let tombstone):
                unsafe appendEvent(
                    deleted: .passRetained(old.record), tombstone: .passRetained(tombstone.record), at: time)
            case .range(let records, let revision): appendEvent(deleted: records, by: revision, at: time)
            case .rewritten(let records, let rows): appendEvent(rewritten: records, as: rows, at: time)
            }
        }
    }

    // MARK: Single changes

    /// Records a put in the revision history. Takes ownership of the reference to `old`, the replaced
    /// version.
    mutating func recordChange(written record: Unmanaged<Record>, over old: Unmanaged<Record>?) {
        if isPlanted(.writeOvertakesBacklog) {
            return unsafe appendEvent(written: record, over: old, at: lastTime)
        }
        guard backlog.isEmpty else {
            let (row, old) = unsafe (Row(record), old.map { unsafe Row($0.takeRetainedValue()) })
            return backlog.append(.written(row, over: old), at: lastTime)
        }
        unsafe appendEvent(written: record, over: old, at: lastTime)
    }

    /// Records a deletion in the revision history. Takes ownership of the references to the key's last
    /// version and the tombstone.
    mutating func recordChange(deleted old: Unmanaged<Record>, tombstone: Unmanaged<Record>) {
        guard backlog.isEmpty else {
            let (row, tombstone) = unsafe (Row(old.takeRetainedValue()), Row(tombstone.takeRetainedValue()))
            return backlog.append(.deleted(row, tombstone: tombstone), at: lastTime)
        }
        unsafe appendEvent(deleted: old, tombstone: tombstone, at: lastTime)
    }

    private mutating func appendEvent(
        written record: Unmanaged<Record>, over old: Unmanaged<Record>?, at time: WallTime
    ) {
        unsafe record._withUnsafeGuaranteedRef { written in
            // If the key was deleted earlier, the put supersedes its tombstone.
            let tombstone =
                unsafe old == nil && deleted.count > 0 ? deleted.remove(at: SearchKey(written.key)) : nil
            unsafe events.append(
                revision: written.modRevision, time: time, record: record,
                superseded: old ?? tombstone.map { unsafe .passRetained($0) }, isDelete: false)
        }
    }

    private mutating func appendEvent(
        deleted old: Unmanaged<Record>, tombstone: Unmanaged<Record>, at time: WallTime
    ) {
        unsafe tombstone._withUnsafeGuaranteedRef { record in
            unsafe events.append(
                revision: record.modRevision, time: time, record: tombstone, superseded: old, isDelete: true)
            unsafe deleted.put(tombstone, at: deleted.position(at: SearchKey(record.key)))
        }
    }

    // MARK: Many keys

    /// Records a bulk deletion in the revision history, given the keys' last versions. A large deletion is
    /// queued in the backlog instead.
    mutating func recordChange(deleted parts: [DeletedRecords], count: Int) {
        for records in parts {
            if recordsImmediately(count) {
                appendEvent(deleted: records, by: revision, at: lastTime)
            } else {
                backlog.append(.range(records, revision), at: lastTime)
            }
        }
    }

    /// Records a rewrite of many keys in the revision history, given their old and new versions. A large
    /// rewrite is queued in the backlog instead.
    mutating func recordChange(rewritten records: DeletedRecords, as rows: [Row], count: Int) {
        guard recordsImmediately(count) else {
            return backlog.append(.rewritten(records, as: rows), at: lastTime)
        }
        appendEvent(rewritten: records, as: rows, at: lastTime)
    }

    private func recordsImmediately(_ count: Int) -> Bool {
        if isPlanted(.historyInOneTurn) { return backlog.isEmpty }
        return backlog.isEmpty && count <= limits.deletionBatchSize
    }

    private mutating func appendEvent(rewritten records: DeletedRecords, as rows: [Row], at time: WallTime) {
        for (index, row) in rows.enumerated() {
            unsafe appendEvent(
                written: .passUnretained(row.record), over: records.all[index].retain(), at: time)
        }
    }

    private mutating func appendEvent(
        deleted records: DeletedRecords, by revision: Revision, at time: WallTime
    ) {
        // Guess that each key's previous event is next to the preceding key's, because keys that are deleted
        // together were often written together.
        var guess: Int?
        var tombstones: [Unmanaged<Record>] = unsafe []
        unsafe tombstones.reserveCapacity(records.count)
        records.forEach { record in
            let tombstone = unsafe Record.tombstone(
                key: record.key, modRevision: revision, cause: records.endedWithLeases ? record.lease : nil)
            unsafe tombstones.append(tombstone)
            unsafe events.append(
                revision: revision, time: time, record: tombstone, superseded: .passRetained(record),
                isDelete: true, guess: guess)
            guess = events.previousIndexOfLast.map { $0 + 1 }
        }
        unsafe deleted.insertAll(tombstones)
    }
}
