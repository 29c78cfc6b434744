import Commands
import Simulator

extension ExploreBounds {
    /// The numeric options: each one's name, its value if given, and the bound that it overrides.
    private var numbers: [(name: String, value: Int?, bound: WritableKeyPath<ModelChecker.Bounds, Int>)] {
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
        var result: [String] = []
        for number in numbers { if let value = number.value { result += ["--\(number.name)", "\(value)"] } }
        if let haste { result += ["--haste", "\(haste)"] }
        if let order { result += ["--order", order.rawValue] }
        if let start { result += ["--start", start.rawValue] }
        if mirrorImages { result.append("--mirror-images") }
        return result
    }

    func apply(to bounds: inout ModelChecker.Bounds) {
        for number in numbers { if let value = number.value { bounds[keyPath: number.bound] = value } }
        if let haste { bounds.haste = haste }
        if let order { bounds.order = .init(order) }
        if let start { bounds.start = .init(start) }
        if mirrorImages { bounds.usesSymmetryReduction = false }
    }
}

extension ModelChecker.Order {
    fileprivate init(_ name: OrderName) {
        switch name {
        case .any: self = .any
        case .link: self = .link
        case .whole: self = .whole
        }
    }
}

extension ModelChecker.Start {
    fileprivate init(_ name: StartName) {
        switch name {
        case .fresh: self = .fresh
        case .led: self = .led
        }
    }
}
