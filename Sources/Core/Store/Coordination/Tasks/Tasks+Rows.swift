import Primitives

// Task rows and their updates. Each transition touches a few rows, each in logarithmic time.

/// A lane: the set of tasks that have the same kind and require the same worker labels.
struct TaskLane: Sendable, Equatable {
    /// The number that the lane's ready tasks are indexed under.
    var number: UInt64
    /// The labels that a worker must have.
    var labels: [String]
    /// The number of unfinished tasks in the lane. The lane is removed when this count reaches zero.
    var count: UInt64 = 0
}

/// The fields of a task that are stored in separate rows.
struct TaskParts: OptionSet, Sendable {
    let rawValue: UInt8

    static let payload = Self(rawValue: 1), progress = Self(rawValue: 2), reason = Self(rawValue: 4),
        result = Self(rawValue: 8)
    static let traceparent: Self = Self(rawValue: 16)
    static let all = [payload, progress, reason, result, traceparent]
}

extension RowKey {
    static func task(_ id: TaskID) -> RowKey { RowKey(.task, id.number) }

    static func part(_ part: TaskParts, of id: TaskID) -> RowKey {
        RowKey(.taskPart, id.number).followed(by: UInt64(part.rawValue))
    }

    /// Returns the row key for the tasks of this kind that require these labels. The labels are joined with
    /// the byte 0x01, which a label cannot contain.
    static func lane(_ kind: String, _ labels: [String]) -> RowKey {
        RowKey(.taskLane, kind, labels.joined(separator: "\u{1}").utf8)
    }

    static func readyTasks(_ lane: UInt64) -> RowKey { RowKey(.readyTask, lane) }

    /// Returns a task's key in the ready index. Tasks are claimed in the order of these keys.
    static func ready(_ task: TaskRecord) -> RowKey {
        readyTasks(task.lane).followed(by: UInt64(UInt8.max - task.priority))
            .followed(by: UInt64(clamping: task.due.milliseconds)).followed(by: task.id.number)
    }

    /// The task's due time in milliseconds, if this is a key in the index of ready tasks.
    var dueTime: Int64 { Int64(bitPattern: number(endingAt: 25)) }

    static func dependents(_ id: TaskID) -> RowKey { RowKey(.taskDependent, id.number) }

    static func taskDedupe(_ id: String) -> RowKey {
        RowKey(bytes: RowKey(.taskDedupe).bytes + Array(id.utf8))
    }

    /// Returns the row key of a dedupe id that is scoped to one task kind. It is used when a task of another
    /// kind already has the same dedupe id.
    static func taskDedupe(_ id: String, of kind: String) -> RowKey { RowKey(.kindDedupe, kind, id.utf8) }

    /// Packs the numbers of the tasks that a request claimed into a row key. That key is stored as the value
    /// of the request's `request` row.
    fileprivate static func taskClaim(_ tasks: [UInt64]) -> RowKey {
        tasks.reduce(RowKey(.taskClaim)) { $0.followed(by: $1) }
    }

    /// The task numbers in a key that `taskClaim` created.
    fileprivate var claimedTaskNumbers: [UInt64] {
        stride(from: 9, through: count, by: 8).map(number(endingAt:))
    }
}

extension Coordination {
    func task(_ id: TaskID) -> TaskRecord? { value(.task(id)) }

    /// Writes the task counts if they changed. The row is removed when there are no tasks.
    mutating func storeTaskCounts() {
        guard areTaskCountsDirty else { return }
        areTaskCountsDirty = false
        let key = RowKey(.taskCounts)
        if taskCounts == TaskCounts() { remove(key) } else { set(key, taskCounts) }
    }

    /// Stores a large task field (such as the payload) in its own row, or removes that row if `bytes` is
    /// empty. The caller must then store the updated `task`.
    mutating func set(_ part: TaskParts, of task: inout TaskRecord, _ bytes: [UInt8]) {
        if !bytes.isEmpty {
            set(.part(part, of: task.id), bytes: bytes)
            task.parts.insert(part)
        } else if task.parts.remove(part) != nil {
            remove(.part(part, of: task.id))
        }
    }

    // MARK: - Transitions

