import Consensus
import Primitives

/// The newest log entries, in memory: all unapplied ones, and a bounded tail of applied ones for slightly
/// lagging followers. Older entries are read from disk.
struct EntryCache: Sendable {
    private var entries: [Entry] = []
    /// The position in `entries` of the first retained entry.
    private var head = 0
    /// Payload bytes held.
    private(set) var bytes = 0

    var count: Int { entries.count - head }
    /// The index of the first entry held, or nil.
    var firstIndex: LogIndex? { count > 0 ? entries[head].index : nil }
    /// The index of the last entry held, or nil.
    var lastIndex: LogIndex? { entries.last?.index }

    /// The bytes kept while no follower needs them, for use after a change of leader. Freeing the rest early
    /// lets new entries reuse memory that is still in the CPU cache.
    static let spareBytes: Int = 128 << 10

    /// Bytes that an entry costs beyond its payload.
    private static let overhead = 72

    /// Appends consecutive entries, replacing any from the first one's index on.
    mutating func append(_ added: [Entry]) {
        guard let first = added.first else { return }
        if isPlanted(.cacheKeepsReplaced), let lastIndex, lastIndex >= first.index { return }
        while let last = entries.last, count > 0, last.index >= first.index {
            bytes -= last.payload.count + Self.overhead
            entries.removeLast()
        }
        if count > 0, let last = entries.last, last.index.next != first.index { removeAll() }
        if count == 0 {
            entries.removeAll(keepingCapacity: true)
            head = 0
        }
        entries.append(contentsOf: added)
        for entry in added { bytes += entry.payload.count + Self.overhead }
    }

    /// The entry at `index`, or nil if it is not held.
    subscript(index: LogIndex) -> Entry? {
        guard let first = firstIndex, index >= first, let last = lastIndex, index <= last else { return nil }
        return entries[head + Int(index - first)]
    }

    /// Returns a prefix of `range` whose payloads fit in `maxBytes`, but at least one entry; nil if the first
    /// is not cached. Only payload bytes count, exactly as in Raft. If this function shortened a range that
    /// Raft had already fitted, the next pipelined append would leave a gap.
    func entries(in range: Range<LogIndex>, maxBytes: Int) -> [Entry]? {
        if range.isEmpty { return [] }
        guard let first = firstIndex, let last = lastIndex, range.lowerBound >= first,
            range.lowerBound <= last
        else { return nil }
        let start = head + Int(range.lowerBound - first)
        let end = min(entries.count, start + Int(range.upperBound - range.lowerBound))
        var stop = start
        var size = 0
        while stop < end {
            size += entries[stop].payload.count
            if size > maxBytes && stop > start { break }
            stop += 1
        }
        return Array(entries[start..<stop])
    }

    /// Evicts the oldest entries while the cache exceeds `limit` bytes, but never one above `applied`.
    mutating func trim(to limit: Int, applied: LogIndex) {
        while bytes > limit, count > 0, entries[head].index <= applied {
            bytes -= entries[head].payload.count + Self.overhead
            entries[head] = Entry(index: .zero, term: .zero, kind: .noop, payload: [])
            head += 1
        }
        if head > 4096 && head > entries.count / 2 {
            entries.removeFirst(head)
            head = 0
        }
    }

    /// The same, but only applied entries count. Otherwise a burst would evict what the slower follower needs
    /// next, and reading that from a slow disk would leave it further behind.
    mutating func trimApplied(to limit: Int, applied: LogIndex) {
        guard bytes > limit else { return }
        var unapplied: Int = 0
        for entry in entries[head...].reversed() {
            guard entry.index > applied else { break }
            unapplied += entry.payload.count + Self.overhead
        }
        trim(to: limit + unapplied, applied: applied)
    }

    mutating func removeAll() {
        entries.removeAll()
        head = 0
        bytes = 0
    }
}
