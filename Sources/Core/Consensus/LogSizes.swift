import Primitives

/// The payload sizes of the latest log entries, stored as prefix sums, so that the size of a range takes one
/// subtraction. The sizes of old entries and of entries from before a restart are unknown.
struct LogSizes: Sendable, Equatable {
    /// The minimum number of sizes retained. At most twice as many are stored.
    static let retainedCount = 1 << 16

    /// The first entry whose size is known.
    private(set) var first: LogIndex
    /// The running total of sizes before entry `first`. Only differences between totals are meaningful.
    private var baseSum: UInt64 = 0
    /// The running total of sizes up to and including each entry, from entry `first` on.
    private var sums: [UInt64] = []

    /// Creates an empty table whose first entry will follow `index`.
    init(after index: LogIndex) { first = index.next }

    /// Adds the next entry's size.
    mutating func append(_ bytes: Int) {
        if sums.count == 2 * Self.retainedCount {
            baseSum = sums[Self.retainedCount - 1]
            first = first + UInt64(Self.retainedCount)
            sums.removeFirst(Self.retainedCount)
        }
        sums.append((sums.last ?? baseSum) &+ UInt64(bytes))
    }

    /// Removes the entries from `index` on.
    mutating func truncate(from index: LogIndex) {
        guard index > first else { return self = LogSizes(after: index.previous) }
        let retainedCount = Int(index - first)
        if retainedCount < sums.count { sums.removeLast(sums.count - retainedCount) }
    }

    /// Returns the total known size of the entries after `index`.
    func bytes(after index: LogIndex) -> Int { Int((sums.last ?? baseSum) &- sum(upTo: index)) }

    /// Returns the total known size of the entries in `range`.
    func bytes(in range: Range<LogIndex>) -> Int {
        range.isEmpty ? 0 : Int(sum(upTo: range.upperBound.previous) &- sum(upTo: range.lowerBound.previous))
    }

    /// Returns the running total of entry sizes up to and including `index`.
    private func sum(upTo index: LogIndex) -> UInt64 {
        guard index >= first, !sums.isEmpty else { return baseSum }
        return sums[min(Int(index - first), sums.count - 1)]
    }

    /// Returns the end of the longest subrange of `start..<end` that begins at `start` and fits in `limit`
    /// bytes, but has at least one entry. Returns nil if the size at `start` is unknown.
    func end(from start: LogIndex, notBeyond end: LogIndex, limit: Int) -> LogIndex? {
        guard start >= first else { return nil }
        guard start < end else { return end }
        let allowed = sum(upTo: start.previous) &+ UInt64(limit)
        var low = start.next
        var high = end
        while low < high {
            let middle = low + (high - low + 1) / 2
            if sum(upTo: middle.previous) <= allowed { low = middle } else { high = middle.previous }
        }
        return low
    }
}
