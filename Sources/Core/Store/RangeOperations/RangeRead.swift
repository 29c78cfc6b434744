package import Primitives

/// A read of a key range that can be filtered by revision, sorted and counted.
package struct RangeRead: Sendable, Equatable {
    /// The raw values are part of the binary encoding.
    package enum SortTarget: UInt8, StringEnumValue { case key, version, createRevision, modRevision, value }

    package var range: KeyRange
    /// The revision to read at; nil for the current one.
    package var revision: Revision?
    package var limit: Int?
    package var sortTarget = SortTarget.key
    package var isDescending = false
    package var omitsValues = false
    package var countsOnly = false
    /// Inclusive bounds on the revisions of the returned keys. Zero means no bound.
    package var minModRevision: Int64 = 0, maxModRevision: Int64 = 0
    package var minCreateRevision: Int64 = 0, maxCreateRevision: Int64 = 0

    package init(_ range: KeyRange) { self.range = range }

    private var hasFilter: Bool {
        minModRevision != 0 || maxModRevision != 0 || minCreateRevision != 0 || maxCreateRevision != 0
    }

    /// The maximum number of keys that must be visited to find the rows; nil if that may be all of the range.
    package var scanLimit: Int? { countsOnly ? 0 : hasFilter || sortTarget != .key ? nil : limit }

    fileprivate func includes(_ row: Row) -> Bool {
        func isWithin(_ revision: Revision, _ minimum: Int64, _ maximum: Int64) -> Bool {
            let number = Int64(clamping: revision.rawValue)
            return number >= minimum && (maximum == 0 || number <= maximum)
        }
        return isWithin(row.modRevision, minModRevision, maxModRevision)
            && isWithin(row.createRevision, minCreateRevision, maxCreateRevision)
    }

    /// Sorts rows that are in key order, and applies the limit. Ties keep that order, so all replicas get
    /// the same result.
    package func sorted(_ rows: [Row]) -> [Row] {
        func number(_ row: Row) -> UInt64 {
            switch sortTarget {
            case .version: row.version
            case .createRevision: row.createRevision.rawValue
            case .value: unsafe SearchKey.prefix(of: row.record.value, skipping: 0)
            default: row.modRevision.rawValue
            }
        }
        // Most comparisons then need not load the rows.
        var entries: [(number: UInt64, index: Int)] = rows.indices.map { (number(rows[$0]), $0) }
        func precedes(_ a: (number: UInt64, index: Int), _ b: (number: UInt64, index: Int)) -> Bool {
            if a.number != b.number { return (a.number < b.number) != isDescending }
            guard sortTarget == .value else { return a.index < b.index }
            let order: Int = unsafe Int(
                SearchKey.compare(rows[a.index].record.value, rows[b.index].record.value))
            return order == 0 ? a.index < b.index : (order < 0) != isDescending
        }
        entries.keepSmallest(limit ?? .max, by: precedes)
        return entries.map { rows[$0.index] }
    }
}

/// The result of a ``RangeRead``.
package struct RangeResult: Sendable, Equatable {
    package var rows: [Row] = []
    /// The number of keys in the range, before the filters and the limit.
    package var count = 0
    /// Whether the limit left out rows.
    package var more = false

    package init() {}
}

extension Array where Element == Row {
    /// The approximate size of the rows in a response.
    package func responseBytes(withValues: Bool = true) -> Int {
        reduce(0) { $0 + $1.keyCount + (withValues ? $1.valueCount : 0) + 32 }
    }
}

extension Keyspace {
    /// Performs a read. `knownCount` saves counting the range, if the caller has that number.
    package func read(_ read: RangeRead, knownCount: Int? = nil) -> Result<RangeResult, ReadError> {
        if let error = readError(at: read.revision) { return .failure(error) }
        var result = RangeResult()
        if let key = read.range.onlyKey {
            guard case .success(let row?) = row(key, at: read.revision) else { return .success(result) }
            result.count = 1
            if !read.countsOnly, read.includes(row) { result.rows = [row] }
            return .success(result)
        }
        var isCounted = false
        if !read.countsOnly {
            let isInKeyOrder = read.sortTarget == .key
            _ = forEach(
                in: read.range, at: read.revision, descending: isInKeyOrder && read.isDescending,
                withValues: !read.omitsValues
            ) { row in
                result.count += 1
                guard read.includes(row) else { return true }
                result.more = isInKeyOrder && result.rows.count == read.limit
                if !result.more { result.rows.append(row) }
                return !result.more
            }
            isCounted = !result.more
            if !isInKeyOrder {
                result.more = result.rows.count > read.limit ?? .max
                result.rows = read.sorted(result.rows)
            }
        }
        if !isCounted {
            result.count = knownCount ?? (try? countKeys(in: read.range, at: read.revision).get()) ?? 0
        }
        return .success(result)
    }

    /// Returns the number of current keys in a range. Counting stops soon after `limit`.
    package func countKeys(in range: KeyRange, upTo limit: Int) -> Int {
        guard !range.isEmpty else { return 0 }
        return unsafe range.withSearchKeys { unsafe current.count(from: $0, to: $1, upTo: limit) }
    }

