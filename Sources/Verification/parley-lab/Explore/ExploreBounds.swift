import Commands
import Simulator

extension ExploreBounds {
    /// The numeric options: each one's name, its value if given, and the bound that it overrides.
    private var numbers: [(name: String, value: Int?, bound: WritableKeyPath<SmallScope.Bounds, Int>)] {
        [
            ("nodes", nodes, \.nodes), ("terms", terms, \.terms), ("entries", entries, \.entries),
            ("timeouts", timeouts, \.timeouts), ("heartbeats", heartbeats, \.heartbeats),
            ("reads", reads, \.reads), ("transfers", transfers, \.transfers),
            ("checkpoints", checkpoints, \.checkpoints), ("crashes", crashes, \.crashes),
            ("duplicates", duplicates, \.duplicates), ("delays", delays, \.delays),
            ("shortened", shortened, \.shortened), ("partitions", partitions, \.partitions),
            ("slow-persists", slowPersists, \.slowPersists), ("shared-turns", sharedTurns, \.sharedTurns),
            ("unreachables", unreachables, \.unreachables), ("faults", faults, \.faults),
            ("entries-per-append", entriesPerAppend, \.entriesPerAppend),
        ]
    }

    /// Whether no bound was overridden.
    var isEmpty: Bool { arguments.isEmpty }

    /// The command-line arguments for these bounds.
    var arguments: [String] {
        var words: [String] = []
        for number in numbers { if let value = number.value { words += ["--\(number.name)", "\(value)"] } }
        if let haste { words += ["--haste", "\(haste)"] }
        if let order { words += ["--order", order.rawValue] }
        if let start { words += ["--start", start.rawValue] }
        if mirrorImages { words.append("--mirror-images") }
        return words
    }

    func apply(to bounds: inout SmallScope.Bounds) {
        for number in numbers { if let value = number.value { bounds[keyPath: number.bound] = value } }
        if let haste { bounds.haste = haste }
        if let order { bounds.order = .init(order) }
        if let start { bounds.start = .init(start) }
        if mirrorImages { bounds.mergesMirrorImages = false }
    }
}

extension SmallScope.Order {
    fileprivate init(_ name: OrderName) {
        switch name {
        case .any: self = .any
        case .link: self = .link
        case .whole: self = .whole
        }
    }
}

extension SmallScope.Start {
    fileprivate init(_ name: StartName) {
        switch name {
        case .fresh: self = .fresh
        case .led: self = .led
        }
    }
}
