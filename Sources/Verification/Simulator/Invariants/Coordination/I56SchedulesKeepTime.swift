import Consensus
import NodeCore
import Primitives
import Store

/// A schedule adds a task when the log's time has come to one of its minutes, and is due at the next one
/// after that: so none comes twice, whoever leads and however clocks are set. The log's time is the greatest
/// that any leader has shown, until one says that it was too great. Which task it adds is the affair of I51.
final class SchedulesKeepTime: CoordinationInvariant {
    static let name = "I56"
    static let promise = "A schedule adds one task at each of its minutes at most, and none before its time."

    private var schedules: [String: Schedule] = [:]

    func judge(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        guard let work = ghost.work else { return }
        defer { schedules = Dictionary(uniqueKeysWithValues: work.schedules.map { ($0.name, $0) }) }
        for schedule in work.schedules {
            let known = schedules[schedule.name]
            if ghost.turnsBack {
                try demand(
                    known?.last?.task == schedule.last?.task && schedule.next <= known?.next ?? schedule.next,
                    "entry \(index) turns time back, and makes \(schedule) of \(known.map { "\($0)" } ?? "")")
                continue
            }
            guard known?.next != schedule.next else {
                try demand(
                    known?.last == schedule.last, "entry \(index) adds a task of \(schedule) without its time"
                )
                continue
            }
            if ghost.isFiring, let known {
                try demand(
                    known.next <= work.time,
                    "entry \(index) fires \(known) before its time, at \(work.time.milliseconds) ms")
                try demand(
                    schedule.last?.time == work.time || schedule.skipped == known.skipped + 1,
                    "entry \(index) fires \(schedule) for nothing, at \(work.time.milliseconds) ms")
            }
            guard let minutes = CoordinationClient.schedules[schedule.name] else { continue }
            let period = Int64(minutes) * 60_000
            try demand(
                schedule.next.milliseconds == (work.time.milliseconds / period + 1) * period,
                "after entry \(index), at \(work.time.milliseconds) ms, \(schedule) is due next")
        }
    }
}
