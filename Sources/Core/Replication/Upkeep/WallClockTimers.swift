import Primitives

/// Timers for absolute wall-clock times, such as a task that may be claimed from noon on.
///
/// A timer is converted to a delay when it starts, using the time recorded in the log. That time may be
/// wrong, and the delay does not count cluster downtime, so the leader also checks its own wall clock.
struct WallClockTimers: Sendable {
    private struct Date {
        var time: WallTime
        /// Whether a client requested this exact wall-clock time, so that the timer must wait for it. False
        /// for a timer loaded from saved state, because the client may have requested a relative delay, which
        /// must not be extended.
        var isExact: Bool
    }

    private var dates: [UInt64: Date] = [:]
    /// The timers, ordered by wall-clock time. A heap entry is stale if its time no longer equals the one in
    /// `dates`.
    private var heap = TimerHeap<UInt64>()

    private static func heapKey(_ time: WallTime) -> Instant {
        .zero + .milliseconds(Int(time.milliseconds))
    }

    mutating func insert(_ number: UInt64, _ time: WallTime, isExact: Bool) {
        dates[number] = Date(time: time, isExact: isExact)
        heap.insert(number, at: Self.heapKey(time))
    }

    mutating func remove(_ number: UInt64) {
        dates[number] = nil
        dropStale()
        // Timers cancelled long before they are due leave stale heap entries, so rebuild the heap when there
        // are too many.
        guard heap.count > 4 * dates.count + 1_024 else { return }
        let entries = heap.entries
        heap = TimerHeap<UInt64>()
        for entry in entries where isCurrent(entry) { heap.insert(entry.id, at: entry.at) }
    }

    /// Returns the timers that are due, each only once.
    mutating func takeDue(at wall: WallTime) -> [UInt64] {
        var numbers: [UInt64] = []
        while let first = heap.first, first.at <= Self.heapKey(wall) {
            heap.removeFirst()
            if isCurrent(first) { numbers.append(first.id) }
        }
        dropStale()
        return numbers
    }

    /// For a timer whose delay has elapsed, returns the time left until its requested wall-clock time, or nil
    /// if it may fire now.
    func wait(of number: UInt64, at wall: WallTime) -> Instant.TimeAmount? {
        guard let date = dates[number], date.isExact, date.time > wall else { return nil }
        return .milliseconds(Int(date.time.milliseconds - wall.milliseconds))
    }

    /// Returns the delay until the next check, or nil if there are no timers. The delay is at most a second,
    /// because the wall clock can jump.
    func nextWait(at wall: WallTime) -> Instant.TimeAmount? {
        heap.first.map { min(max($0.at - Self.heapKey(wall), .zero), .seconds(1)) }
    }

    private mutating func dropStale() {
        while let first = heap.first, !isCurrent(first) { heap.removeFirst() }
    }

    private func isCurrent(_ entry: (at: Instant, id: UInt64)) -> Bool {
        dates[entry.id].map { Self.heapKey($0.time) } == entry.at
    }
}
