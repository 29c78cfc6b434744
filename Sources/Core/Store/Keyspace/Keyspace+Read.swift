public import Primitives

// Reads at the current revision use only the map of current versions. Reads at an older revision walk back
// from each key's newest version, which is either in that map or a tombstone.

/// A page of a range read.
public struct Page: Sendable {
    /// The revision at which the range was read.
    public let revision: Revision
    /// The rows in the requested order.
    public let rows: [Row]
    /// Whether more rows follow. The last key is the cursor for the next page.
    public let more: Bool
    /// Copies of the rows.
    public var items: [Item] { rows.map(\.item) }
}

extension Keyspace {
    /// Returns the key's version at a revision (the current one by default), or nil if it did not exist then.
    public func get(_ key: [UInt8], at revision: Revision? = nil) -> Result<Item?, ReadError> {
        row(key, at: revision).map { $0?.item }
    }

    /// Like ``get(_:at:)``, but without copying.
    public func row(_ key: [UInt8], at revision: Revision? = nil) -> Result<Row?, ReadError> {
        if let error = readError(at: revision) { return .failure(error) }
        guard isReadable(key) else { return .success(nil) }
        return unsafe key.withUnsafeBytes { key in
            guard let revision, revision < self.revision else {
                return unsafe .success(current.find(SearchKey(key)).map { unsafe Row($0) })
            }
            if let withCompleteHistory { return unsafe withCompleteHistory.row([UInt8](key), at: revision) }
            let record = unsafe newest(key).flatMap { version(of: $0, at: revision) }
            return .success(record.map { Row($0) })
        }
    }

    /// Returns a page of a range, in ascending key order unless `descending`.
    ///
    /// `cursor` is the last key of the previous page. Pages are consistent if all are read at the first one's
    /// revision. Pass false for `prefetchesValues` if the values are not read, or are prefetched later.
    public func range(
        _ range: KeyRange, at revision: Revision? = nil, limit: Int = .max, after cursor: [UInt8]? = nil,
        descending: Bool = false, prefetchesValues: Bool = true
    ) -> Result<Page, ReadError> {
        var rows: [Row] = []
        rows.reserveCapacity(min(limit, count, 1000))
        var more = false
        let result = forEach(
            in: range, at: revision, after: cursor, descending: descending, withValues: prefetchesValues
        ) { row in
            guard rows.count < limit else {
                more = true
                return false
            }
            rows.append(row)
            return true
        }
        return result.map { Page(revision: revision ?? self.revision, rows: rows, more: more) }
    }

    /// Calls `body` for each key of a range in order, without copying, until it returns false.
    ///
    /// Pass false for `withValues` if `body` does not read the values, which saves prefetching them.
    public func forEach(
        in range: KeyRange, at revision: Revision? = nil, after cursor: [UInt8]? = nil,
        descending: Bool = false, withValues: Bool = true, _ body: (Row) -> Bool
    ) -> Result<Void, ReadError> {
        if let error = readError(at: revision) { return .failure(error) }
        let range = range.continued(after: cursor, descending: descending)
        if let revision, revision < self.revision, let withCompleteHistory {
            return withCompleteHistory.forEach(in: range, at: revision, descending: descending, body)
        }
        var shouldContinue = true
        func visit(_ record: Record) -> Bool {
            shouldContinue = body(Row(record))
            return shouldContinue
        }
        for part in readableParts(of: range, descending: descending) where shouldContinue {
            unsafe part.withSearchKeys { start, end in
                if let revision, revision < self.revision {
                    unsafe scanPast(from: start, to: end, at: revision, descending: descending, visit)
                } else {
                    let lines = withValues ? averageCacheLines : Prefetch.minLines
                    unsafe current.scan(from: start, to: end, descending: descending, lines: lines, visit)
                }
            }
        }
        return .success(())
    }

    /// Returns the number of keys in a range. At the current revision it visits only the leaves, each with up
    /// to 64 keys.
    public func countKeys(in range: KeyRange, at revision: Revision? = nil) -> Result<Int, ReadError> {
        if let error = readError(at: revision) { return .failure(error) }
        if let revision, revision < self.revision, let withCompleteHistory {
            return withCompleteHistory.countKeys(in: range, at: revision)
        }
        let counts = readableParts(of: range).map { part in
            unsafe part.withSearchKeys { start, end in
                guard let revision, revision < self.revision else {
                    return unsafe current.count(from: start, to: end)
                }
                var count = 0
                unsafe scanPast(from: start, to: end, at: revision, descending: false) { _ in
                    count += 1
                    return true
                }
                return count
            }
        }
        return .success(counts.reduce(0, +))
    }

