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
        coordination.forEachRecord(RowKey(.leasedKey, id)) { row in
            unsafe leasedVersion(row.key).map(body) ?? true
        }
    }

    /// The version that a row stands for; nil if the row was left behind.
    private func leasedVersion(_ row: UnsafeRawBufferPointer) -> Row? {
        let (id, key) = unsafe Self.parts(ofRow: row)
        guard let record = unsafe current.find(Place(key))?.takeUnretainedValue(),
            unsafe Place.compare(record.lease, id) == 0
        else { return nil }
        return Row(record)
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
                if unsafe leasedVersion(row) == nil { unsafe detach(key, fromLease: id) }
            }
        }
        if rows.count == Limits.sweepCount, let last = rows.last {
            _ = coordination.arm(.sweep(after: last), milliseconds: 1)
        }
    }

    // MARK: Leases that end

    /// Deletes or releases the keys of leases that have ended, at one revision and in the order of the keys.
    /// Answers how many there were.
    mutating func endKeys(of leases: [Lease]) -> Int {
        var doomed: [(version: Row, end: LeaseTerms.End)] = []
        for lease in leases {
            forEachKey(ofLease: lease.id) {
                doomed.append(($0, lease.terms.end))
                return true
            }
            coordination.removeAll(RowKey(.leasedKey, lease.id))
        }
        guard !doomed.isEmpty else { return 0 }
        revision = revision.next
        if leases.count > 1 {
            doomed.sort { unsafe Place.compare($0.version.record.key, $1.version.record.key) < 0 }
        }
        var rest = doomed[...]
        while let (version, end) = rest.first {
            guard end == .delete else {
                _ = unsafe write(key: version.record.key, value: version.record.value, isDetached: true)
                rest.removeFirst()
                continue
            }
            let part = rest.prefix(max(limits.deletionsAtOnce, 1)).prefix { $0.end == .delete }
            let records = unsafe DeletedRecords(takeOut(part.map(\.version)), endedWithLeases: true)
            records.forEach { retire($0, causeCount: $0.leaseCount) }
            remember(deleted: [records], count: doomed.count)
            rest.removeFirst(part.count)
        }
        return doomed.count
    }

    /// Takes versions out of the current ones: a leaf at a time, if no other key stands between them.
    private mutating func takeOut(_ versions: [Row]) -> [Unmanaged<Record>] {
        var seen = 0
        unsafe current.scan(from: Place(versions[0].record.key), to: nil) { record in
            guard unsafe record === versions[seen].record else { return false }
            seen += 1
            return seen < versions.count
        }
        guard seen == versions.count else {
            return unsafe versions.map { unsafe current.removeExisting(at: Place($0.record.key)) }
        }
        let range = KeyRange(start: versions[0].key, end: versions[seen - 1].key + [0])
        return unsafe range.withPlaces { unsafe current.removeAll(from: $0, to: $1)[0] }
    }
}
