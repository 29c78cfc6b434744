import Primitives
import Store

// An independent implementation of tasks and workers, written from Coordination.md. It keeps its state in
// plain lists rather than in store records. Task, timer and claim numbers are arbitrary identifiers and are
// copied from the store; everything else is computed.

/// The reference model of tasks and workers.
struct TaskModel {
    struct Item: Equatable {
        var id: TaskID
        var new: NewTask
        var state = TaskState.ready
        var failure: TaskFailure?
        var attempts: UInt32 = 0
        /// The dependencies that have not completed yet.
        var blockers: Set<TaskID> = []
        /// Whether the task's delay is still running.
        var isDelayed = false
        /// The timer for the delay or the claim timeout, or zero until the store reports its number.
        var timer: UInt64 = 0
        /// The timer for the time limit of the current attempt.
        var limitTimer: UInt64 = 0
        /// The earliest time at which the task may be claimed, in milliseconds of the wall-clock time
        /// recorded in the log.
        var due: Int64
        /// The token and worker of the task's latest claim, and whether that worker was registered.
        var token: UInt64 = 0
        var worker = ""
        var isRegistered = false
        var request = RequestID.none
    }

    struct Member: Equatable {
        var lease: String
        var capacity: Int
        var labels: [String]
    }

    /// Sorted by id.
    var tasks: [Item] = []
    var workers: [String: Member] = [:]
    /// The format level of the entry that is being applied.
    var level: FormatLevel = .newest

    func index(of id: TaskID) -> Int? { tasks.firstIndex { $0.id == id } }

    private func claims(of worker: String) -> [Int] {
        tasks.indices.filter {
            tasks[$0].state == .claimed && tasks[$0].isRegistered && tasks[$0].worker == worker
        }
    }

    // MARK: Commands

    private func isDuplicate(_ new: NewTask, of task: Item) -> Bool {
        guard new.dedupe != nil, task.new.dedupe == new.dedupe else { return false }
        if level < FormatLevel(6) { return true }
        return task.new.kind == new.kind && task.state != .failed && task.state != .cancelled
    }

    /// Adds a task with the given `id`, unless it is a duplicate.
    mutating func add(_ new: NewTask, as id: TaskID, at time: WallTime) -> Outcome {
        if let first = tasks.first(where: { isDuplicate(new, of: $0) }) {
            return .coordinated(.task(.added(first.id, first.state, isNew: false)))
        }
        if let unknown = new.after.first(where: { index(of: $0) == nil }) {
            return .rejected(.coordination(.task(.unknownDependency(unknown))))
        }
        let delay =
            switch new.start {
            case .after(let milliseconds): milliseconds
            case .at(let start): max(0, start.milliseconds - time.milliseconds)
            }
        var task = Item(id: id, new: new, due: time.milliseconds + delay)
        let others = tasks.filter { new.after.contains($0.id) && $0.state != .completed }
        if let lost = others.first(where: { $0.state.isFinal }) {
            (task.state, task.failure) = (.failed, .dependency(lost.id))
        } else if !others.isEmpty || delay > 0 {
            task.state = .waiting
            task.blockers = Set(others.map(\.id))
            task.isDelayed = delay > 0
        }
        tasks.append(task)
        return .coordinated(.task(.added(id, task.state, isNew: true)))
    }

    /// Returns the indices of the tasks that this claim request should get, in order.
    func claimable(by name: String, kinds: [String], maximum: Int) -> [Int] {
        let worker = workers[name]
        let available = min(maximum, worker.map { $0.capacity - claims(of: name).count } ?? maximum)
        let suitable = tasks.indices.filter { position in
            let task = tasks[position]
            return task.state == .ready && (kinds.isEmpty || kinds.contains(task.new.kind))
                && task.new.labels.allSatisfy { worker?.labels.contains($0) ?? false }
        }
        let inOrder = suitable.sorted { a, b in
            let (a, b) = (tasks[a], tasks[b])
            return (b.new.priority, a.due, a.id) < (a.new.priority, b.due, b.id)
        }
        return Array(inOrder.prefix(max(0, available)))
    }

    mutating func claim(_ position: Int, token: UInt64, by worker: String, _ request: RequestID) {
        tasks[position].state = .claimed
        tasks[position].attempts += 1
        tasks[position].limitTimer = 0
        tasks[position].token = token
        tasks[position].worker = worker
        tasks[position].isRegistered = workers[worker] != nil
        tasks[position].request = request
    }

