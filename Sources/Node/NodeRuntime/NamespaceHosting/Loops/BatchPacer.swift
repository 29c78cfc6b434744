import Platform
import Primitives

/// Chooses the least time between a group's batches of writes, or between the frames that are relayed to it.
///
/// Clients that are spread over many groups give each one only a write or two at a time, and a round of
/// replication costs several times as much as a write. While the CPU is the limit, writes wait anyway, and
/// waiting at their leaders lets them share rounds.
struct BatchPacer {
    private static let reviewInterval: Instant.TimeAmount = .milliseconds(100)
    private static let minGroups: Int = 3
    private static let intervalPerGroup: Instant.TimeAmount = .milliseconds(8)
    private static let maxInterval: Instant.TimeAmount = .milliseconds(100)
    private static let step: Instant.TimeAmount = .milliseconds(2)
    /// The interval changes by one part in this many.
    private static let changeDivisor: Int64 = 8
    /// The percentages of the time from which a runnable loop is saturated, and up to which it is idle.
    private static let saturatedPercent: Int = 80
    private static let idlePercent: Int = 20

    private(set) var interval: Instant.TimeAmount = .zero
    private var reviewedAt: Instant = .zero
    private var previous: SchedulerStatistics?

    func isDue(at now: Instant) -> Bool { now - reviewedAt >= Self.reviewInterval }

    /// `groups` have had work on this loop since the last review.
    mutating func review(groups: Int, at now: Instant, statistics: () -> SchedulerStatistics?) {
        let elapsed: Instant.TimeAmount = now - exchange(&reviewedAt, with: now)
        let current: SchedulerStatistics? = groups < Self.minGroups ? nil : statistics()
        guard let last = exchange(&previous, with: current), let current else {
            interval = .init(nanoseconds: interval.nanoseconds / 2)
            return
        }
        let running: Instant.TimeAmount = current.running - last.running
        let waiting: Instant.TimeAmount = current.waiting - last.waiting
        let threshold: Int = waiting > running ? Self.idlePercent : Self.saturatedPercent
        let change: Instant.TimeAmount = .init(nanoseconds: interval.nanoseconds / Self.changeDivisor)
        interval =
            (running + waiting) * 100 > elapsed * threshold
            ? interval + change + Self.step : interval - change
        interval = min(interval, Self.intervalPerGroup * groups, Self.maxInterval)
    }
}
