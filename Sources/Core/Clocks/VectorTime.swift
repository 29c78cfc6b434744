/// A vector timestamp (Mattern 1989; Fidge 1988): the number of known events of each process.
///
/// Unlike a scalar timestamp, it shows whether two events are concurrent.
public struct VectorTime: Hashable, Sendable {
    /// The maximum number of processes in a vector.
    public static let maxProcesses = 1_024

    /// The nonzero counts, by process name.
    public private(set) var counts: [String: UInt64] = [:]

    /// Creates the zero vector.
    public init() {}

    /// Creates a vector from the nonzero counts. Returns nil if there are more than ``maxProcesses``.
    public init?(_ counts: [String: UInt64]) {
        self.counts = counts.filter { $0.value > 0 }
        if self.counts.count > Self.maxProcesses { return nil }
    }

    /// The number of known events of a process.
    public subscript(process: String) -> UInt64 { counts[process] ?? 0 }

    /// Returns the causal order of this timestamp relative to another.
    public func compared(with other: VectorTime) -> CausalOrder {
        let isWithin = counts.allSatisfy { $0.value <= other[$0.key] }
        let contains = other.counts.allSatisfy { $0.value <= self[$0.key] }
        return switch (isWithin, contains) {
        case (true, true): .equal
        case (true, false): .before
        case (false, true): .after
        case (false, false): .concurrent
        }
    }

    /// Returns the element-wise maximum.
    func merged(with other: VectorTime) -> VectorTime {
        var merged = self
        merged.counts.merge(other.counts) { max($0, $1) }
        return merged
    }

    /// Raises one entry, even beyond ``maxProcesses`` entries.
    mutating func raise(_ process: String, to count: UInt64) {
        if count > self[process] { counts[process] = count }
    }

    mutating func increment(_ process: String) { counts[process, default: 0] += 1 }
}

/// The causal order of two timestamps and their events (Lamport 1978).
public enum CausalOrder: String, Sendable {
    /// The first may have influenced the second.
    case before
    /// The second may have influenced the first.
    case after
    /// Neither can have influenced the other.
    case concurrent
    /// The timestamps are equal.
    case equal

    init<Time: Comparable>(_ a: Time, _ b: Time) {
        self = a < b ? .before : a > b ? .after : .equal
    }
}
