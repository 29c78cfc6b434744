import Platform
import Primitives

/// Tells whether an event loop is limited by its one core, rather than by the cores of its machine.
struct LoopSaturation {
    private static let minPeriod: Instant.TimeAmount = .seconds(1)
    private static let busyPercent: Int = 70
    /// A loop that waits longer for a core has a machine without an idle one.
    private static let maxWaitingPercent: Int = 10

    private var result: Bool = false
    private var sampledAt: Instant = .zero
    private var previous: SchedulerStatistics?

    mutating func isSaturated(at now: Instant, statistics: () -> SchedulerStatistics?) -> Bool {
        let elapsed: Instant.TimeAmount = now - sampledAt
        guard elapsed >= Self.minPeriod else { return result }
        sampledAt = now
        let current: SchedulerStatistics? = statistics()
        guard let last = exchange(&previous, with: current), let current else { return false }
        result =
            (current.running - last.running) * 100 > elapsed * Self.busyPercent
            && (current.waiting - last.waiting) * 100 < elapsed * Self.maxWaitingPercent
        return result
    }
}
