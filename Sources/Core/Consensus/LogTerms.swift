public import Primitives

/// The terms of the log's entries, run-length encoded. There is at most one run per election.
public struct LogTerms: Sendable, Equatable {
    /// The position before the first entry: where the log was compacted, or its origin.
    public private(set) var base: LogPosition
    /// The index of the last entry, or of `base` if there is none.
    public private(set) var lastIndex: LogIndex
    /// The first index and the term of each run of entries with the same term. Both strictly ascend, and the
    /// first run starts at `base.index + 1`.
    private var runs: [LogPosition]

    /// A log without entries after `base`.
    public init(after base: LogPosition = .origin) {
        self.base = base
        lastIndex = base.index
        runs = []
    }

    /// The index of the first entry. If the log is empty, the index that the next entry will get.
    public var firstIndex: LogIndex { base.index.next }
    /// Whether there are no entries.
    public var isEmpty: Bool { lastIndex == base.index }
    /// The position of the last entry, or `base`.
    public var last: LogPosition { LogPosition(index: lastIndex, term: runs.last?.term ?? base.term) }

    /// The term at `index`; nil before `base` and after the end.
    public func term(at index: LogIndex) -> Term? {
        guard index <= lastIndex, index >= base.index else { return nil }
        if let run = runs.last, index >= run.index { return run.term }
        guard index > base.index else { return base.term }
        return runs[run(containing: index)].term
    }

    /// Returns the index in `runs` of the run that contains `index`, which must be the index of an entry.
    private func run(containing index: LogIndex) -> Int {
        var low = 0
        var high = runs.count
        while high - low > 1 {
            let middle = (low + high) / 2
            if runs[middle].index <= index { low = middle } else { high = middle }
        }
        return low
    }

    /// Whether the log has an entry with this index and term, or starts right after that position.
    public func contains(_ position: LogPosition) -> Bool { term(at: position.index) == position.term }

    /// Returns the last position whose index is at most `limit.index` and whose term is at most `limit.term`,
    /// but not before `base`. This is the latest point where two logs can match (paper, section 5.3: "the
    /// leader can decrement nextIndex to bypass all of the conflicting entries in that term").
    public func lastPosition(notAfter limit: LogPosition) -> LogPosition {
        var index = min(limit.index, lastIndex)
        guard index > base.index else { return base }
        var runIndex = run(containing: index)
        while runs[runIndex].term > limit.term {
            guard runIndex > 0 else { return base }
            index = runs[runIndex].index.previous
            runIndex -= 1
        }
        return LogPosition(index: index, term: runs[runIndex].term)
    }

    /// Appends `count` entries of `term`, which must be at least the last entry's term.
    public mutating func append(term: Term, count: Int = 1) {
        precondition(
            term >= last.term && count >= 0, "can't append entries of term \(term) after log position \(last)"
        )
        guard count > 0 else { return }
        if runs.last?.term != term { runs.append(LogPosition(index: lastIndex.next, term: term)) }
        lastIndex = lastIndex + UInt64(count)
    }

    /// Removes the entries from `index` on, which must lie after `base`.
    public mutating func truncate(from index: LogIndex) {
        precondition(
            index > base.index, "can't truncate at index \(index): the log begins after position \(base)")
        guard index <= lastIndex else { return }
        lastIndex = index.previous
        while let run = runs.last, run.index >= index { runs.removeLast() }
    }

    /// Discards the entries up to and including `index`. Does nothing if `index` is past the end or already
    /// compacted.
    public mutating func compact(upTo index: LogIndex) {
        guard index > base.index, let term = term(at: index) else { return }
        base = LogPosition(index: index, term: term)
        guard index < lastIndex else { return runs.removeAll() }
        let runIndex = run(containing: index.next)
        runs.removeFirst(runIndex)
        runs[0].index = index.next
    }
}
