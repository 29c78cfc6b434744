import Platform
package import Primitives

/// The start time of the event loop's current turn.
package final class LoopClock {
    private static let longTurn: Instant.TimeAmount = .milliseconds(50)
    private static let recovery: Instant.TimeAmount = .seconds(1)
    private static let minPause: Instant.TimeAmount = .seconds(1)
    private static let maxPauses: Int = 8
    private static let sampleInterval: Instant.TimeAmount = .milliseconds(250)
    /// The node is short of CPU time if it waits for a CPU for more than one part in this many.
    private static let starvationDivisor: Int = 4

    package private(set) var now: Instant = Clock.now()

    /// Until when latencies are distorted by a long turn or a lack of CPU time.
    package private(set) var busyUntil: Instant = .zero

    /// The last periods in which the loop should have run but did not, for example after SIGSTOP.
    private var pauses: [Range<Instant>] = []

    private var sampledAt: Instant = .zero
    private var cpuWait: Instant.TimeAmount?

    package init() {}

    /// Under a CPU quota, the other threads delay requests although every turn is short.
    package func sampleCPUWait() {
        guard now - sampledAt >= Self.sampleInterval else { return }
        recordCPUWait(SchedulerStatistics.mainThreadCPUWait(), at: now)
    }

    func recordCPUWait(_ total: Instant.TimeAmount?, at time: Instant) {
        let elapsed: Instant.TimeAmount = time - exchange(&sampledAt, with: time)
        guard let previous = exchange(&cpuWait, with: total), let total else { return }
        if (total - previous) * Self.starvationDivisor > elapsed { recordDelay(until: time + Self.recovery) }
    }

    /// Returns the turn's duration.
    @discardableResult package func endTurn() -> Instant.TimeAmount {
        let time: Instant = Clock.now()
        if time - now >= Self.longTurn { busyUntil = time + Self.recovery }
        return time - now
    }

    /// The requests of this loop also pass through one that has had a long turn.
    package func recordDelay(until time: Instant) { busyUntil = max(busyUntil, time) }

    /// `due` is when the turn should have begun at the latest.
    package func beginTurn(due: Instant, at time: Instant = Clock.now()) {
        invariant(time >= now, "the monotonic clock went backwards")
        let planned: Instant = max(due, now)
        if planned < time, time - planned >= Self.minPause {
            pauses = pauses.suffix(Self.maxPauses - 1) + [planned..<time]
        }
        now = time
    }

    /// Returns the total length of the recent pauses after `start`.
    package func pausedTime(since start: Instant) -> Instant.TimeAmount {
        pauses.reduce(.zero) { $0 + (max($1.upperBound, start) - max($1.lowerBound, start)) }
    }
}
