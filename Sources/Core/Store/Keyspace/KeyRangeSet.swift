/// A union of key ranges that is searched in logarithmic time.
package struct KeyRangeSet {
    /// Ascending, disjoint and not empty.
    package private(set) var parts: [KeyRange] = []

    package init() {}

    init(_ ranges: [KeyRange]) { for range in ranges { insert(range) } }

    package func overlaps(_ range: KeyRange) -> Bool {
        let index: Int = firstPart(endingAfter: range.start)
        return index < parts.count && range.ends(after: parts[index].start) && !range.isEmpty
    }

    package mutating func insert(_ range: KeyRange) {
        guard !range.isEmpty else { return }
        let first: Int = firstPart(endingAfter: range.start)
        let merged: Range<Int> = parts[first...].prefix { range.ends(after: $0.start) }.indices
        guard let last = merged.last else { return parts.insert(range, at: first) }
        let start: [UInt8] = parts[first].starts(after: range.start) ? range.start : parts[first].start
        parts[merged] = [KeyRange(start: start, end: KeyRange.maxEnd(range.end, parts[last].end))]
    }

    /// Returns the parts of a range that are outside the set, in ascending order.
    func gaps(in range: KeyRange) -> [KeyRange] {
        var gaps: [KeyRange] = []
        var start: [UInt8] = range.start
        for part in parts[firstPart(endingAfter: start)...] {
            guard range.ends(after: part.start) else { break }
            if part.starts(after: start) { gaps.append(KeyRange(start: start, end: part.start)) }
            guard let end = part.end else { return gaps }
            start = end
        }
        if range.ends(after: start) { gaps.append(KeyRange(start: start, end: range.end)) }
        return gaps
    }

    private func firstPart(endingAfter key: [UInt8]) -> Int {
        var (low, high) = (0, parts.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if parts[middle].ends(after: key) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
