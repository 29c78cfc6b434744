// Which answers take so long to make that others would wait: they are made elsewhere than those.

import Primitives
import Store

extension NativeAPI {
    /// Whether a part of a list is to be made elsewhere. `rows` are what it shows.
    func takesLong(_ rows: some Sequence<Row>, withValues: Bool = true, _ context: AnswerContext) -> Bool {
        guard !context.mayTakeLong, !isPlanted(.listsInOneTurn) else { return false }
        var bytes = 0
        for row in rows {
            bytes += 100 + row.keyCount + (withValues ? row.valueCount : 0)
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
