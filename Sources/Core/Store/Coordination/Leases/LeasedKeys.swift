import Primitives

// The keys under a lease. Each has a row, by which the lease finds it. A deletion of very many keys leaves
// their rows to a sweep, a few with each command: so a row counts only while its key names the same lease.

extension Limits {
    /// A deleted range with more keys under leases leaves their rows to a sweep. States depend on it.
    static let detachedAtOnce = 1_024
}

extension Keyspace {
    /// The keys that end with a lease, in their order.
    public func keys(ofLease id: String, limit: Int = .max) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        forEachKey(ofLease: id) { row in
            guard keys.count < limit else { return false }
            let key = row.key
            if shows(key) { keys.append(key) }
            return true
        }
        return keys
    }

    /// Calls `body` with the current version of each key under a lease, in their order, until it says false.
    func forEachKey(ofLease id: String, _ body: (Row) -> Bool) {
        unsafe forEachVersion(ofLease: id) { unsafe body(Row($0)) }
    }

    /// The same with versions that are lent: they live as long as they are current.
    private func forEachVersion(ofLease id: String, _ body: (Unmanaged<Record>) -> Bool) {
        var cursor = unsafe SortedMap<ByKey>.Cursor(current)
        coordination.forEachRecord(RowKey(.leasedKey, id)) { row in
            let (id, key) = unsafe Self.parts(ofRow: row.key)
            guard let version = unsafe cursor.find(Place(key)), unsafe Self.isLeased(version, by: id) else {
                return true
            }
            return unsafe body(version)
        }
    }

    private static func isLeased(_ version: Unmanaged<Record>?, by id: UnsafeRawBufferPointer) -> Bool {
        unsafe version?._withUnsafeGuaranteedRef { unsafe Place.compare($0.lease, id) == 0 } ?? false
    }

    private static func parts(
        ofRow row: UnsafeRawBufferPointer
    ) -> (lease: UnsafeRawBufferPointer, key: UnsafeRawBufferPointer) {
        guard let end = unsafe row.firstIndex(of: 0) else { preconditionFailure("a row without a lease") }
        return unsafe (.init(rebasing: row[1..<end]), .init(rebasing: row[(end + 1)...]))
    }

    // MARK: Keys that leave their leases

    /// A key is not under this lease any more.
    mutating func detach(_ key: UnsafeRawBufferPointer, fromLease id: UnsafeRawBufferPointer) {
        let id = unsafe String(decoding: id, as: UTF8.self)
        unsafe coordination.remove(RowKey(.leasedKey, id, key))
        endIfUnused(id)
    }

    /// Keys were deleted together, of which so many were under leases.
    mutating func detach(_ deleted: [DeletedRecords], leased: Int) {
        guard leased <= Limits.detachedAtOnce || agreedLevel < .sweptLeases else {
            _ = coordination.arm(.sweep(after: RowKey(.leasedKey)), milliseconds: 1)
            return
        }
        for records in deleted {
            records.forEach { if $0.leaseCount > 0 { unsafe detach($0.key, fromLease: $0.lease) } }
        }
    }

    /// Takes out the next few rows that deleted keys have left behind.
    mutating func sweepLeasedKeys(after last: RowKey) {
        var rows: [RowKey] = []
        coordination.forEach(RowKey(.leasedKey), after: last) { row, _ in
            rows.append(row)
            return rows.count < Limits.sweepCount
        }
        for row in rows {
            unsafe row.bytes.withUnsafeBytes { row in
                let (id, key) = unsafe Self.parts(ofRow: row)
                if unsafe !Self.isLeased(current.find(Place(key)), by: id) {
                    unsafe detach(key, fromLease: id)
                }
            }
        }
        if rows.count == Limits.sweepCount, let last = rows.last {
            _ = coordination.arm(.sweep(after: last), milliseconds: 1)
        }
    }

    // MARK: Leases that end

    /// The current version of a key whose lease has ended; it is lent.
    @unsafe private struct Ending {
        let version: Unmanaged<Record>
        let end: LeaseTerms.End

        var place: Place { unsafe SortedMap<ByKey>.place(version.toOpaque()) }
    }

    /// Deletes or releases the keys of leases that have ended, at one revision and in the order of the keys.
    /// Answers how many there were.
    mutating func endKeys(of leases: [Lease]) -> Int {
        var endings: [Ending] = unsafe []
        var rows: [DeletedRecords] = []
        for lease in leases {
            unsafe forEachVersion(ofLease: lease.id) {
                unsafe endings.append(Ending(version: $0, end: lease.terms.end))
                return true
            }
            rows += coordination.removeAll(RowKey(.leasedKey, lease.id))
        }
        let count = unsafe endings.count
        guard count > 0 else { return 0 }
        revision = revision.next
        if leases.count > 1 { unsafe endings.sort { unsafe Place.compare($0.place, $1.place) < 0 } }
        var rest = unsafe endings[...]
        while let end = unsafe rest.first?.end {
            let part = unsafe rest.prefix(max(limits.deletionsAtOnce, 1)).prefix { unsafe $0.end == end }
            let versions = unsafe part.map { unsafe $0.version }
            switch end {
            case .delete: unsafe delete(versions, of: count)
            case .release: unsafe release(versions, of: count)
            }
            unsafe rest.removeFirst(part.count)
        }
        backlog.freeLater(rows)
        return count
    }

    /// Deletes some of `count` keys that end together.
    private mutating func delete(_ versions: [Unmanaged<Record>], of count: Int) {
        unsafe current.removeAll(versions)
        let records = unsafe DeletedRecords(versions, endedWithLeases: true)
        records.forEach { retire($0, causeCount: $0.leaseCount) }
        remember(deleted: [records], count: count)
    }

    /// Writes some of `count` keys that end together once more, under no lease.
    private mutating func release(_ versions: [Unmanaged<Record>], of count: Int) {
        let records = unsafe DeletedRecords(versions)
        var successors: [Row] = []
        records.forEach { old in
            let record = unsafe Record.make(
                key: old.key, value: old.value, createRevision: old.createRevision, modRevision: revision,
                version: old.version + 1, type: old.type)
            unsafe current.put(record, at: current.spot(at: Place(old.key)))
            unsafe successors.append(Row(record))
            keep(old)
        }
        remember(rewritten: records, as: successors, count: count)
    }
}
