// Detects responses that are too slow to render on the event loop and must be rendered on another thread.

package import Admission
import Primitives
package import Store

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

extension Array {
    /// Returns the prefix that fits in a page of `bytes`. `size` must count escapes only if its second
    /// argument is true, which is when they could change the result.
    func page(bytes: Int, size: (Element, _ countsEscapes: Bool) -> Int) -> [Element] {
        reduce(0) { $0 + size($1, false) } <= bytes / Row.escapedBytes
            ? self : prefix(bytes: bytes) { size($0, true) }
    }
}

extension Row {
    /// JSON takes this many bytes for a control character.
    fileprivate static let escapedBytes: Int = 6
    private static let maxUnscannedBytes: Int = 256

    func responseBytes(withValue hasValue: Bool = true, countsEscapes: Bool) -> Int {
        let bytes: Int = responseBytes(withValue: hasValue)
        guard hasValue, countsEscapes, valueCount > Self.maxUnscannedBytes else { return bytes }
        return bytes + (unsafe withValue(Self.bytesOfEscapes))
    }

    /// Returns by how much a value grows in JSON.
    fileprivate static func bytesOfEscapes(in value: UnsafeRawBufferPointer) -> Int {
        let controls: Int = unsafe value.reduce(0) { $0 &+ ($1 < 0x20 && $1 != 0x0A && $1 != 0x09 ? 1 : 0) }
        return controls * (escapedBytes - 1)
    }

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
        scan query: RangeQuery, _ keyspace: Keyspace, _ context: ResponseContext
    ) -> Bool {
        let countsPast = query.content == .count && query.revision != nil
        let scansWholeRange = query.sort != .key || query.since != nil || countsPast
        guard !context.isOffloaded, scansWholeRange || query.revision != nil else { return false }
        let limit: Int = settings.limits.maxInlineKeys
        let keys: Int = keyspace.countKeys(in: query.range, upTo: limit)
        guard let revision = query.revision, revision < keyspace.revision else {
            return scansWholeRange && keys > limit
        }
        // A read of the past also skips deleted keys, and those that were created since.
        let changes: Int = (try? keyspace.changeIndices(from: revision.next).get().count) ?? 0
        return (scansWholeRange ? keys : min(keys, changes))
            + keyspace.countTombstones(in: query.range, upTo: limit) > limit
    }
}

extension ReadPlan {
    private struct ListIdentity: Hashable {
        let link: PageLink
        let after: Revision?
        let waits: Bool
        let maxBytes: Int
        let flags: UInt16
        let origin: String?
    }

    /// Equal for lists that have the same response in the same state; nil for other reads.
    package var identity: AnyHashable? {
        guard case .range(let query) = target, at == nil, !traits.flags.contains(.explain) else { return nil }
        return ListIdentity(
            link: query.link, after: query.after, waits: wait != nil, maxBytes: query.maxBytes,
            flags: traits.flags.rawValue, origin: traits.allowedOrigin)
    }

    package var priority: Priority {
        switch target {
        case .range, .history, .difference: .bulk
        default: .ordinary
        }
    }
}

extension HTTPAPI {
    /// Returns the size of a transaction's response if it is too large to render on the event loop, and
    /// without reserving its memory.
    package func largeResponseBytes(of outcome: Outcome) -> Int? {
        switch outcome {
        case .transaction(let result, _): largeResponseBytes(of: result)
        case .replayed(let first, _): largeResponseBytes(of: first)
        default: nil
        }
    }

    func largeResponseBytes(of outcome: TransactionOutcome) -> Int? {
        let bytes: Int = outcome.sumOfItems { 100 + $0.key.count + $0.valueCount }
        guard bytes > settings.limits.maxInlineBytes || outcome.listedCount > settings.limits.maxInlineKeys
        else { return nil }
        return bytes + outcome.sumOfItems { unsafe $0.value.withUnsafeBytes(Row.bytesOfEscapes) }
    }
}

extension TransactionOutcome {
    /// Adds up a measure of the items that the response shows.
    fileprivate func sumOfItems(_ measure: (Item) -> Int) -> Int {
        results.reduce(0) { sum, result in
            switch result {
            case .item(let item), .wrote(.deleted(_, _, let item)): sum + (item.map(measure) ?? 0)
            case .wrote(.put(let put)): sum + (put.previous.map(measure) ?? 0)
            case .items(let items, _): items.reduce(sum) { $0 + measure($1) }
            case .transaction(let nested): sum + nested.sumOfItems(measure)
            case .wrote: sum
            }
        }
    }

    /// The number of keys that the transaction's lists have returned.
    fileprivate var listedCount: Int {
        results.reduce(0) { count, result in
            switch result {
            case .items(let items, _): count + items.count
            case .transaction(let nested): count + nested.listedCount
            case .wrote, .item: count
            }
        }
    }
}
