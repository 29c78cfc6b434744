// The actions on tasks.

package import Primitives

enum TaskActions {
    static let all: [any Action.Type] = [
        AddTask.self, AddTaskBatch.self, ClaimTasks.self, HeartbeatTask.self, ReportTaskProgress.self,
        CompleteTask.self, FailTask.self, ReleaseTask.self, CancelTask.self, RegisterWorker.self,
        RemoveWorker.self, PutSchedule.self, DeleteSchedule.self, RetryTask.self, RetryFailedTasks.self,
        PauseSchedule.self, TriggerSchedule.self, RegisterPassiveWorker.self, CancelTasks.self,
    ]
}

/// An action on tasks, workers or schedules.
package protocol TaskAction: AuthorizedAction where Output == TaskOutcome {}

extension TaskOutcome: ActionResult {
    package static let code = ActionCode(8)
    package var outcome: CoordinationOutcome { .task(self) }
    package var isEmpty: Bool { if case .claimed(let tasks) = self { tasks.isEmpty } else { false } }

    package var isNew: Bool {
        switch self {
        case .added(_, _, let isNew), .registered(_, let isNew), .scheduled(_, let isNew): isNew
        case .addedMany(let tasks): tasks.contains(where: \.isNew)
        default: false
        }
    }
}

/// Adds a task, unless another task of its kind holds the same deduplication id.
package struct AddTask: TaskAction {
    package static let code = ActionCode(8, 1), consumesSpace = true
    package var task = NewTask(kind: "")
    package init() {}
    package init(_ task: NewTask) { self.task = task }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&task) }

    package var permission: RequiredPermission { RequiredPermission(.write, .tasks, task.kind) }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        [permission] + dependencyPermissions(in: state, by: authorizer)
    }

    /// Returns the permissions needed for a task's dependencies. Depending on a task reveals its state, so
    /// the caller must be allowed to read or write each dependency.
    fileprivate func dependencyPermissions(in state: Keyspace, by authorizer: Authorizer)
        -> [RequiredPermission]
    {
        guard authorizer.checksOwners else { return [] }
        return task.after.compactMap { state.task($0)?.kind }
            .filter { !authorizer.allows(permission.scoped(to: $0)) }
            .map { RequiredPermission(.read, .tasks, $0).concealed }
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        if let known = state.existingTask(as: task) { return .added(known.id, known.state, isNew: false) }
        if let rejection = state.rejection(of: [task]) { throw rejection }
        let (delay, time) = (state.delay(of: task), state.lastTime)
        let added = state.coordination.addTask(task, delay: delay, at: time)
        return .added(added.id, added.state, isNew: true)
    }
}

/// Adds all tasks of a batch, or none. They may depend on each other.
package struct AddTaskBatch: TaskAction {
    package static let code = ActionCode(8, 20), consumesSpace = true
    package var batch = TaskBatch()
    package init() {}
    package init(_ batch: TaskBatch) { self.batch = batch }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&batch) }

    package var permission: RequiredPermission { RequiredPermission(.write, .tasks, .some) }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        batch.items.map { permission.scoped(to: $0.task.kind) }
            + batch.items.flatMap { AddTask($0.task).dependencyPermissions(in: state, by: authorizer) }
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        let new = batch.items.map(\.task).filter { state.existingTask(as: $0) == nil }
        if let rejection = state.rejection(of: new) { throw rejection }
        // Assign ids in list order, so that tasks that become ready together are claimed in that order.
        let ids = batch.items.map { _ in TaskID(state.coordination.nextNumber()) }
        var added = [AddedTask?](repeating: nil, count: ids.count)
        for index in batch.order {
            let item = batch.items[index]
            if let known = state.existingTask(as: item.task) {
                added[index] = AddedTask(id: known.id, state: known.state, isNew: false)
                continue
            }
            var task = item.task
            let others = item.after.compactMap { added[$0]?.id }
            task.after = Set(task.after + others).sorted()
            let (delay, time) = (state.delay(of: task), state.lastTime)
            let record = state.coordination.addTask(task, id: ids[index], delay: delay, at: time)
            added[index] = AddedTask(id: record.id, state: record.state, isNew: true)
        }
        return .addedMany(added.compactMap { $0 })
    }
}

