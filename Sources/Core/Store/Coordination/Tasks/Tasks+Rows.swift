import Primitives

// The rows of tasks and the changes that they take. Each step costs a few rows, each found in the time that
// a map with that many rows takes, however many other tasks there are.

/// The tasks of one kind that ask for the same labels.
struct TaskLane: Sendable, Equatable {
    /// Its number: tasks that are ready stand under it.
    var number: UInt64
    /// What a worker needs.
    var labels: [String]
    /// How many unfinished tasks it has; it goes with the last.
    var count: UInt64 = 0
}

/// What is kept of a task beside its row, in rows of their own.
struct TaskParts: OptionSet, Sendable {
    let rawValue: UInt8

    static let payload = Self(rawValue: 1), progress = Self(rawValue: 2), reason = Self(rawValue: 4),
        result = Self(rawValue: 8)
    static let all = [payload, progress, reason, result]
}

extension RowKey {
    static func task(_ id: TaskID) -> RowKey { RowKey(.task, id.number) }

    static func part(_ part: TaskParts, of id: TaskID) -> RowKey {
        RowKey(.taskPart, id.number).followed(by: UInt64(part.rawValue))
    }

    /// Names hold no control characters: byte 1 parts them.
    static func lane(_ kind: String, _ labels: [String]) -> RowKey {
        RowKey(.taskLane, kind, labels.joined(separator: "\u{1}").utf8)
    }

    static func readyTasks(_ lane: UInt64) -> RowKey { RowKey(.readyTask, lane) }

    /// Tasks are handed out in the order of these rows.
    static func ready(_ task: TaskRecord) -> RowKey {
        readyTasks(task.lane).followed(by: UInt64(UInt8.max - task.priority))
            .followed(by: UInt64(clamping: task.due.milliseconds)).followed(by: task.id.number)
    }

    /// When the task of such a row was due, in milliseconds.
    var dueTime: Int64 { bytes.dropFirst(17).prefix(8).reduce(0) { $0 << 8 | Int64($1) } }

    static func dependents(_ id: TaskID) -> RowKey { RowKey(.taskDependent, id.number) }

    static func taskDedupe(_ id: String) -> RowKey {
        RowKey(bytes: RowKey(.taskDedupe).bytes + Array(id.utf8))
    }

    /// Used instead if a task of another kind has the id.
    static func taskDedupe(_ id: String, of kind: String) -> RowKey { RowKey(.kindDedupe, kind, id.utf8) }

    /// What is noted of a request that has claimed these tasks.
    fileprivate static func taskHandout(_ tasks: [UInt64]) -> RowKey {
        tasks.reduce(RowKey(.taskHandout)) { $0.followed(by: $1) }
    }

    /// The tasks that a request has claimed.
    fileprivate var handedOut: [UInt64] {
        stride(from: 1, to: bytes.count, by: 8).map { RowKey(bytes: Array(bytes[$0..<$0 + 8])).lastNumber }
    }
}

extension Coordination {
    func task(_ id: TaskID) -> TaskRecord? { value(.task(id)) }

    /// Writes the row of what is known of all tasks, if that is new; there is none if there are no tasks.
    mutating func storeTaskCounts() {
        guard areTaskCountsNew else { return }
        areTaskCountsNew = false
        let key = RowKey(.taskCounts)
        if taskCounts == TaskCounts() { remove(key) } else { set(key, taskCounts) }
    }

    /// Stores what is said of a task, or that it is nothing. Its own row is the caller's to write.
    mutating func set(_ part: TaskParts, of task: inout TaskRecord, _ bytes: [UInt8]) {
        if !bytes.isEmpty {
            set(.part(part, of: task.id), bytes: bytes)
            task.parts.insert(part)
        } else if task.parts.remove(part) != nil {
            remove(.part(part, of: task.id))
        }
    }

    // MARK: - Steps

