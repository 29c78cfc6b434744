import Primitives

// The data that `CheckpointReader` accumulates. Every number is validated, because correct checksums do not
// prove that the contents are valid.

/// The records and revision times read from a checkpoint so far.
struct CheckpointContents: Sendable {
    /// The last value of the shared counter from which fencing tokens, ids and queue receipts are allocated.
    var lastNumber: UInt64 = 0
    /// The store revision in the checkpoint's header. No record may have a higher revision.
    var revision: UInt64 = 0
    /// The revision of the oldest retained change, or 0 if there is none.
    var oldestRevision: UInt64 = 0
    var oldestKey: [UInt8] = []

    private var items = SortedMap<ByKey>.Builder()
    private var itemCount = 0
    var requests = RequestLog()
    var relayedWrites: DuplicateFilter = DuplicateFilter()
    private var rows = SortedMap<ByKey>.Builder()
    private var rowCount = 0
    private var rowBytes = 0
    private var logicalBytes = 0
    /// Superseded versions and tombstones, ordered by key and revision. `nonisolated(unsafe)` is safe because
    /// a `Record` is immutable.
    nonisolated(unsafe) private var history: [Record] = []
    private var historyBytes = 0
    /// The current records of the keys whose latest change has not been compacted, in key order.
    /// `nonisolated(unsafe)` is safe because a `Record` is immutable.
    nonisolated(unsafe) private var changedItems: [Record] = []
    private var changeCount = 0
    private var times: [(revision: UInt64, time: Int64, count: Int)] = []

    mutating func readItems(_ reader: inout RawReader) throws(ByteReaderError) {
        while unsafe !reader.isAtEnd {
            let record = try unsafe readRecord(&reader)
            guard !record.isTombstone, items.append(record) else { throw .malformed }
            itemCount += 1
            logicalBytes += record.keyCount + record.valueCount
            guard isRetained(record) else { continue }
            unsafe changedItems.append(record)
            changeCount += 1
        }
    }

    mutating func readHistory(_ reader: inout RawReader) throws(ByteReaderError) {
        while unsafe !reader.isAtEnd {
            let record = try unsafe readRecord(&reader)
            if let last = unsafe history.last {
                let order = unsafe SearchKey.compare(last.key, record.key)
                guard order < 0 || order == 0 && last.modRevision < record.modRevision else {
                    throw .malformed
                }
            }
            unsafe history.append(record)
            historyBytes += record.cost
            if isRetained(record) { changeCount += 1 }
        }
    }

    mutating func readRequests(_ reader: inout RawReader) throws(ByteReaderError) {
        try unsafe requests.read(&reader)
    }

    mutating func readRows(_ reader: inout RawReader) throws(ByteReaderError) {
        while unsafe !reader.isAtEnd {
            let key = try unsafe reader.sized(upTo: Limits.keyBytes)
            let value = try unsafe reader.sized(upTo: Limits.valueBytes)
            guard let kind = unsafe key.first, RowKind(rawValue: kind) != nil else { throw .malformed }
            let record = unsafe Record.make(
                key: key, value: value, createRevision: .zero, modRevision: .zero, version: 1
            ).takeRetainedValue()
            guard rows.append(record) else { throw .malformed }
            rowCount += 1
            rowBytes += key.count + value.count
        }
    }

