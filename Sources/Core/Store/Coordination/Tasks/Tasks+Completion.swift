import Primitives

// Task completion, and the retention of finished tasks.

extension Coordination {
    /// Moves a task to a terminal state and notifies its dependents.
    mutating func finish(
        _ task: inout TaskRecord, _ status: TaskRecord.Status, _ cause: TaskCause, at time: WallTime
    ) {
        end(&task, status, cause, at: time)
        notifyDependents(of: task.id, succeeded: task.state == .completed, at: time)
    }

    private mutating func end(
        _ task: inout TaskRecord, _ status: TaskRecord.Status, _ cause: TaskCause, at time: WallTime
    ) {
        task.finishedAt = time
        set(.progress, of: &task, [])
        // A completed task no longer needs its payload.
        if status == .completed { set(.payload, of: &task, []) }
        transition(&task, to: status, cause)
        recordFinished(of: task)
    }

    /// Adds a finished task to the index that determines when finished tasks are removed.
    mutating func recordFinished(of task: TaskRecord) {
        leaveLane(of: task)
        var bytes = TaskParts.all.reduce(0) { sum, part in
            sum + (task.parts.contains(part) ? self.bytes(.part(part, of: task.id))?.count ?? 0 : 0)
        }
        if budget.isSet {
            // Also charge the task's main row and deduplication id to the memory budget. Labels, dependencies
            // and the id can be larger than the result.
            bytes += self.bytes(.task(task.id))?.count ?? 0
            bytes += task.dedupe.map { $0.utf8.count + RowFootprint.rowOverhead } ?? 0
        }
        taskCounts.finishedBytes += UInt64(bytes)
        if taskCounts.tickTimer == 0 { taskCounts.tickTimer = armTick() }
        set(
            RowKey(.finishedTask, nextNumber()),
            FinishedTask(task: task.id.number, tick: taskCounts.tick, bytes: UInt64(bytes)))
        notifications.append(.changed(.task(task.id)))
        if areTooManyFinished { pruneFinishedTasks() }
    }

    /// Exempts a task that runs again from the retention limits of finished tasks.
    mutating func removeFromFinishedIndex(_ task: TaskRecord) {
        // Entries, ids and tokens are numbered by one counter, so the entry follows the task's last claim.
        let start = RowKey(.finishedTask, max(task.id.number, task.lastToken))
        var found: (key: RowKey, bytes: UInt64)?
        forEach(RowKey(.finishedTask), after: start) { key, value in
            let entry: FinishedTask = Self.decode(value)
            if entry.task == task.id.number { found = (key, entry.bytes) }
            return found == nil
        }
        guard let found else { return }
        remove(found.key)
        taskCounts.finishedBytes -= found.bytes
    }

    /// Notifies the tasks that depend on task `id` that it succeeded or failed. One call handles a bounded
    /// number of them, and a timer continues with the rest.
    mutating func notifyDependents(of id: TaskID, succeeded: Bool, at time: WallTime) {
        var work = [(id: id, succeeded: succeeded)]
        var remaining = Limits.sweepCount
        while let (id, succeeded) = work.popLast() {
            for key in keys(.dependents(id), limit: remaining) {
                remaining -= 1
                remove(key)
                guard var task = task(TaskID(key.lastNumber)),
                    case .waiting(let timer, let blockers) = task.status, blockers > 0
                else { continue }
                var isLastBlocker = blockers == 1
                if isPlanted(.startsAfterFirst) { isLastBlocker = true }
                if !succeeded {
                    end(&task, .failed(.dependency(id)), .dependencyFailed, at: time)
                    work.append((task.id, false))
                } else if isLastBlocker, timer == 0 {
                    task.status = .waiting(timer: 0, blockers: 0)
                    transition(&task, to: .ready, .due)
                } else {
                    task.status = .waiting(timer: timer, blockers: blockers - 1)
                    set(.task(task.id), task)
                }
            }
            if remaining == 0, first(.dependents(id)) != nil {
                _ = arm(.task(.dependents(id.number, succeeded: succeeded)), milliseconds: 1)
            }
        }
    }

    // MARK: - Retention

    mutating func armTick() -> UInt64 {
        arm(
            .task(.tick), milliseconds: Limits.finishedTaskMilliseconds / Int64(Limits.finishedTaskTicks))
    }

    /// The approximate memory that finished tasks use, in bytes. Each finished task has three rows.
    var finishedTaskBytes: Int {
        Int(taskCounts.finishedBytes) + taskCounts.finished * 3 * (RowFootprint.rowOverhead + 16)
    }

    /// Whether the finished tasks exceed their count or size limits. The memory budget never evicts the
    /// newest finished task, because a client may be about to read its result.
    private var areTooManyFinished: Bool {
        taskCounts.finished > Limits.finishedTasks
            || taskCounts.finishedBytes > UInt64(Limits.finishedTaskBytes)
            || taskCounts.finished > 1 && finishedTaskBytes > budget.finishedTasks
    }

    /// Removes finished tasks that exceed the count, size or age limit, a bounded number per call.
    mutating func pruneFinishedTasks() {
        for _ in 0..<Limits.sweepCount {
            guard let oldest = first(RowKey(.finishedTask)) else { return stopTicks() }
            let finished: FinishedTask = Self.decode(oldest.value)
            guard areTooManyFinished || finished.tick + Limits.finishedTaskTicks < taskCounts.tick else {
                return
            }
            remove(oldest.key)
            removeFinished(finished)
        }
        guard taskCounts.dropTimer == 0 else { return }
        taskCounts.dropTimer = arm(.task(.drop), milliseconds: 1)
    }

    private mutating func stopTicks() {
        disarm(taskCounts.tickTimer)
        (taskCounts.tick, taskCounts.tickTimer) = (0, 0)
    }

    private mutating func removeFinished(_ finished: FinishedTask) {
        let id = TaskID(finished.task)
        guard let task = task(id) else { return }
        if let dedupe = task.dedupe, !remove(.taskDedupe(dedupe, of: task.kind)) {
            remove(.taskDedupe(dedupe))
        }
        for part in TaskParts.all where task.parts.contains(part) { remove(.part(part, of: id)) }
        remove(.task(id))
        taskCounts.finishedBytes -= finished.bytes
        count(task, from: task.state, to: .absent)
        notifications.append(
            .transitioned(.task(id, worker: "", token: 0, from: task.state, to: .absent, .forgotten)))
        notifications.append(.changed(.task(id)))
    }
}
