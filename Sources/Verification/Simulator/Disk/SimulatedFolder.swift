// A directory of a simulated disk: its cached entries, its durable entries, and the pending changes between
// them.

/// The target of a directory entry: a file's index in the file table, or the bitwise complement of a
/// directory's index in the directory table.
typealias NameTarget = Int32

/// Directory entries sorted by name, so that no behaviour depends on hashing.
struct NameTable: Sendable {
    struct Row: Sendable {
        var name: String
        var target: NameTarget
    }

    private(set) var rows: [Row] = []

    /// Returns the index of the name, or its insertion point.
    private func place(of name: String) -> Int {
        var low = 0
        var high = rows.count
        while low < high {
            let middle = (low + high) / 2
            if rows[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return low
    }

    subscript(_ name: String) -> NameTarget? {
        let place = place(of: name)
        return place < rows.count && rows[place].name == name ? rows[place].target : nil
    }

    mutating func apply(_ change: NameChange) {
        switch change {
        case .put(let name, let target):
            rows.removeAll { $0.target == target }
            let place = place(of: name)
            if place < rows.count && rows[place].name == name {
                rows[place].target = target
            } else {
                rows.insert(Row(name: name, target: target), at: place)
            }
        case .drop(let target):
            rows.removeAll { $0.target == target }
        }
    }
}

/// A change to a directory.
enum NameChange: Sendable {
    /// Makes this the target's only name, and unlinks the previous target of the name.
    case put(String, NameTarget)
    /// Unlinks the target.
    case drop(NameTarget)

    var target: NameTarget {
        switch self {
        case .put(_, let target), .drop(let target): target
        }
    }

    /// The new name, for `put`.
    var name: String? {
        switch self {
        case .put(let name, _): name
        case .drop: nil
        }
    }
}

/// The entries of a directory.
struct SimulatedFolder: Sendable {
    /// The absolute path without a trailing slash; empty for the root.
    let path: String
    /// Whether the directory exists in the cache.
    var isThere = true
    private(set) var names = NameTable()
    private(set) var durable = NameTable()
    /// The changes since the last sync.
    private(set) var pending: [NameChange] = []

    init(path: String) { self.path = path }

    mutating func change(_ change: NameChange) {
        names.apply(change)
        pending.append(change)
    }

    mutating func settle(_ change: NameChange) {
        names.apply(change)
        durable.apply(change)
    }

    /// Makes the cached entries durable.
    mutating func flush() {
        guard !pending.isEmpty else { return }
        durable = names
        pending.removeAll(keepingCapacity: true)
    }

    /// Makes some changes durable. The others stay pending, except those superseded by a later durable
    /// change, which would otherwise move a file or name back.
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
    mutating func crash(_ fate: inout CrashFate) {
        guard !pending.isEmpty else { return }
        flushSome(fate.kept(of: pending.count))
        pending = []
        names = durable
    }
}