    private func readRecord(_ reader: inout RawReader) throws(ByteReaderError) -> Record {
        var keyCount = try unsafe reader.count(upTo: 2 * Limits.keyBytes + 1)
        let hasMetadata = keyCount & 1 == 1
        keyCount >>= 1
        guard keyCount <= Limits.keyBytes else { throw .malformed }
        let valueCount = try unsafe reader.count(upTo: Limits.valueBytes)
        let version = try unsafe reader.varint()
        let modRevision = try unsafe reader.varint()
        let age = try unsafe reader.varint()
        guard keyCount > 0, modRevision > 0, modRevision <= revision, age <= modRevision,
            version > 0 ? age < modRevision : age == modRevision && valueCount == 0
        else { throw .malformed }
        let key = unsafe try reader.raw(keyCount)
        let value = unsafe try reader.raw(valueCount)
        // The metadata is the lease id, optionally followed by a zero byte and the content type.
        let metadata =
            unsafe hasMetadata
            ? try reader.sized(upTo: Limits.leaseIDBytes + 1 + Limits.contentTypeBytes) : nil
        guard unsafe metadata?.isEmpty != true else { throw .malformed }
        let end = unsafe metadata?.firstIndex(of: 0)
        let lease = unsafe metadata.map { unsafe UnsafeRawBufferPointer(rebasing: $0[..<(end ?? $0.count)]) }
        let type = unsafe end.map { unsafe UnsafeRawBufferPointer(rebasing: metadata![($0 + 1)...]) }
        guard unsafe lease?.count ?? 0 <= Limits.leaseIDBytes,
            unsafe type?.count ?? 1 <= Limits.contentTypeBytes,
            unsafe type?.isEmpty != true
        else { throw .malformed }
        return unsafe Record.make(
            key: key, value: value, createRevision: Revision(modRevision - age),
            modRevision: Revision(modRevision), version: version, lease: lease, type: type
        ).takeRetainedValue()
    }

    /// Returns whether the write that created a record is still in the revision history (has not been
    /// compacted).
    private func isRetained(_ record: Record) -> Bool {
        guard oldestRevision > 0, record.modRevision.rawValue >= oldestRevision else { return false }
        guard record.modRevision.rawValue == oldestRevision else { return true }
        return unsafe oldestKey.withUnsafeBytes { unsafe SearchKey.compare(record.key, $0) >= 0 }
    }

    mutating func readTimes(_ reader: inout RawReader) throws(ByteReaderError) {
        var (revision, time): (UInt64, Int64) = (0, 0)
        while unsafe !reader.isAtEnd {
            let (next, overflow) = unsafe revision.addingReportingOverflow(try reader.varint())
            guard let step = unsafe Int64(exactly: try reader.varint()) else { throw .malformed }
            let (later, overflowAgain) = time.addingReportingOverflow(step)
            let count = try unsafe reader.count(upTo: .max)
            guard !overflow, !overflowAgain, next > revision, next <= self.revision, count > 0 else {
                throw .malformed
            }
            (revision, time) = (next, later)
            times.append((next, later, count))
        }
    }

    func checkFooter(_ reader: inout RawReader, file: UInt64) throws(ByteReaderError) {
        guard try unsafe reader.varint() == UInt64(itemCount),
            unsafe try reader.varint() == UInt64(history.count),
            try unsafe reader.varint() == UInt64(changeCount),
            try unsafe reader.varint() == UInt64(rowCount)
        else { throw .malformed }
        let storedHash = try unsafe reader.fixed(UInt64.self)
        if isPlanted(.checkpointUnchecked) { return }
        guard storedHash == file else { throw .malformed }
    }

    // MARK: Building the keyspace

    /// A change of one key, read from the checkpoint but not yet matched with its revision's timestamp. The
    /// enclosing `CheckpointContents` keeps the referenced records alive.
    @unsafe private struct Change {
        let revision: UInt64
        let record: Unmanaged<Record>
        let superseded: Unmanaged<Record>?
    }

