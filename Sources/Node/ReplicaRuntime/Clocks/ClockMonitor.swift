// The node's wall-clock time: the machine's clock, or the majority's time if that clock is wrong.
import API
import Clocks
import Platform
import Primitives

/// Monitors and corrects the node's wall clock.
///
/// Only the node loop uses it. It is a class because storing its fields inline would make the loop slow to
/// compile.
package final class ClockMonitor {
    /// The number of hybrid logical clock timestamps from peers that were rejected for being too far ahead.
    private(set) var rejectedCount: UInt64 = 0
    /// Warnings that have not been logged yet.
    private(set) var warnings: [String] = []

    private var causes: [(cause: ClockCause, correction: Int64)] = []
    private var clockGuard = ClockGuard()
    private var lastWarningAt: Instant?
    /// When this node started, and the timestamp of the last log entry at that moment.
    private var start: (at: Instant, time: WallTime)?
    /// How long after startup a node waits for its peers' clocks before it trusts its own.
    private static let startupGrace = Instant.TimeAmount.seconds(5)

    /// Whether the machine's clock is far from the majority's time.
    package var isWrong: Bool { clockGuard.isWrong }
    /// The offset added to the machine's clock, in microseconds.
    package var correction: Int64 { clockGuard.correction }

    /// Returns the wall-clock time, corrected if necessary.
    func wallTime(at now: Instant, _ probes: @autoclosure () -> ClockProbes) -> WallTime {
        let clock = Clock.wallMicroseconds()
        if clockGuard.isDue(at: now, clock: clock) {
            let agreement = probes().agreement(at: now, clock: clock)
            let cause = clockGuard.check(agreement, at: now, clock: clock)
            if let cause { causes.append((cause, clockGuard.correction)) }
            switch cause {
            case .disagreed:
                let offset = Double(abs(clockGuard.correction)) / 1_000_000
                let side = clockGuard.correction < 0 ? "ahead of" : "behind"
                warnings.append(
                    "this machine's clock is \(offset) s \(side) the time that a majority of nodes agree "
                        + "on: using their time instead")
            case .agreed, .alone: warnings.append("using this machine's clock again")
            case nil: break
            }
        }
        return WallTime(milliseconds: (clock + clockGuard.correction) / 1_000)
    }

    /// Returns the timestamp for a new log entry; `last` is the latest one in the log. New timestamps are
    /// never below `last`, so one far in the future would affect all later entries.
    ///
    /// Until a majority of the clocks agree, any of them may be hours ahead, so this uses the earliest clock
    /// that is not behind `last`. Just after startup, with no peer clock known, it uses at most the log's
    /// timestamp at startup plus the uptime.
    func logTime(
        _ wall: WallTime, after last: WallTime, at now: Instant, _ probes: @autoclosure () -> ClockProbes
    ) -> WallTime {
        let start = start ?? (now, last)
        self.start = start
        if isPlanted(.followsUnconfirmedClock) { return wall }
        guard !clockGuard.isConfirmed else { return wall }
        let others = probes().row(at: now, clock: Clock.wallMicroseconds())
            .map { WallTime(milliseconds: wall.milliseconds + $0.estimate / 1_000) }
        if !others.isEmpty { return (others + [wall]).filter { $0 >= last }.min() ?? last }
        guard now - start.at < Self.startupGrace, start.time.milliseconds > 0 else { return max(wall, last) }
        let passed = WallTime(milliseconds: start.time.milliseconds + (now - start.at).milliseconds)
        return max(last, min(wall, passed))
    }

    /// Counts a rejected peer timestamp. Warns at most once a minute.
    func recordRejection(_ error: ClockError, of peer: String, at now: Instant) {
        rejectedCount += 1
        guard case .ahead(let milliseconds, _) = error else { return }
        if let lastWarningAt, now - lastWarningAt < .seconds(60) { return }
        lastWarningAt = now
        warnings.append(
            """
            \(peer)'s hybrid clock is \(milliseconds) ms ahead of this node's: ignoring that peer's timestamp
            """
        )
    }

    /// Removes and returns the pending transitions between a trusted and a corrected clock.
    package func takeTransitions(of node: String) -> [TransitionLog.Step] {
        exchange(&causes, with: []).map { change in
            let isWrong = change.cause == .disagreed
            return TransitionLog.Step(
                .clock, of: node, from: isWrong ? .believed : .corrected,
                to: isWrong ? .corrected : .believed,
                change.cause
            ).with("correction_ms", .text("\(change.correction / 1_000)"))
        }
    }

    package func takeWarnings() -> [String] {
        exchange(&warnings, with: [])
    }

    package var hasChanges: Bool { !causes.isEmpty || !warnings.isEmpty }
}
