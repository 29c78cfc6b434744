// What somebody may see of the keys, as ranges: lists and watches pass over everything else.

/// Ranges of names, in their order and apart from each other.
public struct Sight: Hashable, Sendable {
    /// The ranges.
    public private(set) var parts: [KeyRange]

    /// Every name.
    public static let everything = Sight(parts: [.all])

    /// What lies in some ranges and in none of the others.
    init(_ allowed: [KeyRange], without denied: [KeyRange]) {
        parts = []
        for range in allowed.sorted(by: { $0.start.lexicographicallyPrecedes($1.start) }) {
            guard !range.isEmpty else { continue }
            if let last = parts.last, last.reaches(range.start) {
                parts[parts.count - 1] = KeyRange(
                    start: last.start, end: KeyRange.later(last.end, range.end))
            } else {
                parts.append(range)
            }
        }
        for range in denied where !range.isEmpty { parts = parts.flatMap { $0.without(range) } }
    }

    private init(parts: [KeyRange]) { self.parts = parts }

    /// Whether there is nothing to see.
    public var isEmpty: Bool { parts.isEmpty }

    /// Whether the name is in sight.
    public func sees(_ name: some Sequence<UInt8>) -> Bool { parts.contains { $0.contains(name) } }

    /// Whether all names of a range are.
    func seesAll(of range: KeyRange) -> Bool {
        range.isEmpty || parts.contains { $0.common(with: range) == range }
    }

    /// What is in sight of a range.
    func parts(of range: KeyRange) -> [KeyRange] {
        parts.map { $0.common(with: range) }.filter { !$0.isEmpty }
    }

    /// What is in sight of a range, as a sight.
    func within(_ range: KeyRange) -> Sight { Sight(parts: parts(of: range)) }
}

extension KeyRange {
    /// Whether nothing is between its end and a name.
    fileprivate func reaches(_ name: [UInt8]) -> Bool {
        end.map { !$0.lexicographicallyPrecedes(name) } ?? true
    }

    fileprivate static func later(_ a: [UInt8]?, _ b: [UInt8]?) -> [UInt8]? {
        guard let a, let b else { return nil }
        return a.lexicographicallyPrecedes(b) ? b : a
    }

    /// What both have; perhaps nothing.
    func common(with other: KeyRange) -> KeyRange {
        let start = start.lexicographicallyPrecedes(other.start) ? other.start : start
        guard let end, let otherEnd = other.end else { return KeyRange(start: start, end: end ?? other.end) }
        return KeyRange(start: start, end: end.lexicographicallyPrecedes(otherEnd) ? end : otherEnd)
    }

    /// What is left of it outside of another range: up to two ranges.
    fileprivate func without(_ other: KeyRange) -> [KeyRange] {
        guard overlaps(other) else { return [self] }
        var left = [common(with: KeyRange(start: [], end: other.start))]
        if let end = other.end { left.append(common(with: KeyRange(start: end, end: nil))) }
        return left.filter { !$0.isEmpty }
    }
}
