public import Primitives

/// Checks this machine's wall clock against the time that a majority of the cluster's clocks agree on, and
/// corrects it while it is too far off.
///
/// Revision timestamps and hybrid times therefore stay accurate to a second even on a node whose clock was
/// set to next year, as long as a majority of the clocks are right (Marzullo; Lamport and Melliar-Smith,
/// "Synchronizing clocks in the presence of faults", 1985). If there are only two clocks and they differ,
/// neither has a majority. The last agreed time is remembered for an hour, so that a clock that was stepped
/// since then can still be identified.
public struct ClockGuard: Sendable {
    /// The offset from the agreed time above which the clock is considered wrong, in microseconds.
    public static let maxOffset: Int64 = 1_000_000
    /// The offset below which a wrong clock is trusted again, in microseconds.
    static let recoveryOffset: Int64 = 500_000
    /// If the wall clock jumps by more than this many microseconds relative to the monotonic clock, it is
    /// considered to have been stepped.
    static let stepThreshold: Int64 = 250_000
    /// The maximum time between two checks of the wall clock, as long as the node keeps reading that clock.
    static let interval = Instant.TimeAmount.milliseconds(500)
    /// How long the last agreed time is remembered.
    static let agreementLifetime = Instant.TimeAmount.seconds(3_600)

    /// The correction to add to this machine's clock, in microseconds. It is 0 while the clock is trusted.
    public private(set) var correction: Int64 = 0
    private var lastCheck = Instant.zero
    private var origin: Int64 = 0
    /// The last time that a majority of clocks agreed on, stored as an offset from the monotonic clock
    /// (`origin`), and when it was recorded (`at`).
    private var agreed: (origin: Int64, at: Instant)?

    /// Creates a guard that initially trusts the clock.
    public init() {}

    /// Whether a majority of the cluster's clocks agree on the time, or agreed within the last hour. If not,
    /// this machine's clock is unverified.
    public var isConfirmed: Bool { agreed != nil }

    /// Whether the clock is being corrected.
    public var isWrong: Bool { correction != 0 }

    /// Returns whether ``check(_:at:clock:)`` is due: periodically, and immediately after the clock was
    /// stepped. `clock` is this machine's wall-clock time in microseconds since 1970.
    public func isDue(at now: Instant, clock: Int64) -> Bool {
        now - lastCheck >= Self.interval || abs(clock - now.nanoseconds / 1_000 - origin) > Self.stepThreshold
    }

    /// Updates the correction from the majority's agreed time. Returns the reason why the clock lost or
    /// regained trust, or nil if that did not change.
    public mutating func check(_ agreement: ClockAgreement?, at now: Instant, clock: Int64) -> ClockCause? {
        lastCheck = now
        origin = clock - now.nanoseconds / 1_000
        let wasWrong = isWrong
        if let last = agreed, agreement == nil, now - last.at > Self.agreementLifetime { agreed = nil }
        // Without an agreed time there is no evidence that the clock is wrong.
        guard let interval = agreement?.interval ?? agreed.map({ OffsetInterval(at: $0.origin - origin) })
        else {
            correction = 0
            return wasWrong ? .alone : nil
        }
        let distance = interval.lowerBound > 0 ? interval.lowerBound : min(0, interval.upperBound)
        let limit = wasWrong ? Self.recoveryOffset : Self.maxOffset
        correction = abs(distance) > limit ? interval.estimate : 0
        if agreement != nil { agreed = (origin + correction, now) }
        return isWrong == wasWrong ? nil : isWrong ? .disagreed : .agreed
    }
}
