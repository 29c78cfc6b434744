import Primitives

// The log's time follows the leader's clock and never goes back by itself. A clock that was ahead, as that of
// a machine that took its hardware clock's local time for UTC, takes the log's time with it. When the clock
// is set right the leader says so in the log: what has a time that never was is moved to where it belongs.

extension Keyspace {
    /// It is `time`, and the log's time was ahead of that. What happened since the error began keeps its
    /// order and its distances, and nothing is in the future.
    mutating func turnBack(to time: WallTime) {
        let error = lastTime.milliseconds - time.milliseconds
        guard error > 0 else { return }
        lastTime = time
        completeHistory()
        events.turnBack(to: time, by: error)
        coordination.turnBackTasks(to: time, by: error)
        coordination.turnBackSchedules(to: time, by: error)
    }
}

extension WallTime {
    /// A time that was told by a clock which was ahead by so many milliseconds; earlier ones than `time` were
    /// not.
    func turnedBack(to time: WallTime, by error: Int64) -> WallTime {
        self > time ? WallTime(milliseconds: milliseconds - error) : self
    }
}

extension Coordination {
    /// Tasks that are ready stand in the order of their times. Those from the future would stand behind all
    /// that come until then.
    fileprivate mutating func turnBackTasks(to time: WallTime, by error: Int64) {
        var early: [TaskID] = []
        forEach(RowKey(.readyTask)) { key, _ in
            if key.dueTime > time.milliseconds { early.append(TaskID(key.lastNumber)) }
            return true
        }
        for id in early {
            guard var task = task(id) else { continue }
            remove(.ready(task))
            task.due = task.due.turnedBack(to: time, by: error)
            set(.ready(task))
            set(.task(id), task)
        }
    }
}
