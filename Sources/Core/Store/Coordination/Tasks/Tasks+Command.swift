import Primitives

// Checks whether new tasks can be added, and reads tasks and workers.

extension Keyspace {
    /// Returns the task that holds the deduplication id of `new`, if any.
    func existingTask(as new: NewTask) -> TaskRecord? {
        guard let dedupe = new.dedupe, let task = coordination.task(withDedupeID: dedupe, of: new.kind),
            !coordination.hasFreedDedupeID(task)
        else { return nil }
        let isPerKind = rules.narrowsDeduplication || access.isEnabled && rules.deduplicatesTasksByKind
        return !isPerKind || task.kind.utf8.elementsEqual(new.kind.utf8) ? task : nil
    }

    /// Returns the number of milliseconds until a task may be claimed.
    func delay(of new: NewTask) -> Int64 {
        let predecessor: TaskRecord? = new.dedupe.flatMap {
            coordination.task(withDedupeID: $0, of: new.kind)
        }
        let stop: Int64 = predecessor.map { coordination.timeToStop(of: $0, at: lastTime) } ?? 0
        return switch new.start {
        case .after(let milliseconds): max(stop, milliseconds)
        case .at(let time): max(stop, time.milliseconds - lastTime.milliseconds)
        }
    }

    /// Returns the reason that these tasks cannot all be added, or nil if they can.
    func rejection(of tasks: [NewTask]) -> Rejection? {
        for new in tasks {
            if let unknown = new.after.first(where: { coordination.task($0) == nil }) {
                return .task(.unknownDependency(unknown))
            }
            guard delay(of: new) <= Limits.queueMilliseconds else { return .task(.startTooLate) }
        }
        guard hasCapacity else { return .coordination(.full) }
        guard coordination.taskCounts.unfinished + tasks.count <= Limits.taskCount else {
            return .task(.tooMany(Limits.taskCount))
        }
        let lanes = Set(tasks.map { RowKey.lane($0.kind, $0.labels) }).count { !coordination.contains($0) }
        guard lanes == 0 || coordination.count(RowKey(.taskLane)) + lanes <= Limits.taskLanes else {
            return .task(.tooManyLanes(Limits.taskLanes))
        }
        return nil
    }

    mutating func fire(_ timer: TaskTimer) { coordination.fire(timer, at: lastTime) }
}

extension Rejection {
    static func task(_ rejection: TaskRejection) -> Rejection { .coordination(.task(rejection)) }
}

// MARK: - Reads

extension Keyspace {
    /// Returns the task with this id, or nil if it does not exist or the calling user may not see it.
    public func task(_ id: TaskID) -> TaskRecord? {
        guard let task = coordination.task(id) else { return nil }
        return authorizedReader == nil || allowsReader(RequiredPermission(.read, .tasks, task.kind))
            ? task : nil
    }

    /// Returns a task's payload. It is empty once the task has completed.
    public func payload(of id: TaskID) -> [UInt8] { coordination.bytes(.part(.payload, of: id)) ?? [] }

    /// Returns the last progress report, or nil if there is none.
    public func progress(of id: TaskID) -> [UInt8]? { coordination.bytes(.part(.progress, of: id)) }

    /// Returns the reason reported for the last failure, or nil if there is none.
    public func reason(of id: TaskID) -> [UInt8]? { coordination.bytes(.part(.reason, of: id)) }

    /// Returns a task's result, or nil if there is none.
    public func result(of id: TaskID) -> [UInt8]? { coordination.bytes(.part(.result, of: id)) }

    /// The number of tasks in each state.
    public var taskCounts: TaskCounts { coordination.taskCounts }

    /// Returns tasks in id order, starting after `cursor`. One call scans at most 10,000 tasks. If the
    /// returned `last` is set, pass it as the cursor to get more.
    public func tasks(
        in state: TaskState? = nil, kind: String? = nil, after cursor: TaskID? = nil, limit: Int
    ) -> (tasks: [TaskRecord], last: TaskID?) {
        var (tasks, seen, last): ([TaskRecord], Int, TaskID?) = ([], 0, nil)
        coordination.forEach(RowKey(.task), after: cursor.map { RowKey.task($0) }) { key, value in
            let task: TaskRecord = Coordination.decode(value)
            if state.map({ $0 == task.state }) ?? true, kind.map({ $0 == task.kind }) ?? true {
                guard tasks.count < limit else {
                    last = tasks.last?.id ?? cursor
                    return false
                }
                tasks.append(task)
            }
            seen += 1
            if seen == 10_000 { last = task.id }
            return seen < 10_000
        }
        return (tasks, last)
    }

    /// Returns whether this worker could claim a task of these kinds now.
    public func hasTask(for worker: String, kinds: [String]) -> Bool {
        coordination.hasTask(for: worker, kinds: kinds)
    }

    /// Returns the worker with this name, or nil if it is not registered.
    public func worker(_ name: String) -> Worker? { coordination.worker(name) }

    /// Whether `row` is that of a worker that is not registered.
    package func isAbsentWorker(_ row: RowKey) -> Bool { row.kind == .worker && !coordination.contains(row) }

    /// Returns the number of tasks that a registered worker has claimed.
    public func claimCount(of worker: String) -> Int { coordination.claimCount(of: worker) }

    /// Returns the workers that the calling user may see, in name order, starting after `cursor`.
    public func workers(after cursor: String? = nil, limit: Int) -> [Worker] {
        var workers: [Worker] = []
        coordination.forEach(RowKey(.worker), after: cursor.map { RowKey(.worker, $0) }) { _, value in
            guard workers.count < limit else { return false }
            let worker: Worker = Coordination.decode(value)
            if allowsReader(RequiredPermission(.read, .workers, worker.name)) { workers.append(worker) }
            return true
        }
        return workers
    }
}
