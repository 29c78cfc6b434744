// The key ranges that a principal may read. Listings and watches skip all other keys.

/// A sorted set of disjoint name ranges.
public struct ReadableRanges: Hashable, Sendable {
    /// The ranges, in ascending order.
    public private(set) var parts: [KeyRange]

    /// The set of all names.
    public static let everything = ReadableRanges(parts: [.all])

    /// Creates the union of `allowed` minus the union of `denied`.
    init(_ allowed: [KeyRange], without denied: [KeyRange]) {
        parts = []
        for range in allowed.sorted(by: { $0.start.lexicographicallyPrecedes($1.start) }) {
            guard !range.isEmpty else { continue }
            if let last = parts.last, last.reaches(range.start) {
                parts[parts.count - 1] = KeyRange(
                    start: last.start, end: KeyRange.maxEnd(last.end, range.end))
            } else {
                parts.append(range)
            }
        }
        if !denied.isEmpty { parts = parts.flatMap(KeyRangeSet(denied).gaps) }
    }

    private init(parts: [KeyRange]) { self.parts = parts }

    /// Whether no name is readable.
    public var isEmpty: Bool { parts.isEmpty }

    /// Returns whether the name is readable.
    public func contains(_ name: some Sequence<UInt8>) -> Bool { parts.contains { $0.contains(name) } }

    /// Returns whether every name in the range is readable.
    func containsAll(of range: KeyRange) -> Bool {
        range.isEmpty || parts.contains { $0.overlaps(range) && $0.intersection(with: range) == range }
    }

    /// Returns the readable parts of a range.
    func parts(of range: KeyRange) -> [KeyRange] {
        parts.compactMap { $0.overlaps(range) ? $0.intersection(with: range) : nil }
    }

    /// Returns the intersection with a range.
    func within(_ range: KeyRange) -> ReadableRanges { ReadableRanges(parts: parts(of: range)) }
}

extension KeyRange {
    /// Returns whether the range's end is at or after `name`, so that a range starting at `name` would leave
    /// no gap.
    fileprivate func reaches(_ name: [UInt8]) -> Bool {
        end.map { !$0.lexicographicallyPrecedes(name) } ?? true
    }

    static func maxEnd(_ a: [UInt8]?, _ b: [UInt8]?) -> [UInt8]? {
        guard let a, let b else { return nil }
        return a.lexicographicallyPrecedes(b) ? b : a
    }

    /// Returns the intersection, which may be empty.
    func intersection(with other: KeyRange) -> KeyRange {
        let start = start.lexicographicallyPrecedes(other.start) ? other.start : start
        guard let end, let otherEnd = other.end else { return KeyRange(start: start, end: end ?? other.end) }
        return KeyRange(start: start, end: end.lexicographicallyPrecedes(otherEnd) ? end : otherEnd)
    }
}