    /// Leads a task to another standing: all of its rows, its timer and the counts follow.
    mutating func move(
        _ task: inout TaskRecord, to standing: TaskRecord.Standing, _ cause: TaskCause
    ) {
        let (from, token) = (task.state, task.lastToken)
        let worker = leave(task)
        task.standing = standing
        if case .claimed(let claim) = standing { task.lastToken = claim.token }
        if case .ready = standing {
            set(.ready(task))
            tell(task.kind)
        }
        set(.task(task.id), task)
        count(from, task.state)
        var holder = (worker ?? "", worker == nil ? 0 : token)
        if case .claimed(let claim) = standing { holder = (claim.worker, claim.token) }
        news.append(
            .stepped(
                .task(task.id, worker: holder.0, token: holder.1, from: from, to: task.state, cause)))
    }

    /// Whoever waits for a task of this kind, or of any, may look again.
    private mutating func tell(_ kind: String) {
        news.append(.changed(RowKey(.taskLane, kind)))
        news.append(.changed(RowKey(.taskLane)))
    }

    mutating func count(_ from: TaskState, _ to: TaskState) {
        if from != .absent { taskCounts[from] -= 1 }
        if to != .absent { taskCounts[to] += 1 }
    }

    /// Takes a task out of what it stands in; returns who had it.
    private mutating func leave(_ task: TaskRecord) -> String? {
        switch task.standing {
        case .waiting(let timer, let blockers):
            disarm(timer)
            guard blockers > 0 else { return nil }
            for other in task.after { remove(.dependents(other).followed(by: task.id.number)) }
        case .ready: remove(.ready(task))
        case .claimed(var claim):
            if isPlanted(.oldClaimEndsNew) { claim.timer = 0 }
            disarm(claim.timer)
            leave(claim.request, task.id)
            if claim.isRegistered {
                remove(RowKey(.workerClaim, claim.worker, task.id.number))
                // It has room again, and may wait for that.
                tell(task.kind)
            }
            return claim.worker
        case .completed, .failed, .cancelled: break
        }
        return nil
    }

    /// A request has a task no more that it has claimed.
    private mutating func leave(_ request: RequestID, _ task: TaskID) {
        guard let row = row(of: request), row.kind == .taskHandout else { return }
        let rest = row.handedOut.filter { $0 != task.number }
        if rest.isEmpty { forget(request) } else { note(request, in: .taskHandout(rest)) }
    }

    // MARK: - Adding

    /// Adds a task that nothing speaks against, under a number that was given to nothing else.
    mutating func addTask(
        _ new: NewTask, id: TaskID? = nil, delay: Int64, at time: WallTime
    ) -> TaskRecord {
        let id = id ?? TaskID(nextNumber())
        let lane = enterLane(new.kind, new.labels)
        var task = TaskRecord(
            id: id, kind: new.kind, labels: new.labels, priority: new.priority,
            maximumAttempts: new.maximumAttempts, timeout: new.timeout, after: new.after,
            dedupe: new.dedupe, createdAt: time, due: WallTime(milliseconds: time.milliseconds + delay),
            standing: .ready, lane: lane)
        set(.payload, of: &task, new.payload)
        if let dedupe = new.dedupe {
            let row: RowKey =
                has(.taskDedupe(dedupe)) ? .taskDedupe(dedupe, of: new.kind) : .taskDedupe(dedupe)
            set(row, bytes: RowKey.task(id).bytes)
        }
        var blockers: UInt32 = 0
        var lost: TaskID?
        for other in new.after {
            switch self.task(other)?.state {
            case .completed: break
            case .failed, .cancelled, .absent, nil: lost = lost ?? other
            case .waiting, .ready, .claimed: blockers += 1
            }
        }
        if let lost {
            task.standing = .failed(.dependency(lost))
            task.finishedAt = time
            enter(&task, .dependencyFailed)
            noteEnd(of: task)
            return task
        }
        if blockers > 0 || delay > 0 {
            let timer = delay > 0 ? arm(.task(.start(id.number)), milliseconds: delay) : 0
            if timer > 0, case .at(let time) = new.start { news.append(.dated(timer, time, isExact: true)) }
            task.standing = .waiting(timer: timer, blockers: blockers)
        }
        for other in new.after where self.task(other)?.state.isFinal == false {
            set(.dependents(other).followed(by: id.number))
        }
        enter(&task, .added)
        return task
    }