    /// Moves a task to a new status and updates its rows, its timer and the counts.
    mutating func transition(
        _ task: inout TaskRecord, to status: TaskRecord.Status, _ cause: TaskCause
    ) {
        let (from, token) = (task.state, task.lastToken)
        let worker = leave(task)
        task.status = status
        task.limitTimer = 0
        if case .claimed(let claim) = status {
            task.lastToken = claim.token
            if let limit = task.timeLimit {
                task.limitTimer = arm(.task(.timeLimit(task.id.number)), milliseconds: limit)
            }
        }
        if case .ready = status {
            set(.ready(task))
            wakeWaiters(task.kind)
        }
        set(.task(task.id), task)
        count(task, from: from, to: task.state)
        var holder = (worker ?? "", worker == nil ? 0 : token)
        if case .claimed(let claim) = status { holder = (claim.worker, claim.token) }
        notifications.append(
            .transitioned(
                .task(task.id, worker: holder.0, token: holder.1, from: from, to: task.state, cause)))
    }

    /// Wakes the requests that are waiting to claim a task of this kind or of any kind.
    mutating func wakeWaiters(_ kind: String) {
        notifications.append(.changed(RowKey(.taskLane, kind)))
        notifications.append(.changed(RowKey(.taskLane)))
    }

    mutating func count(_ task: TaskRecord, from: TaskState, to: TaskState) {
        taskKinds.move(of: task.kind, from: from, to: to)
        if from != .absent { taskCounts[from] -= 1 }
        if to != .absent { taskCounts[to] += 1 }
    }

    /// Removes the index rows and timer of a task's current status. Returns the worker that had claimed it,
    /// if any.
    private mutating func leave(_ task: TaskRecord) -> String? {
        switch task.status {
        case .waiting(let timer, let blockers):
            disarm(timer)
            guard blockers > 0 else { return nil }
            for other in task.after { remove(.dependents(other).followed(by: task.id.number)) }
        case .ready: remove(.ready(task))
        case .claimed(var claim):
            if isPlanted(.oldClaimEndsNew) { claim.timer = 0 }
            disarm(claim.timer)
            if task.limitTimer != 0 { disarm(task.limitTimer) }
            leave(claim.request, task.id)
            if claim.isRegistered {
                remove(RowKey(.workerClaim, claim.worker, task.id.number))
                // The worker now has capacity for another task, of any kind.
                notifications.append(.changed(RowKey(.worker, claim.worker)))
            }
            return claim.worker
        case .completed, .failed, .cancelled: break
        }
        return nil
    }

    /// Removes a task from the stored list of tasks that `request` claimed.
    private mutating func leave(_ request: RequestID, _ task: TaskID) {
        guard let row = row(of: request), row.kind == .taskClaim else { return }
        let rest = row.claimedTaskNumbers.filter { $0 != task.number }
        if rest.isEmpty { untrackRequest(request) } else { trackRequest(request, in: .taskClaim(rest)) }
    }

    // MARK: - Adding

    /// Adds a task. The caller has already validated it, and `id` must be unused.
    mutating func addTask(
        _ new: NewTask, id: TaskID? = nil, delay: Int64, at time: WallTime
    ) -> TaskRecord {
        let id = id ?? TaskID(nextNumber())
        let lane = enterLane(new.kind, new.labels)
        var task = TaskRecord(
            id: id, kind: new.kind, labels: new.labels, priority: new.priority,
            maximumAttempts: new.maximumAttempts, timeout: new.timeout, after: new.after,
            dedupe: new.dedupe, createdAt: time, due: WallTime(milliseconds: time.milliseconds + delay),
            status: .ready, lane: lane, timeLimit: new.timeLimit, backoff: new.backoff)
        set(.payload, of: &task, new.payload)
        if let traceparent = new.traceparent { set(.traceparent, of: &task, Array(traceparent.utf8)) }
        takeDedupeID(for: task)
        var blockers: UInt32 = 0
        var failedDependency: TaskID?
        for other in new.after {
            switch self.task(other)?.state {
            case .completed: break
            case .failed, .cancelled, .absent, nil: failedDependency = failedDependency ?? other
            case .waiting, .ready, .claimed: blockers += 1
            }
        }
        if let failedDependency {
            task.status = .failed(.dependency(failedDependency))
            task.finishedAt = time
            enter(&task, .dependencyFailed)
            recordFinished(of: &task)
            return task
        }
        if blockers > 0 || delay > 0 {
            let timer = delay > 0 ? arm(.task(.start(id.number)), milliseconds: delay) : 0
            if timer > 0, case .at = new.start {
                notifications.append(.deadline(timer, task.due, isExact: true))
            }
            task.status = .waiting(timer: timer, blockers: blockers)
        }
        for other in new.after where self.task(other)?.state.isFinal == false {
            set(.dependents(other).followed(by: id.number))
        }
        enter(&task, .added)
        return task
    }

