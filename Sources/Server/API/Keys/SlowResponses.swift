// Detects responses that are too slow to render on the event loop and must be rendered on another thread.

import Primitives
import Store

extension Array {
    /// Returns the longest prefix whose total size is at most `bytes`. The prefix always includes the first
    /// element.
    func prefix(bytes: Int, size: (Element) -> Int) -> [Element] {
        var total = 0
        let end = firstIndex {
            total += size($0)
            return total > bytes
        }
        return end.map { Array(self[..<Swift.max($0, 1)]) } ?? self
    }
}

extension Row {
    /// The row's approximate size in a response, in bytes.
    func responseBytes(withValue: Bool = true) -> Int { 100 + keyCount + (withValue ? valueCount : 0) }
}

extension HTTPAPI {
    /// Whether a page with these rows is too large to render on the event loop.
    func shouldOffload(_ rows: some Sequence<Row>, withValues: Bool = true, _ context: ResponseContext)
        -> Bool
    {
        if isPlanted(.listsInOneTurn) { return false }
        guard !context.isOffloaded else { return false }
        var bytes = 0
        for row in rows {
            bytes += row.responseBytes(withValue: withValues)
            if bytes > settings.limits.maxInlineBytes { return true }
        }
        return false
    }

    /// Whether a list query scans too many keys to run on the event loop.
    func shouldOffload(
        scan query: RangeQuery, _ keyspace: borrowing Keyspace, _ context: ResponseContext
    ) -> Bool {
        let countsPast = query.content == .count && query.revision != nil
        let scansWholeRange = query.sort != .key || query.since != nil || countsPast
        guard scansWholeRange, !context.isOffloaded else { return false }
        guard case .success(let count) = keyspace.countKeys(in: query.range) else { return false }
        return count > settings.limits.maxInlineKeys
    }
}
