import Consensus
import NodeCore
import Primitives
import Store

/// A schedule adds a task when the log's time reaches one of its minutes, and is next due at the following
/// one. So no occurrence fires twice, regardless of leader changes and clock adjustments. The log's time is
/// the highest that any leader has recorded, unless a leader rewinds it. I51 checks the added task.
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
                    "entry \(index) rewinds time and changes \(known.map { "\($0)" } ?? "") to \(schedule)")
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
                    "entry \(index) fires \(known) early, at \(work.time.milliseconds) ms")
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
                "after entry \(index), at \(work.time.milliseconds) ms, \(schedule) has the wrong due time")
        }
    }
}
