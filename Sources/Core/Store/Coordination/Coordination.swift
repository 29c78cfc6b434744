public import Primitives

// The replicated state other than keys and values. It is all stored as rows in one sorted map, so copies are
// cheap, a checkpoint is a scan of the rows, and no order depends on hashing. Each resource kind (leases,
// locks, queues ...) has its own rows and extends this type in its own files.

/// Leases, timers, locks and all other replicated state besides keys and values.
///
/// It is part of ``Keyspace`` and changes only through `apply`.
public struct Coordination: Sendable {
    /// A notification for code outside the state machine.
    ///
    /// Notifications are not part of the state. The caller of `apply` drains them after each command.
    public enum Notification: Sendable, Equatable {
        /// A timer was started and expires this many milliseconds from now.
        case armed(UInt64, milliseconds: Int64)
        /// The timer has a wall-clock deadline. It expires at that deadline at the latest, whatever its
        /// duration. If `isExact` is set, it also does not expire earlier.
        case deadline(UInt64, WallTime, isExact: Bool)
        /// A timer was stopped.
        case disarmed(UInt64)
        /// A waiting request has completed with its final outcome.
        indirect case settled(RequestID, CoordinationOutcome)
        /// The resource in this row changed, so requests that wait on it should check again.
        case changed(RowKey)
        /// A lease, or a holder or waiter of a lock, changed state.
        case transitioned(CoordinationTransition)
        /// The request broadcast a message to all nodes.
        indirect case announced(RequestID, Announcement)
        /// The replicated inbox message with this number was removed, because it was consumed or expired.
        case messageEnded(UInt64, wasTaken: Bool)
    }

    var rows: SortedMap<ByKey>
    /// The total size of all row keys and values in bytes.
    public internal(set) var byteCount = 0
    /// The last sequence number allocated. Timers, leases, queue positions and fencing tokens all share this
    /// counter, so a number is never reused, even after deletions.
    public internal(set) var lastNumber: UInt64 = 0
    /// A decoded copy of the seed's row.
    var tokenSeed: TokenSeed = TokenSeed()
    /// The locks whose wait queues must be checked before the command ends. Empty between commands.
    var dirtyLocks: Set<RowKey> = []
    /// The groups that lost members and must be rebalanced before the command ends. Empty between commands.
    var groupsToRebalance: Set<String> = []
    /// A summary, such as the count, of the outcomes that are stored for requests with idempotency keys.
    var outcomes = OutcomeSummary()
    /// The memory that the rows use.
    var footprint = RowFootprint()
    /// The memory budget for idempotency records, finished tasks and finished jobs. This is a decoded copy of
    /// the budget's row.
    package internal(set) var budget = CacheBudget()
    /// The number of tasks in each state. Changes are written back to the counts' row before the command
    /// ends.
    public internal(set) var taskCounts = TaskCounts() { didSet { areTaskCountsDirty = true } }
    /// Whether the row of ``taskCounts`` is out of date. False between commands.
    var areTaskCountsDirty = false
    var taskKinds = TaskKindIndex()
    /// The notifications since they were last drained.
    public internal(set) var notifications: [Notification] = []
    /// The latest writes that left their setting as it was. They are not part of the replicated state.
    var unchangedRequests: [RequestID] = []

    init(leafCapacity: Int = 64, innerCapacity: Int = 64) {
        rows = SortedMap(leafCapacity: leafCapacity, innerCapacity: innerCapacity)
    }

    /// The number of rows.
    public var count: Int { rows.count }

    /// Allocates the next sequence number.
    mutating func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    /// Removes and returns the pending notifications.
    public mutating func takeNotifications() -> [Notification] {
        defer { notifications.removeAll(keepingCapacity: true) }
        return notifications
    }
}

extension Coordination {
    /// Returns the resources of one kind in name order, starting after `cursor`.
    func resources<Resource: BinaryCodable>(_ kind: RowKind, after cursor: String?, limit: Int) -> [Resource]
    {
        var resources: [Resource] = []
        forEach(RowKey(kind), after: cursor.map { RowKey(kind, $0) }) { _, value in
            guard resources.count < limit else { return false }
            resources.append(Self.decode(value))
            return true
        }
        return resources
    }
}

extension Coordination {
    /// Returns the key of the row that records what a request waits for or holds, or nil if there is none.
    public func row(of request: RequestID) -> RowKey? { bytes(RowKey(request)).map { RowKey(bytes: $0) } }

    /// Records that a request waits for or holds the resource in `row`. The caller must remove this record
    /// when it removes `row`.
    mutating func trackRequest(_ request: RequestID, in row: RowKey) {
        set(RowKey(request), bytes: row.bytes)
    }

    /// Removes the record of a request that no longer waits or holds anything.
    mutating func untrackRequest(_ request: RequestID) { remove(RowKey(request)) }
}

extension Coordination {
    /// Returns a row's decoded value, or nil if the row does not exist.
    func value<Value: BinaryCodable>(_ key: RowKey, as _: Value.Type = Value.self) -> Value? {
        bytes(key).map { Self.decode($0) }
    }

    /// Returns the value of a row kind that has only one row, or `fallback` if the row does not exist.
    /// Returns nil if the value is malformed, which can happen when it comes from a checkpoint.
    func singleton<Value: BinaryCodable>(_ kind: RowKind, or fallback: Value) -> Value? {
        guard let bytes = bytes(RowKey(kind)) else { return fallback }
        var reader = ByteReader(bytes)
        guard let value = try? Value(reading: &reader), (try? reader.expectEnd()) != nil else { return nil }
        return value
    }