    /// Requeues a failed or cancelled task with all its attempts. `blockers` are its unfinished dependencies.
    mutating func requeue(_ task: inout TaskRecord, after blockers: [TaskID], at time: WallTime) {
        removeFromFinishedIndex(&task)
        task.lane = enterLane(task.kind, task.labels)
        let delay: Int64 = timeToStop(of: task, at: time)
        (task.attempts, task.finishedAt) = (0, nil)
        task.due = WallTime(milliseconds: time.milliseconds + delay)
        task.lostProvisionalClaims = 0
        // A completed dependency may still be notifying its dependents, which must not unblock this task.
        for other in task.after { remove(.dependents(other).followed(by: task.id.number)) }
        for other in blockers { set(.dependents(other).followed(by: task.id.number)) }
        let timer: UInt64 = delay > 0 ? arm(.task(.start(task.id.number)), milliseconds: delay) : 0
        let waiting = TaskRecord.Status.waiting(timer: timer, blockers: UInt32(blockers.count))
        transition(&task, to: blockers.isEmpty && timer == 0 ? .ready : waiting, .requeued)
    }

    /// Returns for how many milliseconds a worker may still be running a task that was cancelled.
    func timeToStop(of task: TaskRecord, at time: WallTime) -> Int64 {
        guard rules.revokesGracefully, task.state == .cancelled, task.attempts > 0, let end = task.finishedAt
        else { return 0 }
        return min(max(end.milliseconds + task.timeout - time.milliseconds, 0), task.timeout)
    }

    /// Stores a new task in its initial status.
    private mutating func enter(_ task: inout TaskRecord, _ cause: TaskCause) {
        if case .ready = task.status {
            set(.ready(task))
            wakeWaiters(task.kind)
        }
        set(.task(task.id), task)
        count(task, from: .absent, to: task.state)
        notifications.append(
            .transitioned(.task(task.id, worker: "", token: 0, from: .absent, to: task.state, cause)))
    }

    private mutating func enterLane(_ kind: String, _ labels: [String]) -> UInt64 {
        let key = RowKey.lane(kind, labels)
        var lane = value(key) ?? TaskLane(number: nextNumber(), labels: labels)
        lane.count += 1
        set(key, lane)
        return lane.number
    }

    mutating func leaveLane(of task: TaskRecord) {
        let key = RowKey.lane(task.kind, task.labels)
        guard var lane = value(key, as: TaskLane.self) else { return }
        lane.count -= 1
        if lane.count == 0 { remove(key) } else { set(key, lane) }
    }

    // MARK: - Claims

    /// Claims ready tasks that match the requested kinds and the worker's labels, by highest priority and
    /// then earliest due time.
    mutating func claimTasks(_ action: ClaimTasks, id: RequestID, at time: WallTime) -> [ClaimedTask] {
        let worker = worker(action.worker)
        let available = min(action.maximum, worker.map(freeCapacity) ?? action.maximum)
        guard available > 0 else { return [] }
        var heads = lanes(of: action.kinds, for: worker).compactMap { first(.readyTasks($0))?.key }
        var (claimed, byteCount): ([ClaimedTask], Int) = ([], 0)
        while claimed.count < available,
            let index = heads.indices.min(by: { heads[$0].isBefore(heads[$1]) })
        {
            let key = heads[index]
            guard var task = task(TaskID(key.lastNumber)) else {
                preconditionFailure("the ready index refers to a missing task: \(key)")
            }
            let payload = task.parts.contains(.payload) ? bytes(.part(.payload, of: task.id)) ?? [] : []
            byteCount += payload.count
            if !claimed.isEmpty, byteCount > Limits.receiveBytes { break }
            claimed.append(claim(&task, payload, by: action, isRegistered: worker != nil, id: id, at: time))
            guard claimed.count < available else { break }
            if let next = first(.readyTasks(task.lane))?.key {
                heads[index] = next
            } else {
                heads.remove(at: index)
            }
        }
        if !claimed.isEmpty {
            let before = row(of: id)?.claimedTaskNumbers ?? []
            trackRequest(id, in: .taskClaim(before + claimed.map(\.id.number)))
        }
        return claimed
    }

    func hasTask(for name: String, kinds: [String]) -> Bool {
        let worker = worker(name)
        if let worker, freeCapacity(of: worker) <= 0 { return false }
        return lanes(of: kinds, for: worker).contains { first(.readyTasks($0)) != nil }
    }

