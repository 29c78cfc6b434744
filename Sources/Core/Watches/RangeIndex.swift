// Finds the watches that match a key: a dictionary for single keys, and an interval tree for ranges.

package import Store

/// An index from watched ranges to their watches.
package struct RangeIndex: Sendable {
    /// One watched range of a group (the watch streams that share a filter).
    package struct Watch: Hashable, Sendable {
        package var group: UInt32
        /// The index of the range in the group's filter.
        var part: UInt16

        package init(group: UInt32, part: UInt16 = 0) { (self.group, self.part) = (group, part) }
    }

    private var byKey: [KeyRange: [Watch]] = [:]
    private var byRange: [KeyRange: [Watch]] = [:]
    private var ranges = IntervalTree()

    package init() {}

    /// The number of distinct keys and ranges.
    var count: Int { byKey.count + byRange.count }

    package mutating func insert(_ range: KeyRange, _ watch: Watch) {
        if range.isSingleKey { return byKey[range, default: []].append(watch) }
        if byRange[range] == nil { ranges.insert(range) }
        byRange[range, default: []].append(watch)
    }

    package mutating func remove(_ range: KeyRange, _ watch: Watch) {
        if range.isSingleKey {
            byKey[range]?.removeAll { $0 == watch }
            if byKey[range]?.isEmpty == true { byKey[range] = nil }
            return
        }
        byRange[range]?.removeAll { $0 == watch }
        guard byRange[range]?.isEmpty == true else { return }
        byRange[range] = nil
        ranges.remove(range)
    }

    /// Calls `body` with each watch whose range contains the key. The order is deterministic: it depends only
    /// on the sequence of insertions and removals.
    package func forEach(_ key: [UInt8], _ body: (Watch) -> Void) {
        if !byKey.isEmpty, let watches = byKey[.only(key)] { watches.forEach(body) }
        ranges.forEach(containing: key) { byRange[$0]?.forEach(body) }
    }
}