    /// The first standing of a new task.
    private mutating func enter(_ task: inout TaskRecord, _ cause: TaskCause) {
        if case .ready = task.standing {
            set(.ready(task))
            tell(task.kind)
        }
        set(.task(task.id), task)
        count(.absent, task.state)
        news.append(
            .stepped(.task(task.id, worker: "", token: 0, from: .absent, to: task.state, cause)))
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

    /// Hands out tasks, the first of all lanes that suit.
    mutating func claimTasks(
        for name: String, kinds: [String], maximum: Int, id: RequestID, at time: WallTime
    ) -> [ClaimedTask] {
        let worker = worker(name)
        let room = min(maximum, worker.map { $0.capacity - claimCount(of: $0.name) } ?? maximum)
        guard room > 0 else { return [] }
        var heads = lanes(of: kinds, for: worker).compactMap { first(.readyTasks($0))?.key }
        var (claimed, byteCount): ([ClaimedTask], Int) = ([], 0)
        while claimed.count < room,
            let place = heads.indices.min(by: { heads[$0].isBefore(heads[$1]) })
        {
            let key = heads[place]
            guard var task = task(TaskID(key.lastNumber)) else {
                preconditionFailure("a task that is ready does not exist: \(key)")
            }
            let payload = task.parts.contains(.payload) ? bytes(.part(.payload, of: task.id)) ?? [] : []
            byteCount += payload.count
            if !claimed.isEmpty, byteCount > Limits.receiveBytes { break }
            claimed.append(
                claim(&task, payload, for: name, isRegistered: worker != nil, id: id, at: time))
            guard claimed.count < room else { break }
            if let next = first(.readyTasks(task.lane))?.key {
                heads[place] = next
            } else {
                heads.remove(at: place)
            }
        }
        if !claimed.isEmpty {
            let before = row(of: id)?.handedOut ?? []
            note(id, in: .taskHandout(before + claimed.map(\.id.number)))
        }
        return claimed
    }

    func hasTask(for name: String, kinds: [String]) -> Bool {
        let worker = worker(name)
        if let worker, claimCount(of: name) >= worker.capacity { return false }
        return lanes(of: kinds, for: worker).contains { first(.readyTasks($0)) != nil }
    }

    /// The lanes of these kinds, or of all, whose labels a worker has.
    private func lanes(of kinds: [String], for worker: Worker?) -> [UInt64] {
        let labels = Set(worker?.labels ?? [])
        var numbers: [UInt64] = []
        for prefix in kinds.isEmpty ? [RowKey(.taskLane)] : kinds.map({ RowKey(.taskLane, $0) }) {
            forEach(prefix) { _, value in
                let lane: TaskLane = Self.decode(value)
                if labels.isSuperset(of: lane.labels) { numbers.append(lane.number) }
                return true
            }
        }
        return numbers
    }

    private mutating func claim(
        _ task: inout TaskRecord, _ payload: [UInt8], for worker: String, isRegistered: Bool, id: RequestID,
        at time: WallTime
    ) -> ClaimedTask {
        let claim = TaskClaim(
            token: nextNumber(), worker: worker,
            deadline: WallTime(milliseconds: time.milliseconds + task.timeout),
            timer: arm(.task(.claim(task.id.number)), milliseconds: task.timeout),
            isRegistered: isRegistered, request: id)
        task.attempts += 1
        move(&task, to: .claimed(claim), .claimed)
        if isRegistered { set(RowKey(.workerClaim, worker, task.id.number)) }
        return ClaimedTask(
            id: task.id, kind: task.kind, payload: payload, attempt: task.attempts,
            maximumAttempts: task.maximumAttempts, token: claim.token, deadline: claim.deadline,
            timeout: task.timeout)
    }

    /// Begins the time of a claim anew; returns when it ends.
    mutating func prolong(_ task: inout TaskRecord, at time: WallTime) -> WallTime? {
        guard case .claimed(var claim) = task.standing else { return nil }
        restartTimer(of: &claim, on: task)
        claim.deadline = WallTime(milliseconds: time.milliseconds + task.timeout)
        task.standing = .claimed(claim)
        set(.task(task.id), task)
        return claim.deadline
    }

    private mutating func restartTimer(of claim: inout TaskClaim, on task: TaskRecord) {
        if isPlanted(.heartbeatKeepsTimer) { return }
        disarm(claim.timer)
        claim.timer = arm(.task(.claim(task.id.number)), milliseconds: task.timeout)
    }

    /// A claim ends without a word of its holder: the task is ready again in its old place, or given up.
    private mutating func takeBack(_ task: inout TaskRecord, _ cause: TaskCause, at time: WallTime) {
        guard task.attempts < task.maximumAttempts else {
            return finish(&task, .failed(cause == .timedOut ? .timedOut : .workerGone), cause, at: time)
        }
        move(&task, to: .ready, cause)
    }

    /// The present claim's holder could not do it; returns when it is tried again, nil for never.
    mutating func fail(_ task: inout TaskRecord, isFinal: Bool, at time: WallTime) -> Int64? {
        guard !isFinal, task.attempts < task.maximumAttempts else {
            finish(&task, .failed(.reported), .givenUp, at: time)
            return nil
        }
        let delay = Limits.retryDelay(after: task.attempts)
        task.due = WallTime(milliseconds: time.milliseconds + delay)
        let timer = arm(.task(.start(task.id.number)), milliseconds: delay)
        move(&task, to: .waiting(timer: timer, blockers: 0), .retried)
        return delay
    }

    /// A claim is undone, as if the task had never been handed out.
    mutating func undoClaim(of task: inout TaskRecord, _ cause: TaskCause) {
        task.attempts -= 1
        move(&task, to: .ready, cause)
    }

    /// Whoever sent this request has never seen what it claimed: all of that is ready again.
    mutating func abandonTasks(_ handout: RowKey) -> Bool {
        var count = 0
        for number in handout.handedOut {
            guard var task = task(TaskID(number)), task.state == .claimed else { continue }
            undoClaim(of: &task, .withdrawn)
            count += 1
        }
        return count > 0
    }

    // MARK: - Workers

    func worker(_ name: String) -> Worker? { value(RowKey(.worker, name)) }

    /// How many tasks a worker has.
    func claimCount(of worker: String) -> Int { count(RowKey(.workerClaim, worker)) }

    /// A worker goes: its tasks are ready again, or given up. Returns how many there were.
    @discardableResult mutating func endWorker(_ name: String, at time: WallTime) -> Int {
        guard remove(RowKey(.worker, name)) else { return 0 }
        let claims = keys(RowKey(.workerClaim, name))
        for key in claims {
            if isPlanted(.deadWorkerKeepsTasks) { break }
            guard var task = task(TaskID(key.lastNumber)), task.state == .claimed else { continue }
            takeBack(&task, .workerGone, at: time)
        }
        news.append(.changed(RowKey(.worker, name)))
        return claims.count
    }

    /// The lease of the worker with this row has ended.
    mutating func endWorker(_ row: RowKey, at time: WallTime) {
        let name = row.bytes.dropFirst().dropLast()
        endWorker(String(decoding: name, as: UTF8.self), at: time)
    }

    // MARK: - Timers

    /// A timer has run out, which is taken out already.
    mutating func fire(_ timer: TaskTimer, at time: WallTime) {
        switch timer {
        case .claim(let number):
            guard var task = task(TaskID(number)) else { return }
            if isPlanted(.completedTaskReturns), task.state == .completed {
                takeBack(&task, .timedOut, at: time)
                return
            }
            guard task.state == .claimed else { return }
            takeBack(&task, .timedOut, at: time)
        case .start(let number):
            guard var task = task(TaskID(number)), case .waiting(_, let blockers) = task.standing else {
                return
            }
            task.standing = .waiting(timer: 0, blockers: blockers)
            if blockers == 0 { move(&task, to: .ready, .due) } else { set(.task(task.id), task) }
        case .dependents(let number, let succeeded):
            tellDependents(of: TaskID(number), succeeded: succeeded, at: time)
        case .tick:
            taskCounts.tick += 1
            taskCounts.tickTimer = armTick()
            forgetTasks()
        case .drop:
            taskCounts.dropTimer = 0
            forgetTasks()
        }
    }
}

extension RowKey {
    /// Whether the task of this row is handed out before that of another one, which may be of another lane:
    /// compares what follows the kind and the lane.
    fileprivate func isBefore(_ other: RowKey) -> Bool {
        bytes.dropFirst(9).lexicographicallyPrecedes(other.bytes.dropFirst(9))
    }
}