/// Claims up to `maximum` ready tasks for a worker.
package struct ClaimTasks: TaskAction {
    package static let code = ActionCode(8, 2)
    package var worker = "", maximum = 1
    /// The task kinds to claim, sorted and unique. Empty means any kind.
    package var kinds: [String] = []
    /// Whether the attempt of a task that needs isolation counts only from its first heartbeat. A busy worker
    /// releases such a task, but one of its other tasks may crash it before that.
    package var isProvisional: Bool = false
    /// No encoded name starts with this byte, so other claims keep the older format.
    private static let provisionalTag: UInt8 = 0

    package init() {}
    package init(worker: String, kinds: [String], maximum: Int) {
        (self.worker, self.kinds, self.maximum) = (worker, kinds, maximum)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.marker(Self.provisionalTag, &isProvisional)
        try f("worker", &worker, .name.required)
        try f.sortedNames("kinds", &kinds, maxCount: Limits.taskKinds)
        try f("max", &maximum, .number(1...Int64(Limits.taskClaims)))
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .tasks) }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        let needs = kinds.isEmpty ? [permission] : kinds.map { permission.scoped(to: $0) }
        // Claiming for a registered worker uses up that worker's capacity, so it also needs a permission on
        // the worker.
        guard authorizer.checksOwners, state.worker(worker)?.isPassive == false else { return needs }
        return needs + [RequiredPermission(.acquire, .workers, worker)]
    }

    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> TaskOutcome {
        let time = state.lastTime
        return .claimed(state.coordination.claimTasks(self, id: request, at: time))
    }
}

/// Cancels a task that has not completed or failed.
package struct CancelTask: TaskAction {
    package static let code = ActionCode(8, 8)
    package var id = TaskID(0)
    package init() {}
    package init(_ id: TaskID) { self.id = id }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&id) }

    package var permission: RequiredPermission { RequiredPermission(.write, .tasks, .some) }

    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [permission.scoped(toTask: id, in: state)]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        guard var task = state.coordination.task(id) else { throw .task(.notFound(id)) }
        let time = state.lastTime
        switch task.state {
        case .cancelled: break
        case .completed, .failed: throw .task(.finished(id, task.state))
        case .absent, .waiting, .ready, .claimed:
            state.coordination.finish(&task, .cancelled, .cancelled, at: time)
        }
        return .cancelled(id)
    }
}

