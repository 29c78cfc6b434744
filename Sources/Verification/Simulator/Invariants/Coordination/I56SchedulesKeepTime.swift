import Consensus
import Primitives
import Replication
import Store

/// A cron schedule adds a task when the wall-clock time recorded in the log reaches a scheduled minute, and
/// then waits for the next such minute. No occurrence fires twice, despite leader changes and clock
/// adjustments. The recorded time is the highest that any leader has written, unless a leader explicitly
/// moves it back. Invariant I51 checks the added task.
final class SchedulesKeepTime: CoordinationInvariant {
    static let name = "I56"
    static let summary = "A schedule adds at most one task per occurrence, and never early."

    private var schedules: [String: Schedule] = [:]

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        guard let work = ghost.work else { return }
        defer { schedules = Dictionary(uniqueKeysWithValues: work.schedules.map { ($0.name, $0) }) }
        for schedule in work.schedules {
            let known = schedules[schedule.name]
            if ghost.rewindsTime {
                try require(
                    known?.last?.task == schedule.last?.task && schedule.next <= known?.next ?? schedule.next,
                    """
                    entry \(index) moves the log's wall-clock time back and wrongly changes schedule \
                    \(known.map { "\($0)" } ?? "") to \(schedule)
                    """
                )
                continue
            }
            guard known?.next != schedule.next else {
                try require(
                    known?.last == schedule.last,
                    "entry \(index) adds a task for \(schedule) without advancing its due time"
                )
                continue
            }
            if ghost.isFiring, let known {
                try require(
                    known.next <= work.time,
                    """
                    entry \(index) fires schedule \(known) before it is due, at wall-clock time \
                    \(work.time.milliseconds) ms
                    """
                )
                try require(
                    schedule.last?.time == work.time || schedule.skipped == known.skipped + 1,
                    """
                    entry \(index) fires \(schedule) without adding or skipping a task, at \
                    \(work.time.milliseconds) ms
                    """
                )
            }
            guard let minutes = CoordinationClient.schedules[schedule.name] else { continue }
            let period = Int64(minutes) * 60_000
            try require(
                schedule.next.milliseconds == (work.time.milliseconds / period + 1) * period,
                """
                after entry \(index), at wall-clock time \(work.time.milliseconds) ms, schedule \(schedule) \
                has the wrong next due time
                """
            )
        }
    }
}
