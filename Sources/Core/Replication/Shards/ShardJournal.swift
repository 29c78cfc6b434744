package import Consensus
package import Primitives

/// The latest entries of one shard, with its own indexes and terms, for as long as a reader needs them.
package struct ShardJournal: Sendable {
    package enum Reader: Int, Sendable {
        case move, backup
    }

    /// What an entry takes in memory beside its payload.
    private static let entryOverhead: Int = 80

    private var entries: ArraySlice<Entry> = []
    /// For each reader, the last entry that it no longer needs, and how many bytes may wait for it.
    private var cursors: [(index: LogIndex, maxBytes: Int)?] = [nil, nil]
    private var maxBytes: Int = 0
    package private(set) var bytes: Int = 0

    package init() {}

    /// Whether any reader wants entries.
    var isKept: Bool { maxBytes > 0 }

    /// Beyond the limit the oldest entries are dropped, which their reader finds as a gap.
    mutating func append(_ entry: Entry) {
        if let last = entries.last, last.index.next != entry.index { removeAll() }
        entries.append(entry)
        bytes += entry.payload.count + Self.entryOverhead
        while bytes > maxBytes, entries.count > 1 { removeFirst() }
    }

    /// Keeps the entries after `index` for a reader; nil if it needs none.
    package mutating func keep(after index: LogIndex?, for reader: Reader, maxBytes: Int) {
        cursors[reader.rawValue] = index.map { ($0, maxBytes) }
        self.maxBytes = cursors.compactMap { $0?.maxBytes }.max() ?? 0
        guard let oldest = cursors.compactMap({ $0?.index }).min() else { return removeAll() }
        while let first = entries.first, first.index <= oldest { removeFirst() }
    }

    /// Returns the entries that follow `index`, at least one if there is any; nil if the next one is gone.
    package func entries(after index: LogIndex, maxBytes: Int) -> [Entry]? {
        guard let first = entries.first else { return [] }
        guard first.index <= index.next else { return nil }
        var room: Int = maxBytes
        return Array(
            entries.dropFirst(Int(index.next - first.index)).prefix { entry in
                defer { room -= entry.payload.count + Self.entryOverhead }
                return room == maxBytes || room >= entry.payload.count
            })
    }

    private mutating func removeFirst() {
        bytes -= entries[entries.startIndex].payload.count + Self.entryOverhead
        // A slice keeps its dropped elements alive.
        entries[entries.startIndex].payload = []
        entries.removeFirst()
    }

    private mutating func removeAll() {
        entries = []
        bytes = 0
    }
}