    /// Returns a row's raw value, or nil if the row does not exist.
    func bytes(_ key: RowKey) -> [UInt8]? {
        unsafe key.withUnsafeBytes { bytes in
            unsafe rows.find(SearchKey(bytes)).map { unsafe Row($0).value }
        }
    }

    /// Returns whether the row exists.
    func contains(_ key: RowKey) -> Bool {
        unsafe key.withUnsafeBytes { unsafe rows.find(SearchKey($0)) != nil }
    }

    /// Inserts or replaces a row.
    mutating func set(_ key: RowKey, _ value: some BinaryCodable) {
        var writer = ByteWriter(capacity: 120)
        value.encode(into: &writer)
        set(key, bytes: writer.take())
    }

    /// Inserts or replaces a row with a raw value.
    mutating func set(_ key: RowKey, bytes value: [UInt8] = []) {
        unsafe key.withUnsafeBytes { key in
            unsafe value.withUnsafeBytes { value in
                let slot = unsafe rows.position(at: SearchKey(key))
                if let old = unsafe rows.element(at: slot) {
                    byteCount -= unsafe old._withUnsafeGuaranteedRef { $0.keyCount + $0.valueCount }
                    unsafe footprint.remove(old.takeUnretainedValue())
                }
                byteCount += key.count + value.count
                let record = unsafe Record.make(
                    key: key, value: value, createRevision: .zero, modRevision: .zero, version: 1)
                unsafe footprint.add(record.takeUnretainedValue())
                unsafe rows.put(record, at: slot)
            }
        }
    }

    /// Removes a row. Returns false if it did not exist.
    @discardableResult mutating func remove(_ key: RowKey) -> Bool {
        unsafe key.withUnsafeBytes { bytes in
            guard let old = unsafe rows.take(at: SearchKey(bytes))?.takeRetainedValue() else { return false }
            byteCount -= old.keyCount + old.valueCount
            footprint.remove(old)
            return true
        }
    }

    /// Removes all rows that begin with `prefix`. Their memory is freed when the result is released.
    mutating func removeAll(_ prefix: RowKey) -> [DeletedRecords] {
        let parts = unsafe KeyRange.prefix(prefix.bytes).withSearchKeys {
            unsafe rows.removeAll(from: $0, to: $1, inPartsOf: Limits.sweepCount)
        }.map { unsafe DeletedRecords($0) }
        for part in parts { part.forEach { byteCount -= $0.keyCount + $0.valueCount } }
        for part in parts { part.forEach { footprint.remove($0) } }
        return parts
    }

    /// Calls `body` in order for each row that begins with `prefix`, starting after `last`, until it returns
    /// false.
    func forEach(
        _ prefix: RowKey, after last: RowKey? = nil, _ body: (RowKey, [UInt8]) -> Bool
    ) {
        forEachRecord(prefix, after: last) { body(RowKey(of: $0), Row($0).value) }
    }

    func forEachRecord(_ prefix: RowKey, after last: RowKey? = nil, _ body: (Record) -> Bool) {
        let start = last.map { RowKey(bytes: $0.bytes + [0]) } ?? prefix
        unsafe start.withUnsafeBytes { start in
            unsafe prefix.withUnsafeBytes { prefix in
                unsafe rows.scan(from: SearchKey(start), to: nil) { record in
                    guard
                        unsafe SearchKey.commonPrefixLength(prefix, record.key, limit: prefix.count)
                            == prefix.count
                    else { return false }
                    return body(record)
                }
            }
        }
    }

    /// The first row that begins with `prefix`.
    func first(_ prefix: RowKey) -> (key: RowKey, value: [UInt8])? {
        var found: (RowKey, [UInt8])?
        forEach(prefix) { key, value in
            found = (key, value)
            return false
        }
        return found
    }

    /// The keys of at most `limit` rows that begin with `prefix`.
    func keys(_ prefix: RowKey, limit: Int = .max) -> [RowKey] {
        var keys: [RowKey] = []
        guard limit > 0 else { return keys }
        forEachRecord(prefix) {
            keys.append(RowKey(of: $0))
            return keys.count < limit
        }
        return keys
    }

    /// Returns the number of rows that begin with `prefix`.
    func count(_ prefix: RowKey) -> Int {
        guard let end = KeyRange.prefix(prefix.bytes).end else { return 0 }
        return countRows(from: prefix, to: RowKey(bytes: end))
    }

    /// Returns the number of rows from `start` up to but excluding `end`.
    func countRows(from start: RowKey, to end: RowKey) -> Int {
        unsafe start.withUnsafeBytes { start in
            unsafe end.withUnsafeBytes { unsafe rows.count(from: SearchKey(start), to: SearchKey($0)) }
        }
    }

    /// Decodes a row's value. Rows are written by this code or come from a verified checkpoint, so a failure
    /// means that the state is corrupt and stops the process.
    static func decode<Value: BinaryCodable>(_ bytes: [UInt8]) -> Value {
        do throws(ByteReaderError) {
            var reader = ByteReader(bytes)
            let value = try Value(reading: &reader)
            try reader.expectEnd()
            return value
        } catch {
            preconditionFailure("cannot decode a stored row as \(Value.self); the row's bytes are \(bytes)")
        }
    }
}
