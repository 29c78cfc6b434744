package import Consensus
package import Primitives
import Store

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
    /// The entry before the first one, if it is known.
    private var base: LogPosition?
    package private(set) var bytes: Int = 0
    /// The part of ``bytes`` that the backups still need.
    package private(set) var backupBytes: Int = 0

    package init() {}

    /// Whether any reader wants entries.
    var isKept: Bool { maxBytes > 0 }
    var isKeptForMove: Bool { cursors[Reader.move.rawValue] != nil }

    /// The earliest entry whose term is known. The journal has all entries after it.
    package var start: LogPosition? { base ?? entries.first.map(Self.position) }
    package var lastIndex: LogIndex? { entries.last?.index ?? base?.index }

    package subscript(index: LogIndex) -> Entry? {
        guard let first = entries.first, first.index <= index else { return nil }
        return entries.dropFirst(Int(index - first.index)).first
    }

    package func term(at index: LogIndex) -> Term? { base?.index == index ? base?.term : self[index]?.term }

    /// A reader finds a gap if the oldest entries are dropped beyond the limit.
    mutating func append(_ entry: Entry, dropsOldest: Bool = true) {
        if let lastIndex, lastIndex.next != entry.index { removeAll() }
        entries.append(entry)
        bytes += Self.size(of: entry)
        if let cursor = cursors[Reader.backup.rawValue] {
            backupBytes += Self.size(of: entry)
            // A full backup may be ahead of a journal that is refilled.
            if entry.index <= cursor.index {
                keep(after: cursor.index, for: .backup, maxBytes: cursor.maxBytes)
            }
        }
        while dropsOldest, bytes > maxBytes, entries.count > 1 { removeFirst() }
    }

    /// Keeps a shard's next entries for its backups, and the earlier ones if they lead up to its state.
    mutating func keepForBackups(of state: Keyspace, maxBytes: Int) {
        guard maxBytes > 0 else { return keep(after: nil, for: .backup, maxBytes: 0) }
        var cursor: LogIndex? = cursors[Reader.backup.rawValue]?.index
        if lastIndex != state.appliedIndex {
            removeAll()
            base = LogPosition(index: state.appliedIndex, term: state.appliedTerm)
            cursor = nil
        }
        keep(after: cursor ?? state.appliedIndex, for: .backup, maxBytes: maxBytes)
    }

    /// Frees the entries that the backups have.
    package mutating func releaseFromBackups(upTo index: LogIndex) {
        guard let cursor = cursors[Reader.backup.rawValue], cursor.index < index else { return }
        keep(after: index, for: .backup, maxBytes: cursor.maxBytes)
    }

    /// Frees the older half of the entries that the backups need.
    fileprivate mutating func halve() {
        guard let cursor = cursors[Reader.backup.rawValue], let first = entries.first, let lastIndex
        else { return backupBytes = 0 }
        let oldest: LogIndex = min(max(cursor.index.next, first.index), lastIndex)
        keep(after: oldest + (lastIndex - oldest) / 2, for: .backup, maxBytes: cursor.maxBytes)
    }

    /// Keeps the entries after `index` for a reader; nil if it needs none.
    package mutating func keep(after index: LogIndex?, for reader: Reader, maxBytes: Int) {
        cursors[reader.rawValue] = index.map { ($0, maxBytes) }
        self.maxBytes = cursors.compactMap { $0?.maxBytes }.max() ?? 0
        guard let oldest = cursors.compactMap({ $0?.index }).min() else { return removeAll() }
        while let first = entries.first, first.index <= oldest { removeFirst() }
        guard reader == .backup else { return }
        let copied: LogIndex = index ?? LogIndex(.max)
        backupBytes = entries.prefix { $0.index <= copied }.reduce(bytes) { $0 - Self.size(of: $1) }
    }

    /// Returns the entries that follow `index`, at least one if there is any; nil if the next one is gone.
    package func entries(after index: LogIndex, maxBytes: Int) -> [Entry]? {
        guard let first = entries.first else { return [] }
        guard first.index <= index.next else { return nil }
        var room: Int = maxBytes
        return Array(
            entries.dropFirst(Int(index.next - first.index)).prefix { entry in
                defer { room -= Self.size(of: entry) }
                return room == maxBytes || room >= entry.payload.count
            })
    }

    static func size(of entry: Entry) -> Int { entry.payload.count + entryOverhead }
    private static func position(of entry: Entry) -> LogPosition {
        LogPosition(index: entry.index, term: entry.term)
    }

    private mutating func removeFirst() {
        bytes -= Self.size(of: entries[entries.startIndex])
        backupBytes = min(backupBytes, bytes)
        base = Self.position(of: entries[entries.startIndex])
        // A slice keeps its dropped elements alive.
        entries[entries.startIndex].payload = []
        entries.removeFirst()
    }

    private mutating func removeAll() {
        entries = []
        base = nil
        bytes = 0
        backupBytes = 0
    }
}

extension MutableCollection {
    /// Shortens the longest journals until all fit. Returns the bytes that they then keep for backups.
    mutating func trimJournals(
        at path: WritableKeyPath<Element, ShardJournal>, to maxBytes: Int,
        where isIncluded: (Element) -> Bool = { _ in true }
    ) -> Int {
        while true {
            let sizes: [(index: Index, bytes: Int)] = indices.filter { isIncluded(self[$0]) }.map {
                ($0, self[$0][keyPath: path].backupBytes)
            }
            let total: Int = sizes.reduce(0) { $0 + $1.bytes }
            guard total > maxBytes, let longest = sizes.max(by: { $0.bytes < $1.bytes }) else { return total }
            self[longest.index][keyPath: path].halve()
        }
    }
}