    /// Builds the keyspace from the data read. Returns nil if the checkpoint is inconsistent: its changes do
    /// not match its per-revision timestamps, or an old key version belongs to no change.
    mutating func keyspace(_ header: CheckpointHeader, _ limits: Limits) -> Keyspace? {
        // A checkpoint of the first level has no row for its level.
        var keyspace = Keyspace(limits: limits, level: .first)
        keyspace.revision = header.revision
        if isPlanted(.revisionGoesBack) { keyspace.revision = Revision(times.last?.revision ?? 1) }
        keyspace.compactRevision = header.compactRevision
        keyspace.appliedIndex = header.index
        if isPlanted(.appliedIndexAhead) { keyspace.appliedIndex = header.index.next }
        keyspace.appliedTerm = header.term
        keyspace.lastTime = header.lastTime
        keyspace.logicalBytes = logicalBytes
        keyspace.historyBytes = historyBytes
        keyspace.historyCount = unsafe history.count
        keyspace.current = items.finish()
        keyspace.coordination.rows = rows.finish()
        keyspace.coordination.byteCount = rowBytes
        keyspace.coordination.lastNumber = lastNumber
        keyspace.coordination.recount()
        keyspace.requests = requests
        keyspace.relayedWrites = relayedWrites
        guard let bounds = keyspace.coordination.singleton(.historyBounds, or: keyspace.historyBounds),
            let level = keyspace.coordination.singleton(.agreedLevel, or: keyspace.agreedLevel),
            let members = keyspace.coordination.singleton(.members, or: keyspace.memberList),
            let stamp = keyspace.coordination.singleton(.history, or: keyspace.history),
            let sizeLimit = keyspace.coordination.singleton(.sizeLimit, or: keyspace.sizeLimit),
            let chain = keyspace.coordination.singleton(.logChain, or: LogChain()),
            let access = Access(keyspace.coordination)
        else { return nil }
        keyspace.historyBounds = bounds
        keyspace.memberList = members
        keyspace.history = stamp
        keyspace.chainedTerm = chain.closedTerm
        keyspace.access = access
        keyspace.sizeLimit = sizeLimit
        keyspace.agreedLevel = level
        keyspace.keepsCompactRevision = keyspace.coordination.contains(RowKey(.keepsCompactRevision))
        guard keyspace.recountQuotas() else { return nil }
        guard var changes = unsafe joinChanges(&keyspace) else { return nil }
        unsafe changes.sort { a, b in
            if unsafe a.revision != b.revision { return unsafe a.revision < b.revision }
            return unsafe a.record._withUnsafeGuaranteedRef { left in
                unsafe b.record._withUnsafeGuaranteedRef { unsafe SearchKey.compare(left.key, $0.key) < 0 }
            }
        }
        var position = 0
        for (revision, time, count) in times {
            guard time <= header.lastTime.milliseconds, unsafe count <= changes.count - position else {
                return nil
            }
            for index in position..<(position + count) {
                let change = unsafe changes[index]
                guard unsafe change.revision == revision else { return nil }
                unsafe keyspace.events.append(
                    revision: Revision(revision), time: WallTime(milliseconds: time),
                    record: change.record, superseded: change.superseded?.retain(),
                    isDelete: change.record._withUnsafeGuaranteedRef { $0.isTombstone })
            }
            position += count
        }
        guard unsafe position == changes.count else { return nil }
        self = CheckpointContents()
        return keyspace
    }

    /// Pairs each retained change with the version that it superseded, in key order, and adds the deleted
    /// keys to the keyspace. Returns nil if an old version or tombstone belongs to no change.
    private func joinChanges(_ keyspace: inout Keyspace) -> [Change]? {
        var changes: [Change] = unsafe []
        unsafe changes.reserveCapacity(changeCount)
        func add(_ record: Record, _ superseded: Record?) {
            unsafe changes.append(
                Change(
                    revision: record.modRevision.rawValue, record: .passUnretained(record),
                    superseded: superseded.map { unsafe .passUnretained($0) }))
        }
        var (item, next) = (0, 0)
        while let first = unsafe next < history.count ? history[next] : nil {
            while let earlier = unsafe item < changedItems.count ? changedItems[item] : nil,
                unsafe SearchKey.compare(earlier.key, first.key) < 0
            {
                add(earlier, nil)
                item += 1
            }
            var last: Record?
            while let record = unsafe next < history.count ? history[next] : nil,
                unsafe SearchKey.compare(record.key, first.key) == 0
            {
                if isRetained(record) {
                    add(record, last)
                } else if record.isTombstone || last != nil {
                    return nil
                }
                last = record
                next += 1
            }
            guard let last else { return nil }
            if let current = unsafe item < changedItems.count ? changedItems[item] : nil,
                unsafe SearchKey.compare(current.key, first.key) == 0
            {
                guard last.modRevision < current.modRevision else { return nil }
                add(current, last)
                item += 1
            } else {
                guard last.isTombstone, unsafe keyspace.current.find(SearchKey(last.key)) == nil else {
                    return nil
                }
                keyspace.deleted.insert(last)
            }
        }
        for current in unsafe changedItems[item...] { add(current, nil) }
        return unsafe changes
    }
}
