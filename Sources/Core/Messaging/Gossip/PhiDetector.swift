public import Primitives

/// The phi accrual failure detector (Hayashibara, Defago, Yared and Katayama 2004), which rates a silence
/// against the peer's past message intervals. It is informational, and no decision depends on it.
///
/// Phi is -log10 of the probability that a message arrives even later than now, assuming that intervals are
/// normally distributed like the recent ones. At 1, one silence in ten is this long; at 3, one in a thousand.
public struct PhiDetector: Sendable {
    /// A classification of phi.
    public enum Verdict: String, Sendable {
        /// There are too few samples.
        case unknown
        /// The peer's silence is normal: phi is below the threshold ``PhiDetector/doubtful``.
        case expected
        /// The peer's silence is unusually long: phi has reached ``PhiDetector/doubtful`` but is below
        /// ``PhiDetector/hopeless``.
        case doubtful
        /// The peer has probably failed: phi is at or above ``PhiDetector/hopeless``.
        case hopeless
    }

    /// The phi value at which a peer counts as doubtful. A live peer's silence lasts this long once in a
    /// thousand times.
    public static let doubtful = 3.0
    /// The phi value at which a peer counts as failed. A live peer's silence lasts this long once in a
    /// hundred million times.
    public static let hopeless = 8.0
    /// The number of recent intervals between messages that are kept as samples.
    static let window = 64
    /// The minimum number of intervals needed for an estimate.
    static let minSamples = 4
    /// The minimum standard deviation of the message intervals, in seconds. Without it, a perfectly regular
    /// peer would look failed as soon as one message is slightly late.
    static let minDeviation = 0.1

    private var last: Instant?
    private var intervals: [Double] = []
    private var nextIndex = 0

    /// Creates a detector without samples.
    public init() {}

    /// Records the arrival of a message.
    public mutating func recordArrival(at now: Instant) {
        defer { last = max(now, last ?? now) }
        guard let last, last < now else { return }
        let interval = Double((now - last).nanoseconds) / 1e9
        if intervals.count < Self.window {
            intervals.append(interval)
        } else {
            intervals[nextIndex] = interval
            nextIndex = (nextIndex + 1) % Self.window
        }
    }

    /// Returns the current suspicion level, which is at least 0, or nil if there are too few samples.
    public func phi(at now: Instant) -> Double? {
        guard let last, intervals.count >= Self.minSamples else { return nil }
        let mean = intervals.reduce(0, +) / Double(intervals.count)
        let variance = intervals.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / Double(intervals.count)
        // Use a standard deviation of at least a fifth of the mean, because a short run of equal intervals
        // understates the variance.
        let deviation = max(Self.minDeviation, mean / 5, variance.squareRoot())
        let y = (Double((now - last).nanoseconds) / 1e9 - mean) / deviation
        // Approximate the tail probability of the normal distribution by 1 / (1 + e^x), as Akka's failure
        // detector does.
        let x = y * (1.5976 + 0.070566 * y * y)
        // ln(1 + e^x) without overflow.
        let logarithm =
            x > 0 ? x + naturalLogarithm(1 + exponential(-x)) : naturalLogarithm(1 + exponential(x))
        return logarithm / 2.302585092994046
    }

    /// Classifies the current suspicion level.
    public func verdict(at now: Instant) -> Verdict {
        guard let phi = phi(at: now) else { return .unknown }
        return phi >= Self.hopeless ? .hopeless : phi >= Self.doubtful ? .doubtful : .expected
    }
}