    /// Returns the lanes (sets of tasks with the same kind and labels) whose required labels the worker has.
    /// An empty `kinds` matches all kinds.
    private func lanes(of kinds: [String], for worker: Worker?) -> [UInt64] {
        let labels = Set(worker?.labels ?? [])
        let hasDelays: Bool = delaysWork
        var numbers: [UInt64] = []
        for prefix in kinds.isEmpty ? [RowKey(.taskLane)] : kinds.map({ RowKey(.taskLane, $0) }) {
            forEach(prefix) { key, value in
                if hasDelays, isDelayed(RowKey(.taskLane, key.firstName)) { return true }
                let lane: TaskLane = Self.decode(value)
                if lane.labels.allSatisfy(labels.contains) { numbers.append(lane.number) }
                return true
            }
        }
        return numbers
    }

    private mutating func claim(
        _ task: inout TaskRecord, _ payload: [UInt8], by action: ClaimTasks, isRegistered: Bool,
        id: RequestID, at time: WallTime
    ) -> ClaimedTask {
        let claim = TaskClaim(
            token: nextToken(), worker: action.worker,
            deadline: WallTime(milliseconds: time.milliseconds + task.timeout),
            timer: arm(.task(.claim(task.id.number)), milliseconds: task.timeout),
            isRegistered: isRegistered, request: id)
        task.attempts += 1
        let needsIsolation: Bool =
            task.hasLostWorker && task.attempts >= min(task.maximumAttempts, Limits.firstIsolatedAttempt)
        task.isProvisional =
            action.isProvisional && needsIsolation
            && task.lostProvisionalClaims < Limits.lostProvisionalClaims
        transition(&task, to: .claimed(claim), .claimed)
        if isRegistered { set(RowKey(.workerClaim, action.worker, task.id.number)) }
        let trace: [UInt8]? =
            task.parts.contains(.traceparent) ? bytes(.part(.traceparent, of: task.id)) : nil
        return ClaimedTask(
            id: task.id, kind: task.kind, payload: payload, attempt: task.attempts,
            maximumAttempts: task.maximumAttempts, token: claim.token, deadline: claim.deadline,
            timeout: task.timeout, timeLimit: task.timeLimit, needsIsolation: needsIsolation,
            traceparent: trace.map { String(decoding: $0, as: UTF8.self) })
    }

    /// Restarts a claim's timeout and returns the new deadline.
    mutating func extendClaim(_ task: inout TaskRecord, at time: WallTime) -> WallTime? {
        guard case .claimed(var claim) = task.status else { return nil }
        restartTimer(of: &claim, on: task)
        claim.deadline = WallTime(milliseconds: time.milliseconds + task.timeout)
        task.status = .claimed(claim)
        task.isProvisional = false
        set(.task(task.id), task)
        return claim.deadline
    }

    private mutating func restartTimer(of claim: inout TaskClaim, on task: TaskRecord) {
        if isPlanted(.heartbeatKeepsTimer) { return }
        disarm(claim.timer)
        claim.timer = arm(.task(.claim(task.id.number)), milliseconds: task.timeout)
    }

    /// Takes a task back from a worker that stopped responding. The task returns to its old queue position,
    /// or fails if no attempts remain.
    private mutating func reclaim(_ task: inout TaskRecord, _ cause: TaskCause, at time: WallTime) {
        if task.isProvisional {
            task.lostProvisionalClaims += 1
            return undoClaim(of: &task, cause)
        }
        guard task.attempts < task.maximumAttempts else {
            return finish(&task, .failed(cause == .timedOut ? .timedOut : .workerGone), cause, at: time)
        }
        transition(&task, to: .ready, cause)
    }

    private func recordLostWorker(of task: inout TaskRecord) {
        task.hasLostWorker = rules.recordsLostWorkers
    }

    /// Records a failed attempt. Returns the retry delay in milliseconds, or nil if the task failed
    /// permanently.
    mutating func fail(_ task: inout TaskRecord, isFinal: Bool, at time: WallTime) -> Int64? {
        guard !isFinal, task.attempts < task.maximumAttempts else {
            finish(&task, .failed(.reported), .givenUp, at: time)
            return nil
        }
        let delay = (task.backoff ?? TaskBackoff()).delay(after: task.attempts)
        task.due = WallTime(milliseconds: time.milliseconds + delay)
        let timer = arm(.task(.start(task.id.number)), milliseconds: delay)
        transition(&task, to: .waiting(timer: timer, blockers: 0), .retried)
        return delay
    }

