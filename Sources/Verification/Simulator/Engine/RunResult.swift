public import Primitives

/// The result of a run of a profile that has no ``Plan``.
public struct RunResult: Sendable {
    /// The first invariant that was violated.
    public let violation: Violation?
    /// When the run ended.
    public let at: Instant
    /// A checksum of the run. Two runs of the same seed have the same checksum.
    public let hash: TraceHash
    /// The run's statistics. `faults` holds the number of times that each situation occurred.
    public let statistics: Statistics

    package init(violation: Violation?, at: Instant, hash: TraceHash, statistics: Statistics) {
        self.violation = violation
        self.at = at
        self.hash = hash
        self.statistics = statistics
    }
}