    /// Applies a command that only the holder of the current claim may send.
    mutating func applyClaimCommand(_ action: any ClaimedTaskAction, at time: WallTime) -> Outcome {
        let (id, token) = (action.id, action.token)
        guard let position = index(of: id) else { return .rejected(.coordination(.task(.notFound(id)))) }
        let task = tasks[position]
        if task.token == token {
            // Repeating the command with the same token succeeds, because the worker may have missed the
            // first response.
            if action is CompleteTask, task.state == .completed {
                return .coordinated(.task(.completed(id)))
            }
            if action is FailTask, task.failure == .reported {
                return .coordinated(.task(.failed(id, retryAfter: nil)))
            }
        }
        guard task.state == .claimed, task.token == token else {
            return .rejected(.coordination(.task(.notHolder(id, token: token))))
        }
        switch action {
        case is CompleteTask:
            finish(position, .completed)
            return .coordinated(.task(.completed(id)))
        case let fail as FailTask:
            if fail.isFinal || task.attempts >= task.new.maximumAttempts {
                finish(position, .failed, .reported)
                return .coordinated(.task(.failed(id, retryAfter: nil)))
            }
            // The backoff starts at one second and doubles up to five minutes.
            let delay: Int64 = min(300_000, 1_000 << Int64(min(task.attempts - 1, 10)))
            (tasks[position].state, tasks[position].isDelayed) = (.waiting, true)
            tasks[position].due = time.milliseconds + delay
            return .coordinated(.task(.failed(id, retryAfter: delay)))
        case is ReleaseTask:
            undo(position)
            return .coordinated(.task(.released(id)))
        default:
            let deadline = WallTime(milliseconds: time.milliseconds + task.new.timeout)
            return .coordinated(.task(.extended(id, deadline: deadline)))
        }
    }

    mutating func cancel(_ id: TaskID) -> Outcome {
        guard let position = index(of: id) else { return .rejected(.coordination(.task(.notFound(id)))) }
        let state = tasks[position].state
        if state == .completed || state == .failed {
            return .rejected(.coordination(.task(.finished(id, state))))
        }
        if state != .cancelled { finish(position, .cancelled) }
        return .coordinated(.task(.cancelled(id)))
    }

    mutating func remove(worker name: String) -> Outcome {
        guard workers[name] != nil else { return .rejected(.coordination(.task(.workerNotFound(name)))) }
        return .coordinated(.task(.removed(name, claims: end(worker: name))))
    }

    /// Releases the claims of an abandoned request.
    mutating func abandon(_ request: RequestID) {
        for position in tasks.indices
        where tasks[position].state == .claimed && tasks[position].request == request {
            undo(position)
        }
    }

    // MARK: Timers and lease expiry

    /// Applies expired timers.
    mutating func fire(_ numbers: [UInt64]) {
        for number in numbers where number > 0 {
            let position: Int? = tasks.firstIndex {
                $0.timer == number || $0.state == .claimed && $0.limitTimer == number
            }
            guard let position else { continue }
            tasks[position].timer = 0
            if tasks[position].state == .claimed {
                requeue(position, .timedOut)
            } else {
                tasks[position].isDelayed = false
                tasks[position].markReadyIfUnblocked()
            }
        }
    }

    /// Removes the workers whose leases ended.
    mutating func end(leases: Set<String>) {
        for (name, worker) in workers where leases.contains(worker.lease) { end(worker: name) }
    }

    @discardableResult private mutating func end(worker name: String) -> Int {
        let positions = claims(of: name)
        workers[name] = nil
        for position in positions { requeue(position, .workerGone) }
        return positions.count
    }

    // MARK: Steps

    private mutating func requeue(_ position: Int, _ failure: TaskFailure) {
        if tasks[position].attempts >= tasks[position].new.maximumAttempts {
            finish(position, .failed, failure)
        } else {
            (tasks[position].state, tasks[position].timer) = (.ready, 0)
        }
    }

    private mutating func undo(_ position: Int) {
        tasks[position].attempts -= 1
        (tasks[position].state, tasks[position].timer) = (.ready, 0)
    }

    /// Finishes a task and updates its dependents.
    private mutating func finish(_ position: Int, _ state: TaskState, _ failure: TaskFailure? = nil) {
        (tasks[position].state, tasks[position].failure, tasks[position].timer) = (state, failure, 0)
        let id = tasks[position].id
        for other in tasks.indices where tasks[other].blockers.contains(id) && tasks[other].state == .waiting
        {
            if state != .completed {
                finish(other, .failed, .dependency(id))
            } else {
                tasks[other].blockers.remove(id)
                tasks[other].markReadyIfUnblocked()
            }
        }
    }
}

extension TaskModel.Item {
    /// Marks the task ready if it has no remaining delay or dependencies.
    fileprivate mutating func markReadyIfUnblocked() {
        if state == .waiting, blockers.isEmpty, !isDelayed { state = .ready }
    }
}
