/// A union of key ranges that is searched in logarithmic time.
package struct KeyRangeSet {
    /// Ascending, disjoint and not empty.
    package private(set) var parts: [KeyRange] = []

    package init() {}

    init(_ ranges: [KeyRange]) { for range in ranges { insert(range) } }

    package func overlaps(_ range: KeyRange) -> Bool {
        let index: Int = firstPart(endingAfter: range.start)
        return index < parts.count && Self.precedes(parts[index].start, range.end) && !range.isEmpty
    }

    package mutating func insert(_ range: KeyRange) {
        guard Self.precedes(range.start, range.end) else { return }
        let first: Int = firstPart(endingAfter: range.start)
        let merged: Range<Int> = parts[first...].prefix { Self.precedes($0.start, range.end) }.indices
        guard let last = merged.last else { return parts.insert(range, at: first) }
        let start: [UInt8] = Self.precedes(range.start, parts[first].start) ? range.start : parts[first].start
        parts[merged] = [KeyRange(start: start, end: KeyRange.maxEnd(range.end, parts[last].end))]
    }

    /// Returns the parts of a range that are outside the set, in ascending order.
    func gaps(in range: KeyRange) -> [KeyRange] {
        var gaps: [KeyRange] = []
        var start: [UInt8] = range.start
        for part in parts[firstPart(endingAfter: start)...] {
            guard Self.precedes(part.start, range.end) else { break }
            if Self.precedes(start, part.start) { gaps.append(KeyRange(start: start, end: part.start)) }
            guard let end = part.end else { return gaps }
            start = end
        }
        if Self.precedes(start, range.end) { gaps.append(KeyRange(start: start, end: range.end)) }
        return gaps
    }

    private func firstPart(endingAfter key: [UInt8]) -> Int {
        var (low, high) = (0, parts.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if Self.precedes(key, parts[middle].end) { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// A nil bound is above all keys.
    private static func precedes(_ key: [UInt8], _ bound: [UInt8]?) -> Bool {
        guard let bound else { return true }
        // Safe: the pointers do not escape.
        return unsafe key.withUnsafeBytes { key in
            unsafe bound.withUnsafeBytes { unsafe SearchKey.compare(key, $0) < 0 }
        }
    }
}