    /// Returns the newest revision that wrote or deleted a readable key of a range. Deletions count only
    /// while they are in the revision history, which must be complete.
    package func lastChange(in range: KeyRange) -> Revision {
        var last = Revision.zero
        for part in readableParts(of: range) {
            unsafe part.withSearchKeys { start, end in
                unsafe scanHeads(from: start, to: end, descending: false) { record in
                    last = max(last, record.modRevision)
                    return true
                }
            }
        }
        return last
    }

    /// Returns true if the ranges have few keys, none of which has changed from a retained `revision` on. A
    /// watch that catches up then need not scan the history. Replicas may differ in the result.
    package func isKnownUnchanged(_ ranges: [KeyRange], from revision: Revision) -> Bool {
        var limit: Int = 128
        return isHistoryComplete
            && ranges.allSatisfy { range in
                let count: Int = countKeys(in: range, upTo: limit) + countTombstones(in: range, upTo: limit)
                limit -= count
                return limit > 0 && (count == 0 || lastChange(in: range) < revision)
            }
    }

    /// The cost of skipping one range, in changes of the catch-up budget.
    package static let unchangedCheckCost: Int = 16

    /// Returns the number of deleted keys that a read of the past has to skip. Replicas may differ in it.
    package func countTombstones(in range: KeyRange, upTo limit: Int) -> Int {
        guard !range.isEmpty else { return 0 }
        return unsafe range.withSearchKeys { unsafe deleted.count(from: $0, to: $1, upTo: limit) }
    }
}

// MARK: - Binary encoding

extension ByteReader {
    /// Reads a key, and shares the memory of `last` if it is the same. Transactions tend to repeat keys.
    mutating func key(after last: inout [UInt8]) throws(ByteReaderError) -> [UInt8] {
        let bytes: ArraySlice<UInt8> = try sized()
        let isRepeated: Bool = unsafe bytes.withUnsafeBytes { new in
            unsafe last.withUnsafeBytes { unsafe $0.count == new.count && SearchKey.compare($0, new) == 0 }
        }
        if !isRepeated { last = [UInt8](bytes) }
        return last
    }
}

// Not `fields`: the ranges of a transaction share the memory of a repeated key.
extension KeyRange: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        if let key = onlyKey {
            writer.byte(0)
            return writer.sized(key)
        }
        writer.byte(end == nil ? 1 : 2)
        writer.sized(start)
        if let end { writer.sized(end) }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        var lastKey: [UInt8] = []
        try self.init(&reader, &lastKey)
    }

    init(_ reader: inout ByteReader, _ lastKey: inout [UInt8]) throws(ByteReaderError) {
        let tag: UInt8 = try reader.byte()
        let start: [UInt8] = try reader.key(after: &lastKey)
        switch tag {
        case 0: self = .only(start)
        case 1: self.init(start: start, end: nil)
        case 2: self.init(start: start, end: [UInt8](try reader.sized()))
        default: throw .malformed
        }
    }
}

extension RangeRead: FieldCodable {
    package init() { self.init(KeyRange(start: [], end: nil)) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&range)
        try optionFields(&f)
    }

    private mutating func optionFields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var signedLimit: Int64? = limit.map { Int64($0) }
        try f.hidden(&revision, &signedLimit)
        try f.check(signedLimit ?? 1 > 0)
        limit = signedLimit.map { Int($0) }
        try f.hidden(&sortTarget, &isDescending, &omitsValues, &countsOnly)
        try f.hidden(&minModRevision, &maxModRevision, &minCreateRevision, &maxCreateRevision)
    }

    init(_ reader: inout ByteReader, _ lastKey: inout [UInt8]) throws(ByteReaderError) {
        self.init(try KeyRange(&reader, &lastKey))
        try optionFields(&reader)
    }
}

// Not `fields`: a row is a key's record, which is immutable.
extension Row: Equatable, BinaryCodable {
    /// Compares the contents of two versions.
    public static func == (a: Row, b: Row) -> Bool { a.item == b.item }

    package func encode(into writer: inout ByteWriter) { item.encode(into: &writer) }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let item = try Item(reading: &reader)
        guard item.key.count <= Limits.keyBytes, item.valueCount <= Limits.valueBytes,
            item.lease?.utf8.count ?? 0 <= Limits.leaseIDBytes
        else { throw .malformed }
        self.init(item)
    }

    init(_ item: Item, _ attributes: KeyAttributes = KeyAttributes()) {
        let lease = Array((item.lease ?? "").utf8)
        let record = unsafe item.key.withUnsafeBytes { key in
            unsafe item.value.withUnsafeBytes { value in
                unsafe lease.withUnsafeBytes { lease in
                    unsafe attributes.encoded.withUnsafeBytes { type in
                        unsafe Record.make(
                            key: key, value: value, createRevision: item.createRevision,
                            modRevision: item.modRevision, version: item.version, lease: lease, type: type
                        ).takeRetainedValue()
                    }
                }
            }
        }
        self.init(record)
    }
}