    /// Undoes a claim without counting the attempt.
    mutating func undoClaim(of task: inout TaskRecord, _ cause: TaskCause) {
        task.attempts -= 1
        transition(&task, to: .ready, cause)
    }

    /// Undoes the claims of a request whose response never reached the client.
    mutating func abandonTasks(_ claimRow: RowKey) -> Bool {
        var count = 0
        for number in claimRow.claimedTaskNumbers {
            guard var task = task(TaskID(number)), task.state == .claimed else { continue }
            undoClaim(of: &task, .withdrawn)
            count += 1
        }
        return count > 0
    }

    // MARK: - Workers

    func worker(_ name: String) -> Worker? { value(RowKey(.worker, name)) }

    /// Returns the number of tasks that a worker has claimed.
    func claimCount(of worker: String) -> Int { count(RowKey(.workerClaim, worker)) }

    private func freeCapacity(of worker: Worker) -> Int {
        worker.isPassive ? .max : worker.capacity - claimCount(of: worker.name)
    }

    /// Removes a worker, and requeues or fails its tasks. Returns the number of tasks.
    @discardableResult mutating func endWorker(_ name: String, at time: WallTime) -> Int {
        guard let worker = worker(name) else { return 0 }
        remove(RowKey(.worker, name))
        // A later registration of the name must not end a passive worker's claims either.
        if worker.isPassive { for key in keys(RowKey(.workerClaim, name)) { remove(key) } }
        let claims = keys(RowKey(.workerClaim, name))
        for key in claims {
            if isPlanted(.deadWorkerKeepsTasks) { break }
            guard var task = task(TaskID(key.lastNumber)), task.state == .claimed else { continue }
            recordLostWorker(of: &task)
            reclaim(&task, .workerGone, at: time)
        }
        notifications.append(.changed(RowKey(.worker, name)))
        return claims.count
    }

    /// Removes the worker in this row because its lease has ended.
    mutating func endWorker(_ row: RowKey, at time: WallTime) {
        let name = row.bytes.dropFirst().dropLast()
        endWorker(String(decoding: name, as: UTF8.self), at: time)
    }

    // MARK: - Timers

    /// Handles an expired timer, which has already been removed.
    mutating func fire(_ timer: TaskTimer, at time: WallTime) {
        switch timer {
        case .claim(let number):
            guard var task = task(TaskID(number)) else { return }
            if isPlanted(.completedTaskReturns), task.state == .completed {
                reclaim(&task, .timedOut, at: time)
                return
            }
            guard task.state == .claimed else { return }
            recordLostWorker(of: &task)
            reclaim(&task, .timedOut, at: time)
        case .timeLimit(let number):
            guard var task = task(TaskID(number)), task.state == .claimed, let limit = task.timeLimit else {
                return
            }
            set(.reason, of: &task, Array("the attempt exceeded its time limit of \(limit) ms".utf8))
            reclaim(&task, .timedOut, at: time)
        case .start(let number):
            guard var task = task(TaskID(number)), case .waiting(_, let blockers) = task.status else {
                return
            }
            task.status = .waiting(timer: 0, blockers: blockers)
            if blockers == 0 { transition(&task, to: .ready, .due) } else { set(.task(task.id), task) }
        case .dependents(let number, let succeeded):
            // A retry has undone the failure, so the remaining dependents keep waiting.
            if !succeeded, task(TaskID(number))?.state.isRetryable == false { return }
            notifyDependents(of: TaskID(number), succeeded: succeeded, at: time)
        case .cancelDependents(let number, let selection):
            if task(TaskID(number))?.state.isRetryable == false { return }
            notifyDependents(of: TaskID(number), succeeded: false, cancelling: selection, at: time)
        case .tick:
            taskCounts.tick += 1
            taskCounts.tickTimer = armTick()
            pruneFinishedTasks()
        case .drop:
            taskCounts.dropTimer = 0
            pruneFinishedTasks()
        }
    }
}

extension RowKey {
    /// Compares two keys of the ready-task index: returns whether this key's task should be claimed first. It
    /// skips the 9-byte prefix (row kind and lane number), so tasks of different kinds can be compared.
    fileprivate func isBefore(_ other: RowKey) -> Bool {
        (number(endingAt: 17), dueTime, lastNumber) < (
            other.number(endingAt: 17), other.dueTime, other.lastNumber
        )
    }
}
