// Schedules requests either in a closed loop (each follows the previous response) or at a fixed rate. At a
// fixed rate, latency is measured from the scheduled time even if the server falls behind, so a stall counts
// against every request that it delays (Tene, "How NOT to Measure Latency").

import Primitives

/// The send schedule of a benchmark.
struct RequestSchedule {
    /// The nanoseconds between scheduled requests; nil if each request follows the previous response (closed
    /// loop).
    private let interval: Double?
    private let start: Instant
    private let end: Instant
    private var arrivals = 0

    /// Creates a schedule of `rate` requests per second. If `rate` is nil, each connection sends as soon as
    /// it has a response.
    init(rate: Double?, start: Instant, end: Instant) {
        interval = rate.map { 1e9 / $0 }
        self.start = start
        self.end = end
    }

    var isFixed: Bool { interval != nil }

    /// Returns the scheduled time of the next request; nil if there is none before the end.
    func next(_ now: Instant) -> Instant? {
        guard let interval else { return now < end ? now : nil }
        let due = Instant(nanoseconds: start.nanoseconds + Int64(Double(arrivals) * interval))
        return due < end ? due : nil
    }

    /// Removes the next request if it is due, and returns its scheduled time.
    mutating func take(_ now: Instant) -> Instant? {
        guard let due = next(now), due <= now else { return nil }
        arrivals += 1
        return due
    }

    /// Returns the number of requests that were due by `now` but never sent.
    mutating func overdue(_ now: Instant) -> Int {
        guard isFixed else { return 0 }
        var count = 0
        while take(now) != nil { count += 1 }
        return count
    }
}
