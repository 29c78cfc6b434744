// Finds the watches that match a key: a dictionary for single keys, and an interval tree for ranges.

import Store

/// An index from watched ranges to their watches.
struct RangeIndex: Sendable {
    /// One watched range of a group (the watch streams that share a filter).
    struct Watch: Hashable, Sendable {
        var group: UInt32
        /// The index of the range in the group's filter.
        var part: UInt16
    }

    private var byKey: [[UInt8]: [Watch]] = [:]
    private var byRange: [KeyRange: [Watch]] = [:]
    private var ranges = IntervalTree()

    /// The number of distinct keys and ranges.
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

    /// Calls `body` with each watch whose range contains the key. The order is deterministic: it depends only
    /// on the sequence of insertions and removals.
    func forEach(_ key: [UInt8], _ body: (Watch) -> Void) {
        if let watches = byKey[key] { watches.forEach(body) }
        ranges.forEach(containing: key) { byRange[$0]?.forEach(body) }
    }
}

extension KeyRange {
    /// The range's key if it contains exactly one, and otherwise nil.
    var onlyKey: [UInt8]? {
        guard let end, end.count == start.count + 1, end.last == 0, end.starts(with: start) else {
            return nil
        }
        return start
    }
}
