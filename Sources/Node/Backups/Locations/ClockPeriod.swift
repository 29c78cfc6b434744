import Primitives
import Store

/// The part of a log between two steps of the clock. Only within it are the entries sorted by time.
struct ClockPeriod: Equatable {
    var indexes: ClosedRange<UInt64> = 0...UInt64.max
    /// The first and the last timestamp.
    var start: WallTime = WallTime(milliseconds: 0)
    var end: WallTime = WallTime(milliseconds: .max)
    /// By how many milliseconds the timestamps are ahead, if the next step has undone the first.
    private var error: Int64 = 0

    static func all(between steps: [ClockStep]) -> [ClockPeriod] {
        var periods: [ClockPeriod] = []
        var current: ClockPeriod = ClockPeriod()
        var unmatched: ClockStep?
        for step in steps where step.index.rawValue > current.indexes.lowerBound {
            if let first = unmatched.take(), step.undoes(first) {
                current.error = first.milliseconds
            } else {
                unmatched = step
            }
            current.indexes = current.indexes.lowerBound...(step.index.rawValue - 1)
            current.end = WallTime(milliseconds: step.from.milliseconds - 1)
            periods.append(current)
            current = ClockPeriod()
            current.indexes = step.index.rawValue...UInt64.max
            current.start = step.to
        }
        return periods + [current]
    }

    func time(of timestamp: WallTime) -> WallTime { WallTime(milliseconds: timestamp.milliseconds - error) }

    func timestamp(at time: RestoreTime) -> WallTime {
        time == .latest ? time.limit : WallTime(milliseconds: time.limit.milliseconds + error)
    }

    func contains(_ time: RestoreTime) -> Bool { start <= timestamp(at: time) && timestamp(at: time) <= end }

    /// Whether the entry or the state with this index and timestamp comes after a time in the period.
    func isLater(_ index: UInt64, _ timestamp: WallTime?, than time: RestoreTime) -> Bool {
        guard indexes.contains(index) else { return index > indexes.upperBound }
        return timestamp.map { $0 > self.timestamp(at: time) } ?? false
    }
}

extension BackupReadError {
    static func ambiguous(_ time: RestoreTime) -> BackupReadError {
        BackupReadError(
            .outsideSpan,
            "\(time) is ambiguous, because the clock was set back over it: use another time, or latest"
        )
    }
}
