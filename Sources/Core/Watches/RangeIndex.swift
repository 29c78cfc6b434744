// Who is concerned by a key: single keys by their bytes, ranges in a tree of intervals.

import Store

/// The ranges that are watched, each with those who watch it.
struct RangeIndex: Sendable {
    /// One range of one audience.
    struct Watch: Hashable, Sendable {
        var audience: UInt32
        /// Which of the audience's ranges.
        var part: UInt16
    }

    private var byKey: [[UInt8]: [Watch]] = [:]
    private var byRange: [KeyRange: [Watch]] = [:]
    private var ranges = IntervalTree()

    /// How many distinct keys and ranges there are.
    var count: Int { byKey.count + byRange.count }

    mutating func insert(_ range: KeyRange, _ watch: Watch) {
        if let key = range.onlyKey { return byKey[key, default: []].append(watch) }
        if byRange[range] == nil { ranges.insert(range) }
        byRange[range, default: []].append(watch)
    }

    mutating func remove(_ range: KeyRange, _ watch: Watch) {
        if let key = range.onlyKey {
            byKey[key]?.removeAll { $0 == watch }
            if byKey[key]?.isEmpty == true { byKey[key] = nil }
            return
        }
        byRange[range]?.removeAll { $0 == watch }
        guard byRange[range]?.isEmpty == true else { return }
        byRange[range] = nil
        ranges.remove(range)
    }

    /// Calls `body` with each watch of a range that the key is in, in an order that depends on nothing but
    /// what was inserted and removed.
    func forEach(_ key: [UInt8], _ body: (Watch) -> Void) {
        if let watches = byKey[key] { watches.forEach(body) }
        ranges.forEach(containing: key) { byRange[$0]?.forEach(body) }
    }
}

extension KeyRange {
    /// The only key that can be in the range; nil if there may be others.
    var onlyKey: [UInt8]? {
        guard let end, end.count == start.count + 1, end.last == 0, end.starts(with: start) else {
            return nil
        }
        return start
    }
}
