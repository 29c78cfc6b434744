// Which answers take so long to make that others would wait: they are made elsewhere than those.

import Primitives
import Store

extension Array {
    /// The first elements whose sizes fit into `bytes` together, but at least one.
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
    /// About the bytes of the row in a response.
    func responseBytes(withValue: Bool = true) -> Int { 100 + keyCount + (withValue ? valueCount : 0) }
}

extension NativeAPI {
    /// Whether a part of a list is to be made elsewhere. `rows` are what it shows.
    func takesLong(_ rows: some Sequence<Row>, withValues: Bool = true, _ context: AnswerContext) -> Bool {
        if isPlanted(.listsInOneTurn) { return false }
        guard !context.mayTakeLong else { return false }
        var bytes = 0
        for row in rows {
            bytes += row.responseBytes(withValue: withValues)
            if bytes > settings.limits.promptBytes { return true }
        }
        return false
    }

    /// Whether so much of a range is looked at for a list that it is to be made elsewhere.
    func takesLong(
        toSearch query: RangeQuery, _ keyspace: borrowing Keyspace, _ context: AnswerContext
    ) -> Bool {
        let countsPast = query.content == .count && query.revision != nil
        let isWhole = query.sort != .key || query.since != nil || countsPast
        guard isWhole, !context.mayTakeLong else { return false }
        guard case .success(let count) = keyspace.countKeys(in: query.range) else { return false }
        return count > settings.limits.promptKeys
    }
}
