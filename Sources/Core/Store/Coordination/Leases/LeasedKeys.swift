import Primitives

// Keys attached to leases. An index with one row per attached key finds a lease's keys. After a very large
// deletion the index is cleaned up gradually, so a row counts only if its key is still attached to the same
// lease.

extension Limits {
    /// If a range deletion removes more leased keys than this, their index rows are removed incrementally by
    /// later commands. Changing this value would make replicas diverge.
    static let maxEagerDetachCount = 1_024
}

extension Keyspace {
    /// Returns the keys attached to a lease, in key order.
    public func keys(ofLease id: String, limit: Int = .max) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        forEachKey(ofLease: id) { row in
            guard keys.count < limit else { return false }
            let key = row.key
            if isReadable(key) { keys.append(key) }
            return true
        }
        return keys
    }

    /// Calls `body` in key order with the current version of each key attached to a lease, until it returns
    /// false.
    func forEachKey(ofLease id: String, _ body: (Row) -> Bool) {
        unsafe forEachVersion(ofLease: id) { unsafe body(Row($0)) }
    }

    /// Like `forEachKey`, but passes unretained records. Each is valid only while it is its key's current
    /// version.
    private func forEachVersion(ofLease id: String, _ body: (Unmanaged<Record>) -> Bool) {
        var cursor = unsafe SortedMap<ByKey>.Cursor(current)
        coordination.forEachRecord(RowKey(.leasedKey, id)) { row in
            let (id, key) = unsafe Self.parts(ofRow: row.key)
            guard let version = unsafe cursor.find(SearchKey(key)), unsafe Self.isLeased(version, by: id)
            else {
                return true
            }
            return unsafe body(version)
        }
    }

    private static func isLeased(_ version: Unmanaged<Record>?, by id: UnsafeRawBufferPointer) -> Bool {
        unsafe version?._withUnsafeGuaranteedRef { unsafe SearchKey.compare($0.lease, id) == 0 } ?? false
    }

    private static func parts(
        ofRow row: UnsafeRawBufferPointer
    ) -> (lease: UnsafeRawBufferPointer, key: UnsafeRawBufferPointer) {
        guard let end = unsafe row.firstIndex(of: 0) else {
            preconditionFailure("a row in the index of keys attached to leases has no lease id")
        }
        return unsafe (.init(rebasing: row[1..<end]), .init(rebasing: row[(end + 1)...]))
    }

    // MARK: Detaching keys

    /// Detaches a key from a lease.
    mutating func detach(_ key: UnsafeRawBufferPointer, fromLease id: UnsafeRawBufferPointer) {
        let id = unsafe String(decoding: id, as: UTF8.self)
        unsafe coordination.remove(RowKey(.leasedKey, id, key))
        endIfUnused(id)
    }

    /// Detaches the keys of a range deletion from their leases. `leased` is the number of deleted keys that
    /// had a lease.
    mutating func detach(_ deleted: [DeletedRecords], leased: Int) {
        guard leased <= Limits.maxEagerDetachCount || !rules.sweepsLeases else {
            _ = coordination.arm(.sweep(after: RowKey(.leasedKey)), milliseconds: 1)
            return
        }
        for records in deleted {
            records.forEach { if $0.leaseCount > 0 { unsafe detach($0.key, fromLease: $0.lease) } }
        }
    }

    /// Removes some of the stale rows that deleted keys left in the index of leased keys, starting after
    /// `last`.
    mutating func sweepLeasedKeys(after last: RowKey) {
        var rows: [RowKey] = []
        coordination.forEach(RowKey(.leasedKey), after: last) { row, _ in
            rows.append(row)
            return rows.count < Limits.sweepCount
        }
        for row in rows {
            unsafe row.withUnsafeBytes { row in
                let (id, key) = unsafe Self.parts(ofRow: row)
                if unsafe !Self.isLeased(current.find(SearchKey(key)), by: id) {
                    unsafe detach(key, fromLease: id)
                }
            }
        }
        if rows.count == Limits.sweepCount, let last = rows.last {
            _ = coordination.arm(.sweep(after: last), milliseconds: 1)
        }
    }

    // MARK: Ending leases

    /// An unretained reference to the current version of a key whose lease has ended.
    @unsafe private struct ExpiringKey {
        let version: Unmanaged<Record>
        let end: LeaseSettings.EndAction

        var searchKey: SearchKey { unsafe SortedMap<ByKey>.searchKey(version.toOpaque()) }
    }

    /// Deletes or detaches the keys of ended leases, at one revision and in key order. Returns the number of
    /// keys.
    mutating func endKeys(of leases: [Lease]) -> Int {
        var expiring: [ExpiringKey] = unsafe []
        var rows: [DeletedRecords] = []
        for lease in leases {
            unsafe forEachVersion(ofLease: lease.id) {
                unsafe expiring.append(ExpiringKey(version: $0, end: lease.settings.end))
                return true
            }
            rows += coordination.removeAll(RowKey(.leasedKey, lease.id))
        }
        let count = unsafe expiring.count
        guard count > 0 else { return 0 }
        revision = revision.next
        if leases.count > 1 {
            unsafe expiring.sort { unsafe SearchKey.compare($0.searchKey, $1.searchKey) < 0 }
        }
        var rest = unsafe expiring[...]
        while let end = unsafe rest.first?.end {
            let batch = unsafe rest.prefix(max(limits.deletionBatchSize, 1)).prefix { unsafe $0.end == end }
            let versions = unsafe batch.map { unsafe $0.version }
            switch end {
            case .delete: unsafe delete(versions, of: count)
            case .release: unsafe release(versions, of: count)
            }
            unsafe rest.removeFirst(batch.count)
        }
        backlog.freeLater(rows)
        return count
    }

    /// Deletes `versions`, a subset of the `count` keys whose leases ended in this command.
    private mutating func delete(_ versions: [Unmanaged<Record>], of count: Int) {
        unsafe current.removeAll(versions)
        let records = unsafe DeletedRecords(versions, endedWithLeases: true)
        records.forEach { retire($0, causeCount: $0.leaseCount) }
        recordChange(deleted: [records], count: count)
    }

    /// Rewrites `versions` without a lease. They are a subset of the `count` keys whose leases ended in this
    /// command.
    private mutating func release(_ versions: [Unmanaged<Record>], of count: Int) {
        let records = unsafe DeletedRecords(versions)
        var successors: [Row] = []
        records.forEach { old in
            let record = unsafe Record.make(
                key: old.key, value: old.value, createRevision: old.createRevision, modRevision: revision,
                version: old.version + 1, type: old.type)
            // `records` has taken over the reference to the replaced version.
            _ = unsafe current.exchange(record, at: current.position(at: SearchKey(old.key)))
            unsafe successors.append(Row(record))
            countAsHistory(old)
        }
        recordChange(rewritten: records, as: successors, count: count)
    }
}
