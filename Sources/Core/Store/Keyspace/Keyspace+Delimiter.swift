public import Primitives

/// A page of a listing in which keys that contain a delimiter are grouped into common prefixes.
public struct DelimitedPage: Sendable {
    /// The revision at which the range was read.
    public let revision: Revision
    /// The keys without the delimiter, in key order.
    public let rows: [Row]
    /// The distinct prefixes of the other keys, up to and including the first delimiter, in key order.
    public let commonPrefixes: [[UInt8]]
    /// The cursor for the next page, or nil if this is the last.
    public let next: [UInt8]?
}

extension Keyspace {
    /// Lists a range like a directory. Keys that contain `delimiter` after their first `skipping` bytes are
    /// grouped into common prefixes, and skipped without being scanned.
    ///
    /// `limit` counts rows and prefixes together. `cursor` is the ``DelimitedPage/next`` of the previous
    /// page. `delimiter` must not be empty.
    public func listDelimited(
        _ range: KeyRange, by delimiter: [UInt8], skipping: Int, at revision: Revision? = nil,
        limit: Int = .max, after cursor: [UInt8]? = nil
    ) -> Result<DelimitedPage, ReadError> {
        precondition(!delimiter.isEmpty)
        if let error = readError(at: revision) { return .failure(error) }
        let revision = revision ?? self.revision
        var rows: [Row] = []
        var prefixes: [[UInt8]] = []
        var last = cursor
        var rest: KeyRange? = range
        if let cursor { rest = range.remainder(after: cursor, by: delimiter, skipping) }
        while let part = rest {
            rest = nil
            var isFull = false
            var found: [UInt8]?
            _ = forEach(in: part, at: revision, withValues: false) { row in
                guard rows.count + prefixes.count < limit else {
                    isFull = true
                    return false
                }
                found = unsafe row.withKey { unsafe prefix(of: $0, by: delimiter, skipping) }
                if found != nil { return false }
                rows.append(row)
                last = nil
                return true
            }
            if isFull {
                let cursor = last ?? rows.last?.key ?? []
                return .success(
                    DelimitedPage(revision: revision, rows: rows, commonPrefixes: prefixes, next: cursor))
            }
            if let found {
                prefixes.append(found)
                last = found
                rest = range.remainder(after: found, by: delimiter, skipping)
            }
        }
        return .success(DelimitedPage(revision: revision, rows: rows, commonPrefixes: prefixes, next: nil))
    }
}

extension KeyRange {
    /// Returns the part of the range after a pagination cursor. A cursor that contains the delimiter is a
    /// common prefix, so all keys under it are skipped. Any other cursor is a single key.
    fileprivate func remainder(after cursor: [UInt8], by delimiter: [UInt8], _ skipping: Int) -> KeyRange? {
        let prefix = unsafe cursor.withUnsafeBytes { unsafe Store.prefix(of: $0, by: delimiter, skipping) }
        guard let prefix else { return continued(after: cursor, descending: false) }
        guard let start = KeyRange.successor(ofPrefix: prefix) else { return nil }
        return start.lexicographicallyPrecedes(self.start) ? self : KeyRange(start: start, end: end)
    }
}

/// Returns `key` up to and including the first delimiter after `skipped` bytes, or nil if there is none.
private func prefix(of key: UnsafeRawBufferPointer, by delimiter: [UInt8], _ skipped: Int) -> [UInt8]? {
    var offset = max(0, skipped)
    while offset + delimiter.count <= key.count {
        if unsafe key[offset..<(offset + delimiter.count)].elementsEqual(delimiter) {
            return unsafe [UInt8](key[..<(offset + delimiter.count)])
        }
        offset += 1
    }
    return nil
}
