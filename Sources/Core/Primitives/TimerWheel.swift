/// A timing wheel that reports which slots (the caller's numbered timers, such as connections) are due.
///
/// Postponing a deadline is free: the old entry stays, and the caller checks the real deadline when it fires.
/// Only an earlier deadline adds a second entry, which makes the first stale. Idle connections therefore cost
/// nothing per event loop iteration.
public struct TimerWheel: Sendable {
    /// The tick length in nanoseconds. A timer is reported at most one tick late.
    public static let tick: Int64 = 25_000_000
    /// The number of buckets, a power of two. A deadline beyond the wheel's range goes in the last bucket and
    /// is reinserted when that bucket fires.
    private static let bucketCount = 1024
    /// A sentinel tick, meaning that a timer has no valid entry in the wheel.
    public static let none = Int64.max

    private var buckets = [[UInt32]](repeating: [], count: bucketCount)
    private var occupied = [UInt64](repeating: 0, count: bucketCount / 64)
    /// The last tick processed.
    private var current: Int64
    /// Cached, because an event loop asks for the deadline several times in each turn.
    private var nextTick: Int64?

    /// Creates a wheel whose current time is `now`.
    public init(at now: Instant) { current = now.nanoseconds / Self.tick }

    /// Returns the tick at which a timer with this deadline should be checked.
    public func tick(for deadline: Instant) -> Int64 {
        let whole = deadline.nanoseconds / Self.tick
        return min(max(whole + 1, current + 1), current + Int64(Self.bucketCount) - 1)
    }

    /// Schedules timer number `slot` at a tick returned by ``tick(for:)``.
    public mutating func insert(_ slot: UInt32, at tick: Int64) {
        let bucket = Int(tick) & (Self.bucketCount - 1)
        buckets[bucket].append(slot)
        occupied[bucket >> 6] |= 1 << UInt64(bucket & 63)
        if tick < nextTick ?? .max { nextTick = findNextTick() }
    }

    /// Advances to `now` and moves the due entries, with their ticks, into `due`.
    public mutating func advance(to now: Instant, into due: inout [(slot: UInt32, tick: Int64)]) {
        let target = now.nanoseconds / Self.tick
        while let tick = nextTick, tick <= target {
            let bucket = Int(tick) & (Self.bucketCount - 1)
            for slot in buckets[bucket] { due.append((slot, tick)) }
            buckets[bucket].removeAll(keepingCapacity: true)
            occupied[bucket >> 6] &= ~(1 << UInt64(bucket & 63))
            nextTick = findNextTick()
        }
        current = max(current, target)
    }

    /// When ``advance(to:into:)`` should be called next.
    public var deadline: Instant {
        guard let tick = nextTick else { return .never }
        return Instant(nanoseconds: tick * Self.tick)
    }

    /// Returns the first tick after ``current`` that has entries. They all lie within one revolution.
    private func findNextTick() -> Int64? {
        let start = Int(current + 1) & (Self.bucketCount - 1)
        for step in 0...occupied.count {
            let word = ((start >> 6) + step) & (occupied.count - 1)
            var bits = occupied[word]
            if step == 0 { bits &= ~0 << UInt64(start & 63) }
            if step == occupied.count { bits &= (1 << UInt64(start & 63)) - 1 }
            guard bits != 0 else { continue }
            let bucket = word << 6 | bits.trailingZeroBitCount
            let distance = (bucket - start) & (Self.bucketCount - 1)
            return current + 1 + Int64(distance)
        }
        return nil
    }
}
