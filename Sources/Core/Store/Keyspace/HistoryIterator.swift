import Primitives

// Iterates over old key versions, ordered by key and revision, for checkpoints and state hashes. The event
// log is ordered only by revision, so the iterator needs the keys that have old versions. It finds deleted
// keys in the tombstone map, and the caller supplies the live keys.

extension Keyspace {
    /// The oldest revision in the event log. A key that was last written before this revision has no retained
    /// old versions.
    var firstRevisionWithHistory: Revision { events.first?.revision ?? Revision(.max) }
}

/// A resumable iterator over superseded versions and tombstones, in key order and from oldest to newest
/// within a key.
struct HistoryIterator: Sendable {
    /// The current records of the keys that have old versions, in key order. `nonisolated(unsafe)` is safe
    /// because a `Record` is immutable.
    nonisolated(unsafe) private var changed: [Record]
    /// The number of records in `changed` that have already been visited.
    private var done = 0
    /// The key and revision of the record at which iteration was interrupted.
    private var lastKey: [UInt8] = []
    private var lastRevision: UInt64 = 0
    private var isAtEnd = false

    /// The number of a key's versions that are fetched at a time.
    private static let batchSize = 1024

    /// Creates an iterator. `changed` must hold the current record of every key that has old versions, in key
    /// order.
    init(_ changed: [Record] = []) { unsafe self.changed = changed }

    /// Adds the current record of a key that has old versions. Add all such records, in key order, before
    /// iteration starts.
    mutating func add(_ record: Record) { unsafe changed.append(record) }

    /// Calls `body` with the next records until it returns false. Every call must pass the same keyspace.
    mutating func next(_ keyspace: Keyspace, _ body: (Record) -> Bool) {
        if isAtEnd { return }
        withExtendedLifetime(keyspace) {
            var absent = unsafe SortedMap<ByKey>.Cursor(keyspace.deleted)
            unsafe lastKey.withUnsafeBytes { unsafe absent.seek(atOrAfter: SearchKey($0)) }
            while true {
                let present = unsafe done < changed.count ? changed[done] : nil
                let tombstone = unsafe absent.element?.takeUnretainedValue()
                guard let head = HistoryIterator.first(present, tombstone) else {
                    isAtEnd = true
                    return
                }
                guard visit(head, of: keyspace, to: body) else { return }
                if head === tombstone { unsafe absent.next() } else { done += 1 }
            }
        }
    }

    private static func first(_ a: Record?, _ b: Record?) -> Record? {
        guard let a, let b else { return a ?? b }
        return unsafe SearchKey.compare(a.key, b.key) < 0 ? a : b
    }

    /// Calls `body` with a key's superseded versions, and its tombstone if it is deleted. Returns false if
    /// `body` stops the iteration.
    private mutating func visit(_ head: Record, of keyspace: Keyspace, to body: (Record) -> Bool) -> Bool {
        let high = head.isTombstone ? UInt64.max : head.modRevision.rawValue
        let isResuming = unsafe lastKey.withUnsafeBytes { unsafe SearchKey.compare($0, head.key) == 0 }
        var low = isResuming ? lastRevision + 1 : 0
        while true {
            let (records, more) = keyspace.events.versions(
                of: head, from: low, to: high, limit: HistoryIterator.batchSize)
            for record in records where !body(record) {
                lastKey = unsafe [UInt8](record.key)
                lastRevision = record.modRevision.rawValue
                return false
            }
            guard more, let last = records.last else { return true }
            low = last.modRevision.rawValue + 1
        }
    }
}
