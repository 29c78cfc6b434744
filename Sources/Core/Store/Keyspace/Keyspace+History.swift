public import Primitives

/// One change of one key.
public struct Change: Sendable {
    /// The revision of the change.
    public let revision: Revision
    /// The leader's timestamp of the command. These timestamps never decrease. Nil if the change is older
    /// than the retained revision history.
    public let time: WallTime?
    /// The written version. For a deletion, a row with the key, no value and version 0.
    public let row: Row
    /// Whether the key was deleted instead of written.
    public var isDelete: Bool { unsafe row.record.isTombstone }
    /// A copy of the key.
    public var key: [UInt8] { row.key }
}

/// A page of one key's past changes.
public struct HistoryPage: Sendable {
    /// The changes in the requested order.
    public let changes: [Change]
    /// Whether more changes follow. The last revision is the cursor for the next page.
    public let more: Bool
}

extension Keyspace {
    /// Returns a key's changes up to revision `last`, oldest first unless `descending`. `cursor` is the last
    /// revision of the previous page.
    ///
    /// The oldest entry is the version that was current at the compact revision, if any.
    public func history(
        of key: [UInt8], after cursor: Revision? = nil, upTo last: Revision = Revision(UInt64.max - 1),
        limit: Int = .max, descending: Bool = false
    ) -> HistoryPage {
        if let withCompleteHistory {
            return withCompleteHistory.history(
                of: key, after: cursor, upTo: last, limit: limit, descending: descending)
        }
        guard isReadable(key), let head = unsafe key.withUnsafeBytes({ unsafe newest($0) }) else {
            return HistoryPage(changes: [], more: false)
        }
        let inForce = events.version(of: head, notAfter: compactRevision)
        var low = compactRevision.rawValue + 1
        if let inForce, !inForce.isTombstone { low = inForce.modRevision.rawValue }
        var high = last.rawValue + 1
        if let cursor, descending { high = min(high, cursor.rawValue) }
        if let cursor, !descending { low = max(low, cursor.rawValue &+ 1) }
        let (records, more) = events.versions(
            of: head, from: low, to: high, limit: limit, descending: descending)
        let changes = records.map { record in
            Change(revision: record.modRevision, time: time(of: record.modRevision), row: Row(record))
        }
        return HistoryPage(changes: changes, more: more)
    }

    /// Calls `body` for each change after `revision`, ordered by revision and key, until it returns false.
    public func changes(since revision: Revision, _ body: (Change) -> Bool) -> Result<Void, ReadError> {
        if let error = readError(at: revision) { return .failure(error) }
        if let withCompleteHistory { return withCompleteHistory.changes(since: revision, body) }
        for index in events.firstIndex(after: revision)..<events.count {
            let event = events[index]
            let row = unsafe Row(event.record)
            if authorizedReader != nil, !isReadable(row.key) { continue }
            let change = Change(revision: event.revision, time: event.time, row: row)
            guard body(change) else { break }
        }
        return .success(())
    }
}
