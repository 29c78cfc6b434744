// The retention of finished tasks. Failed and cancelled tasks have an index of their own, so
// that they are kept longer and completed tasks cannot evict all of them.

import Primitives

extension Coordination {
    /// Each finished task has three rows.
    private static let finishedTaskOverhead: Int = 3 * (RowFootprint.rowOverhead + 16)

    /// Adds a finished task to the index that determines when it is removed.
    mutating func recordFinished(of task: inout TaskRecord) {
        leaveLane(of: task)
        var bytes: Int = TaskParts.all.reduce(0) { sum, part in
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
        let entry: FinishedTask = FinishedTask(
            task: task.id.number, tick: taskCounts.tick, bytes: UInt64(bytes))
        if task.state.isRetryable, rules.indexesRetryableTasks {
            addRetryable(&task, entry, number: nextNumber())
        } else {
            set(RowKey(.finishedTask, nextNumber()), entry)
        }
        notifications.append(.changed(.task(task.id)))
        if areTooManyFinished { pruneFinishedTasks() }
    }

    private mutating func addRetryable(_ task: inout TaskRecord, _ entry: FinishedTask, number: UInt64) {
        task.retryableEntry = number
        taskCounts.retryableBytes += entry.bytes
        set(.task(task.id), task)
        set(RowKey(.retryableTask, number), entry)
    }

    /// Moves the tasks that old entries have failed to their own index.
    mutating func indexRetryableTasks() {
        guard retryableCount > 0 else { return }
        for key in keys(RowKey(.finishedTask)) {
            guard let entry: FinishedTask = value(key), var task = task(TaskID(entry.task)),
                task.state.isRetryable
            else { continue }
            remove(key)
            addRetryable(&task, entry, number: key.lastNumber)
        }
    }

    /// Exempts a task that runs again from the retention limits.
    mutating func removeFromFinishedIndex(_ task: inout TaskRecord) {
        if let key = finishedKey(of: task) { removeFinishedEntry(key) }
        task.retryableEntry = 0
    }

    private func finishedKey(of task: TaskRecord) -> RowKey? {
        guard task.retryableEntry == 0 else { return RowKey(.retryableTask, task.retryableEntry) }
        // Entries, ids and tokens are numbered by one counter, so the entry follows the task's last claim.
        let start: RowKey = RowKey(.finishedTask, max(task.id.number, task.lastToken))
        var found: RowKey?
        forEach(RowKey(.finishedTask), after: start) { key, value in
            let entry: FinishedTask = Self.decode(value)
            if entry.task == task.id.number { found = key }
            return found == nil
        }
        return found
    }

    @discardableResult private mutating func removeFinishedEntry(_ key: RowKey) -> TaskID? {
        guard let entry: FinishedTask = value(key) else { return nil }
        remove(key)
        taskCounts.finishedBytes -= entry.bytes
        if key.kind == .retryableTask { taskCounts.retryableBytes -= entry.bytes }
        return TaskID(entry.task)
    }

    // MARK: - Deduplication ids

    /// Returns the last task of this kind that took the id, or else one of another kind.
    func task(withDedupeID id: String, of kind: String) -> TaskRecord? {
        guard let row = bytes(.taskDedupe(id, of: kind)) ?? bytes(.taskDedupe(id)) else { return nil }
        return task(TaskID(RowKey(bytes: row).lastNumber))
    }

    /// Failed and cancelled tasks hold no id, so that their work can be added again.
    func hasFreedDedupeID(_ task: TaskRecord) -> Bool {
        guard task.retryableEntry != 0,
            let entry: FinishedTask = value(RowKey(.retryableTask, task.retryableEntry))
        else { return false }
        return rules.narrowsDeduplication || entry.tick + Limits.finishedTaskTicks < taskCounts.tick
    }

    /// The caller has checked that no task of the same kind holds the id.
    mutating func takeDedupeID(for new: TaskRecord) {
        guard let id = new.dedupe else { return }
        if let old = task(withDedupeID: id, of: new.kind), hasFreedDedupeID(old) { removeDedupeID(of: old) }
        let row: RowKey = contains(.taskDedupe(id)) ? .taskDedupe(id, of: new.kind) : .taskDedupe(id)
        set(row, bytes: RowKey.task(new.id).bytes)
    }

    private mutating func removeDedupeID(of task: TaskRecord) {
        guard let dedupe = task.dedupe else { return }
        for key: RowKey in [.taskDedupe(dedupe, of: task.kind), .taskDedupe(dedupe)]
        where bytes(key) == RowKey.task(task.id).bytes {
            remove(key)
        }
    }

    // MARK: - Limits

    mutating func armTick() -> UInt64 {
        arm(.task(.tick), milliseconds: Limits.finishedTaskMilliseconds / Int64(Limits.finishedTaskTicks))
    }

    /// The approximate memory that finished tasks use, in bytes.
    var finishedTaskBytes: Int {
        Int(taskCounts.finishedBytes) + taskCounts.finished * Self.finishedTaskOverhead
    }

    private var retryableCount: Int { taskCounts[.failed] + taskCounts[.cancelled] }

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
            guard taskCounts.finished > 0 else { return stopTicks() }
            let next: RowKey? =
                areTooManyFinished
                ? evictionCandidate
                : oldest(.finishedTask, beyond: Limits.finishedTaskTicks)
                    ?? oldest(.retryableTask, beyond: Limits.retryableTaskTicks)
            guard let next, let id = removeFinishedEntry(next) else { return }
            removeFinished(id)
        }
        guard taskCounts.dropTimer == 0 else { return }
        taskCounts.dropTimer = arm(.task(.drop), milliseconds: 1)
    }

    private func oldest(_ index: RowKind, beyond ticks: UInt64) -> RowKey? {
        guard let oldest = first(RowKey(index)) else { return nil }
        let entry: FinishedTask = Self.decode(oldest.value)
        return entry.tick + ticks < taskCounts.tick ? oldest.key : nil
    }

    /// The oldest entry of the index that uses more than half of the exceeded limit.
    private var evictionCandidate: RowKey? {
        let completed: RowKey? = first(RowKey(.finishedTask))?.key
        guard let retryable = first(RowKey(.retryableTask))?.key else { return completed }
        guard let completed else { return retryable }
        let retryableBytes: Int = Int(taskCounts.retryableBytes) + retryableCount * Self.finishedTaskOverhead
        let prefersRetryable: Bool =
            taskCounts.finished > Limits.finishedTasks
            ? retryableCount * 2 > taskCounts.finished : retryableBytes * 2 > finishedTaskBytes
        // The only entry of an index may be the newest finished task.
        guard (prefersRetryable ? retryableCount : taskCounts[.completed]) > 1 else {
            return retryable.lastNumber < completed.lastNumber ? retryable : completed
        }
        return prefersRetryable ? retryable : completed
    }

    private mutating func stopTicks() {
        disarm(taskCounts.tickTimer)
        taskCounts.tick = 0
        taskCounts.tickTimer = 0
    }

    private mutating func removeFinished(_ id: TaskID) {
        guard let task = task(id) else { return }
        removeDedupeID(of: task)
        for part in TaskParts.all where task.parts.contains(part) { remove(.part(part, of: id)) }
        remove(.task(id))
        count(task, from: task.state, to: .absent)
        notifications.append(
            .transitioned(.task(id, worker: "", token: 0, from: task.state, to: .absent, .forgotten)))
        notifications.append(.changed(.task(id)))
    }
}