    /// The average number of cache lines per record.
    var averageCacheLines: Int { Prefetch.lines(Record.headerSize + logicalBytes / max(1, count)) }

    /// Returns the reason that a revision cannot be read, or nil if it can.
    public func readError(at revision: Revision?) -> ReadError? {
        guard let revision else { return nil }
        if revision > self.revision { return .future(current: self.revision) }
        if revision < compactRevision { return .compacted(compact: compactRevision, current: self.revision) }
        return nil
    }

    /// Returns a key's newest version, or its tombstone if the key was deleted and the deletion has not been
    /// compacted.
    func newest(_ key: UnsafeRawBufferPointer) -> Record? {
        if let record = unsafe current.find(SearchKey(key)) { return unsafe record.takeUnretainedValue() }
        guard deleted.count > 0 else { return nil }
        return unsafe deleted.find(SearchKey(key))?.takeUnretainedValue()
    }

    /// Returns the version of a key at a revision, or nil if it did not exist then. `head` is the newest
    /// version.
    private func version(of head: Record, at revision: Revision) -> Record? {
        let record = head.modRevision <= revision ? head : events.version(of: head, notAfter: revision)
        return record.flatMap { $0.isTombstone ? nil : $0 }
    }

    /// Scans a range as it was at an earlier revision, including keys that have since been deleted.
    private func scanPast(
        from start: SearchKey, to end: SearchKey?, at revision: Revision, descending: Bool,
        _ body: (Record) -> Bool
    ) {
        unsafe scanHeads(from: start, to: end, descending: descending) { head in
            version(of: head, at: revision).map(body) ?? true
        }
    }

    /// Scans the current versions and the tombstones, merged in key order.
    func scanHeads(from start: SearchKey, to end: SearchKey?, descending: Bool, _ body: (Record) -> Bool) {
        withExtendedLifetime(self) {
            var present = unsafe SortedMap<ByKey>.Cursor(current)
            var absent = unsafe SortedMap<ByKey>.Cursor(deleted)
            if descending {
                unsafe present.seek(before: end)
                unsafe absent.seek(before: end)
            } else {
                unsafe present.seek(atOrAfter: start)
                unsafe absent.seek(atOrAfter: start)
            }
            func isInside(_ key: SearchKey) -> Bool {
                if descending { return unsafe SearchKey.compare(key, start) >= 0 }
                return unsafe end.map { unsafe SearchKey.compare(key, $0) < 0 } ?? true
            }
            while true {
                let a = unsafe present.searchKey.flatMap { unsafe isInside($0) ? $0 : nil }
                let b = unsafe absent.searchKey.flatMap { unsafe isInside($0) ? $0 : nil }
                let isPresentNext: Bool
                switch unsafe (a, b) {
                case (nil, nil): return
                case (_?, nil): isPresentNext = true
                case (nil, _?): isPresentNext = false
                case (let a?, let b?): isPresentNext = unsafe (SearchKey.compare(a, b) < 0) != descending
                }
                let head = unsafe isPresentNext ? present.element! : absent.element!
                let shouldContinue = unsafe head._withUnsafeGuaranteedRef { body($0) }
                guard shouldContinue else { return }
                if isPresentNext {
                    if descending { unsafe present.previous() } else { unsafe present.next() }
                } else {
                    if descending { unsafe absent.previous() } else { unsafe absent.next() }
                }
            }
        }
    }
}

extension KeyRange {
    /// Returns the rest of the range after a cursor.
    func continued(after cursor: [UInt8]?, descending: Bool) -> KeyRange {
        guard let cursor else { return self }
        if descending {
            let isBeyond = end.map { !cursor.lexicographicallyPrecedes($0) } ?? false
            return isBeyond ? self : KeyRange(start: start, end: cursor)
        }
        return cursor.lexicographicallyPrecedes(start) ? self : KeyRange(start: cursor + [0], end: end)
    }

    /// Calls `body` with the bounds as borrowed search keys.
    func withSearchKeys<Result>(_ body: (SearchKey, SearchKey?) -> Result) -> Result {
        unsafe start.withUnsafeBytes { start in
            guard let end else { return unsafe body(SearchKey(start), nil) }
            return unsafe end.withUnsafeBytes { unsafe body(SearchKey(start), SearchKey($0)) }
        }
    }
}