/// Runs a failed or cancelled task again, under the same id.
package struct RetryTask: TaskAction {
    package static let code = ActionCode(8, 23), consumesSpace = true
    package var id = TaskID(0)
    package init() {}
    package init(_ id: TaskID) { self.id = id }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&id) }

    package var permission: RequiredPermission { RequiredPermission(.write, .tasks, .some) }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        guard let task = state.task(id) else { return [permission] }
        return [permission.scoped(toTask: id, in: state)]
            + AddTask(Self.equivalent(of: task, in: state)).dependencyPermissions(in: state, by: authorizer)
    }

    /// Returns a new task that is subject to the same limits and permissions as the retry.
    private static func equivalent(of task: TaskRecord, in state: Keyspace) -> NewTask {
        var new = NewTask(kind: task.kind)
        new.labels = task.labels
        new.dedupe = task.dedupe
        // If the task was ever claimed, all its dependencies have completed.
        if task.lastToken == 0 {
            new.after = task.after.filter {
                state.coordination.task($0) != nil || !hasCompleted($0, before: task)
            }
        }
        return new
    }

    /// Whether a dependency that is no longer retained must have completed. Had it failed first, it would be
    /// the cause of the task's failure; had it failed later, it would outlast the task.
    private static func hasCompleted(_ dependency: TaskID, before task: TaskRecord) -> Bool {
        let hasWaited: Bool = task.status == .cancelled || task.finishedAt != task.createdAt
        return task.retryableEntry != 0 && hasWaited && task.status != .failed(.dependency(dependency))
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        guard var task = state.coordination.task(id) else { throw .task(.notFound(id)) }
        guard task.state.isRetryable else { throw .task(.notRetryable(id, task.state)) }
        let (new, time) = (Self.equivalent(of: task, in: state), state.lastTime)
        var blockers: [TaskID] = []
        for other in new.after {
            let found = state.coordination.task(other)?.state ?? .absent
            switch found {
            case .completed: break
            case .waiting, .ready, .claimed: blockers.append(other)
            case .failed, .cancelled, .absent: throw .task(.unmetDependency(id, dependency: other, found))
            }
        }
        if let rejection = state.rejection(of: [new]) { throw rejection }
        if state.rules.narrowsDeduplication {
            if let holder = state.existingTask(as: new) { throw .task(.superseded(id, by: holder.id)) }
            state.coordination.takeDedupeID(for: task)
        }
        state.coordination.requeue(&task, after: blockers, at: time)
        return .requeued(id, task.state)
    }
}

extension RequiredPermission {
    /// Returns this permission narrowed to the kind of task `id`. If the task does not exist, returns the
    /// permission unchanged, because there is no kind to check and nothing to hide.
    fileprivate func scoped(toTask id: TaskID, in state: Keyspace) -> RequiredPermission {
        state.task(id).map { scoped(to: $0.kind).concealed } ?? self
    }
}

// MARK: - Actions of a claim's holder

/// An action that only the holder of a task's current claim may perform.
package protocol ClaimedTaskAction: TaskAction {
    var id: TaskID { get set }
    /// The claim's fencing token.
    var token: UInt64 { get set }
}

extension ClaimedTaskAction {
    package var permission: RequiredPermission { RequiredPermission(.acquire, .tasks, .some) }

    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [permission.scoped(toTask: id, in: state)]
    }

    fileprivate mutating func claimFields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f("token", &token)
    }

    fileprivate func task(in state: Keyspace) throws(Rejection) -> TaskRecord {
        guard let task = state.coordination.task(id) else { throw .task(.notFound(id)) }
        return task
    }

    /// Throws unless `token` is that of the task's current claim.
    fileprivate func checkClaim(of task: TaskRecord) throws(Rejection) {
        guard case .claimed(let claim) = task.status else { throw .task(.notHolder(id, token: token)) }
        if isPlanted(.oldClaimCounts), claim.token > token { return }
        guard claim.token == token else { throw .task(.notHolder(id, token: token)) }
    }

    fileprivate func claimedTask(in state: Keyspace) throws(Rejection) -> TaskRecord {
        let task: TaskRecord = try task(in: state)
        try checkClaim(of: task)
        return task
    }

    fileprivate func extensibleTask(in state: Keyspace) throws(Rejection) -> TaskRecord {
        let task: TaskRecord = try claimedTask(in: state)
        if case .claimed(let claim) = task.status, claim.isRevoked {
            throw .task(.notHolder(id, token: token))
        }
        return task
    }

    /// Returns whether this claim has already finished the task with status `end`. That happens when a client
    /// retries after a lost response.
    fileprivate func hasEnded(_ task: TaskRecord, as end: TaskRecord.Status) -> Bool {
        task.status == end && task.lastToken == token
    }
}

/// Restarts the timeout of a claim.
package struct HeartbeatTask: ClaimedTaskAction {
    package static let code = ActionCode(8, 3)
    package var id = TaskID(0), token: UInt64 = 0
    package init() {}
    package init(_ id: TaskID, token: UInt64) { (self.id, self.token) = (id, token) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try claimFields(&f) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        var task = try extensibleTask(in: state)
        let time = state.lastTime
        return .extended(id, deadline: state.coordination.extendClaim(&task, at: time) ?? time)
    }
}

