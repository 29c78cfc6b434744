// A directory of a simulated disk: its cached entries, its durable entries, and the pending changes between
// them.

/// The target of a directory entry: a file's index in the file table, or the bitwise complement of a
/// directory's index in the directory table.
typealias NameTarget = Int32

/// Directory entries sorted by name, so that no behaviour depends on hashing.
struct NameTable: Sendable {
    struct Entry: Sendable {
        var name: String
        var target: NameTarget
    }

    private(set) var entries: [Entry] = []

    /// Returns the index of the name, or its insertion point.
    private func index(of name: String) -> Int {
        var low = 0
        var high = entries.count
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return low
    }

    subscript(_ name: String) -> NameTarget? {
        let index = index(of: name)
        return index < entries.count && entries[index].name == name ? entries[index].target : nil
    }

    mutating func apply(_ change: NameChange) {
        switch change {
        case .put(let name, let target):
            entries.removeAll { $0.target == target }
            let index = index(of: name)
            if index < entries.count && entries[index].name == name {
                entries[index].target = target
            } else {
                entries.insert(Entry(name: name, target: target), at: index)
            }
        case .drop(let target):
            entries.removeAll { $0.target == target }
        }
    }
}

/// A change to a directory.
enum NameChange: Sendable {
    /// Creates or renames an entry: the target gets this name and loses any other. A file that already had
    /// the name is unlinked.
    case put(String, NameTarget)
    /// Unlinks the target.
    case drop(NameTarget)

    var target: NameTarget {
        switch self {
        case .put(_, let target), .drop(let target): target
        }
    }

    /// The name that a `put` assigns; nil for a `drop`.
    var name: String? {
        switch self {
        case .put(let name, _): name
        case .drop: nil
        }
    }
}

/// The entries of a directory.
struct SimulatedDirectory: Sendable {
    /// The absolute path without a trailing slash; empty for the root.
    let path: String
    /// Whether the directory exists in the cache.
    var exists = true
    private(set) var names = NameTable()
    private(set) var durable = NameTable()
    /// The changes since the last sync.
    private(set) var pending: [NameChange] = []

    init(path: String) { self.path = path }

    mutating func change(_ change: NameChange) {
        names.apply(change)
        pending.append(change)
    }

    mutating func applyDurably(_ change: NameChange) {
        names.apply(change)
        durable.apply(change)
    }

    /// Makes the cached entries durable.
    mutating func flush() {
        guard !pending.isEmpty else { return }
        durable = names
        pending.removeAll(keepingCapacity: true)
    }

    /// Makes the pending directory changes selected by `isFlushed` durable. The others stay pending, except
    /// those that a later, now durable change overrides. Those are discarded, because flushing them
    /// afterwards would undo the later change.
    mutating func flushSome(_ isFlushed: [Bool]) {
        var rest: [NameChange] = []
        for (change, isFlushed) in zip(pending, isFlushed) {
            guard isFlushed else {
                rest.append(change)
                continue
            }
            durable.apply(change)
            rest.removeAll { $0.target == change.target || $0.name != nil && $0.name == change.name }
        }
        pending = rest
    }

    /// Simulates a power failure.
    mutating func crash(_ model: inout CrashModel) {
        guard !pending.isEmpty else { return }
        flushSome(model.survivingChanges(of: pending.count))
        pending = []
        names = durable
    }
}
