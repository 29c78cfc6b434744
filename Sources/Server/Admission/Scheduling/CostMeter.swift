package import Primitives

/// Measures steps on the event loop. Reading the CPU time takes a system call, so it only corrects the long
/// steps, during which the thread may have been preempted or throttled.
package struct CostMeter {
    private static let longStep: Instant.TimeAmount = .milliseconds(1)
    /// The age at which the last CPU reading becomes too imprecise.
    private static let maxReadingAge: Instant.TimeAmount = .milliseconds(2)

    let now: () -> Instant
    private let cpuTime: () -> Instant.TimeAmount
    private var reading: Instant.TimeAmount = .zero
    private var readAt: Instant = .zero

    package init(now: @escaping () -> Instant, cpuTime: @escaping () -> Instant.TimeAmount) {
        self.now = now
        self.cpuTime = cpuTime
    }

    mutating func begin() -> Instant {
        let start: Instant = now()
        if start - readAt > Self.maxReadingAge {
            reading = cpuTime()
            readAt = start
        }
        return start
    }

    func cost(since start: Instant) -> Instant.TimeAmount {
        let elapsed: Instant.TimeAmount = now() - start
        // The reading may be that of another thread, which has borrowed the event loop.
        return elapsed < Self.longStep ? elapsed : min(elapsed, max(.zero, cpuTime() - reading))
    }
}