/// Stores a progress report and restarts the timeout of the claim.
package struct ReportTaskProgress: ClaimedTaskAction {
    package static let code = ActionCode(8, 4)
    package var id = TaskID(0), token: UInt64 = 0, progress: [UInt8] = []
    package init() {}
    package init(_ id: TaskID, token: UInt64, _ progress: [UInt8]) {
        (self.id, self.token, self.progress) = (id, token, progress)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try claimFields(&f)
        try f("progress", &progress, .bytes(0...Limits.taskReportBytes))
    }

    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        var task = try extensibleTask(in: state)
        let time = state.lastTime
        state.coordination.set(.progress, of: &task, progress)
        return .extended(id, deadline: state.coordination.extendClaim(&task, at: time) ?? time)
    }
}

/// Completes a task with a result.
package struct CompleteTask: ClaimedTaskAction {
    package static let code = ActionCode(8, 5)
    package var id = TaskID(0), token: UInt64 = 0, result: [UInt8] = []
    package init() {}
    package init(_ id: TaskID, token: UInt64, result: [UInt8]) {
        (self.id, self.token, self.result) = (id, token, result)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try claimFields(&f)
        try f("result", &result, .bytes(0...Limits.taskResultBytes))
    }

    /// Returns whether storing the task's result grows the state. If a cache budget (a memory limit for
    /// finished tasks) is set, the state does not grow, because the new result evicts an old one.
    package func usesReserve(in state: Keyspace) -> Bool {
        !state.coordination.budget.isSet && !result.isEmpty
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        var task: TaskRecord = try task(in: state)
        if hasEnded(task, as: .completed) { return .completed(id) }
        try checkClaim(of: task)
        let time = state.lastTime
        state.coordination.set(.result, of: &task, result)
        state.coordination.set(.reason, of: &task, [])
        state.coordination.finish(&task, .completed, .completed, at: time)
        if isPlanted(.completedTaskReturns) {
            _ = state.coordination.arm(.task(.claim(id.number)), milliseconds: task.timeout)
        }
        return .completed(id)
    }
}

/// Fails the current attempt. The task is retried unless the failure is final or no attempts are left.
package struct FailTask: ClaimedTaskAction {
    package static let code = ActionCode(8, 6)
    package var id = TaskID(0), token: UInt64 = 0, reason: [UInt8] = [], isFinal = false
    package init() {}
    package init(_ id: TaskID, token: UInt64, reason: [UInt8], isFinal: Bool) {
        (self.id, self.token, self.reason, self.isFinal) = (id, token, reason, isFinal)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try claimFields(&f)
        try f("reason", &reason, .bytes(0...Limits.taskReportBytes))
        try f("final", &isFinal)
    }

    package func usesReserve(in _: Keyspace) -> Bool { !reason.isEmpty }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        var task: TaskRecord = try task(in: state)
        if hasEnded(task, as: .failed(.reported)) { return .failed(id, retryAfter: nil) }
        try checkClaim(of: task)
        let time = state.lastTime
        state.coordination.set(.reason, of: &task, reason)
        return .failed(id, retryAfter: state.coordination.fail(&task, isFinal: isFinal, at: time))
    }
}

/// Gives up a claim without counting the attempt.
package struct ReleaseTask: ClaimedTaskAction {
    package static let code = ActionCode(8, 7)
    package var id = TaskID(0), token: UInt64 = 0
    package init() {}
    package init(_ id: TaskID, token: UInt64) { (self.id, self.token) = (id, token) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try claimFields(&f) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        var task = try claimedTask(in: state)
        state.coordination.undoClaim(of: &task, .released)
        return .released(id)
    }
}
