import Primitives

/// The clocks of one machine. The monotonic clock has its own origin and rate, and the wall clock can be
/// stepped.
struct NodeClock: Sendable {
    /// The simulation's true time, and this clock's reading, at the moment when the drift rate was last set.
    private var base: (true: Int64, own: Int64)
    /// How much faster than true time the clock runs, in parts per million; negative if it runs slow.
    private(set) var driftPPM: Int
    /// The wall-clock time since 1970 minus the monotonic time, in milliseconds.
    private(set) var wallOffset: Int64

    /// The wall-clock time at which runs begin: 2026-11-01T00:00:00Z, in milliseconds since 1970.
    private static let epoch: Int64 = 1_793_491_200_000

    init(origin: Int64, driftPPM: Int, wallOffset: Int) {
        base = (0, origin)
        self.driftPPM = driftPPM
        self.wallOffset = Self.epoch + Int64(wallOffset) - origin / 1_000_000
    }

    func localTime(_ time: Int64) -> Int64 {
        let elapsed = time - base.true
        guard driftPPM != 0 else { return base.own + elapsed }
        return base.own + elapsed + Int64(Int128(elapsed) * Int128(driftPPM) / 1_000_000)
    }

    func now(_ time: Int64) -> Instant { Instant(nanoseconds: localTime(time)) }

    func wall(_ time: Int64) -> WallTime {
        WallTime(milliseconds: max(0, localTime(time) / 1_000_000 + wallOffset))
    }

    /// Returns the earliest true time at which the clock shows at least `instant`, or nil for `.never`.
    func time(of instant: Instant) -> Int64? {
        guard instant != .never else { return nil }
        let elapsed = instant.nanoseconds - base.own
        guard driftPPM != 0, elapsed > 0 else { return base.true + elapsed }
        // The conversions between true and local time round, so the estimate may be slightly off. Search for
        // the exact time from just before it.
        let estimate = Int64(Int128(elapsed) * 1_000_000 / Int128(1_000_000 + driftPPM))
        var time = base.true + max(0, estimate - 2)
        while localTime(time) < instant.nanoseconds { time += 1 }
        return time
    }

    mutating func setRate(_ driftPPM: Int, at time: Int64) {
        base = (time, localTime(time))
        self.driftPPM = driftPPM
    }

    mutating func stepWall(by milliseconds: Int) { wallOffset += Int64(milliseconds) }
}
