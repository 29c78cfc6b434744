import Primitives

// The state machine's time is the latest leader timestamp of any applied command, so it never decreases by
// itself. A leader clock that runs ahead (for example, local time read as UTC) moves that time into the
// future. Once the clock is corrected, the leader commits a command that sets the time back and corrects the
// affected timestamps.

extension Keyspace {
    /// Sets the state machine's time (`lastTime`) back to `time`. Stored timestamps later than `time` move
    /// back by the same amount, so they keep their order and none remains in the future.
    mutating func rewindTime(to time: WallTime) {
        let error = lastTime.milliseconds - time.milliseconds
        guard error > 0 else { return }
        recordClockStep(from: lastTime, to: time)
        lastTime = time
        completeHistory()
        events.rewind(to: time, by: error)
        coordination.rewindTasks(to: time, by: error)
        coordination.rewindSchedules(to: time, by: error)
    }
}

extension WallTime {
    /// Returns this timestamp moved back by `error` milliseconds if it is later than `time`, the corrected
    /// current time. Earlier timestamps are assumed correct.
    func rewound(to time: WallTime, by error: Int64) -> WallTime {
        self > time ? WallTime(milliseconds: milliseconds - error) : self
    }
}

extension Coordination {
    /// Corrects the due times of tasks after the clock was set back. Ready tasks are ordered by due time, so
    /// a task with a future due time would otherwise wait behind all new tasks.
    fileprivate mutating func rewindTasks(to time: WallTime, by error: Int64) {
        var early: [TaskID] = []
        forEach(RowKey(.readyTask)) { key, _ in
            if key.dueTime > time.milliseconds { early.append(TaskID(key.lastNumber)) }
            return true
        }
        for id in early {
            guard var task = task(id) else { continue }
            remove(.ready(task))
            task.due = task.due.rewound(to: time, by: error)
            set(.ready(task))
            set(.task(id), task)
        }
    }
}
