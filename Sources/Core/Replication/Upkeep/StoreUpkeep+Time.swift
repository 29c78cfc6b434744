public import Primitives
import Store

// Each log entry records a wall-clock time. That time follows the leader's clock forward, and pauses while
// the clock is behind it. If a clock was briefly ahead, everything scheduled by wall-clock time would stall
// until real time caught up, so the leader sets the recorded time back.

extension Replica {
    /// How many milliseconds the time recorded in the log may be ahead of the leader's clock without being
    /// corrected. This allows for clock skew: each trusted clock may be a second away from the majority.
    public static let tolerance: Int64 = 3_000
    /// If the leader's clock is behind the time recorded in the log by more than this many milliseconds, it
    /// is trusted only after a delay. The limit exceeds any time zone error, so a larger gap suggests a reset
    /// hardware clock.
    public static let maxClockError: Int64 = 26 * 3_600_000
    /// How long a clock that is behind by more than ``maxClockError`` must stay behind before it is trusted.
    fileprivate static let confirmationDelay = Instant.TimeAmount.seconds(60)
    /// The earliest plausible time: 2026-11-01.
    public static let oldestTime = WallTime(milliseconds: 1_793_491_200_000)
}

extension WallTime {
    /// Whether this time of a store is ahead of `wall` by more than the tolerance.
    func isAhead(of wall: WallTime) -> Bool {
        milliseconds - wall.milliseconds > Replica.tolerance && wall >= Replica.oldestTime
    }
}

extension StoreUpkeep {
    /// On the leader, proposes to set back the time recorded in the log if it is ahead of the leader's clock.
    mutating func correctTime(of keyspace: inout Keyspace, in turn: inout UpkeepTurn) {
        if isPlanted(.timeStaysAhead) { return aheadSince = nil }
        guard keyspace.lastTime.isAhead(of: turn.wall) else { return aheadSince = nil }
        guard turn.leads else { return }
        let since = aheadSince ?? turn.now
        aheadSince = since
        let error = keyspace.lastTime.milliseconds - turn.wall.milliseconds
        guard error <= Replica.maxClockError || turn.now - since >= Replica.confirmationDelay,
            nextTurnBack <= turn.now
        else { return }
        nextTurnBack = turn.now + turn.limits.timerRetry
        turn.propose(.timers(.rewind(term: turn.term, to: turn.wall)), isFirst: true)
    }
}

extension Operation {
    /// Converts absolute start times into delays from `wall`. Used while the time recorded in the log is
    /// ahead of the clock.
    func withRelativeStart(from wall: WallTime) -> Operation {
        if case .fenced(let fences, let operation) = self {
            return .fenced(fences, operation.withRelativeStart(from: wall))
        }
        switch action {
        case let add as AddTask: return .act(AddTask(add.task.withRelativeStart(from: wall)))
        case let add as AddTaskBatch:
            let items = add.batch.items.map {
                TaskBatch.Item($0.task.withRelativeStart(from: wall), after: $0.after)
            }
            // The tasks' dependencies are unchanged, so rebuilding the task batch can't fail with a cycle.
            return (try? TaskBatch(items)).map { .act(AddTaskBatch($0)) } ?? self
        default: return self
        }
    }
}

extension NewTask {
    fileprivate func withRelativeStart(from wall: WallTime) -> NewTask {
        guard case .at(let time) = start else { return self }
        var task = self
        task.start = .after(max(0, time.milliseconds - wall.milliseconds))
        return task
    }
}
