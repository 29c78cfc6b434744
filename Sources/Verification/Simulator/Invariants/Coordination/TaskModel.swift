import Primitives
import Store

// An independent implementation of tasks and workers, written from Coordination.md and using lists instead of
// rows. Task, timer and claim numbers are arbitrary identifiers and are copied from the store; everything
// else is computed.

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
        var isHeldBack = false
        /// The timer for the delay or the claim timeout, or zero until the store reports its number.
        var timer: UInt64 = 0
        /// The log time from which the task may be claimed.
        var due: Int64
        /// The last claim, and whether its worker was registered.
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

    func place(of id: TaskID) -> Int? { tasks.firstIndex { $0.id == id } }

    private func claims(of worker: String) -> [Int] {
        tasks.indices.filter {
            tasks[$0].state == .claimed && tasks[$0].isRegistered && tasks[$0].worker == worker
        }
    }

    // MARK: Commands

    /// Adds a task, using `id` if it is new.
    mutating func add(_ new: NewTask, as id: TaskID, at time: WallTime) -> Outcome {
        if let dedupe = new.dedupe, let first = tasks.first(where: { $0.new.dedupe == dedupe }) {
            return .coordinated(.task(.added(first.id, first.state, isNew: false)))
        }
        if let unknown = new.after.first(where: { place(of: $0) == nil }) {
            return .refused(.coordination(.task(.unknownDependency(unknown))))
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
            task.isHeldBack = delay > 0
        }
        tasks.append(task)
        return .coordinated(.task(.added(id, task.state, isNew: true)))
    }

    /// Returns the indices of the tasks that this claim request should get, in order.
    func claimable(by name: String, kinds: [String], maximum: Int) -> [Int] {
        let worker = workers[name]
        let room = min(maximum, worker.map { $0.capacity - claims(of: name).count } ?? maximum)
        let suitable = tasks.indices.filter { place in
            let task = tasks[place]
            return task.state == .ready && (kinds.isEmpty || kinds.contains(task.new.kind))
                && task.new.labels.allSatisfy { worker?.labels.contains($0) ?? false }
        }
        let inOrder = suitable.sorted { a, b in
            let (a, b) = (tasks[a], tasks[b])
            return (b.new.priority, a.due, a.id) < (a.new.priority, b.due, b.id)
        }
        return Array(inOrder.prefix(max(0, room)))
    }

    mutating func claim(_ place: Int, token: UInt64, by worker: String, _ request: RequestID) {
        tasks[place].state = .claimed
        tasks[place].attempts += 1
        tasks[place].token = token
        tasks[place].worker = worker
        tasks[place].isRegistered = workers[worker] != nil
        tasks[place].request = request
    }

    /// Applies a command that only the holder of the current claim may send.
    mutating func use(_ action: any ClaimedTaskAction, at time: WallTime) -> Outcome {
        let (id, token) = (action.id, action.token)
        guard let place = place(of: id) else { return .refused(.coordination(.task(.notFound(id)))) }
        let task = tasks[place]
        if task.token == token {
            // A worker that missed the response may retry.
            if action is CompleteTask, task.state == .completed {
                return .coordinated(.task(.completed(id)))
            }
            if action is FailTask, task.failure == .reported {
                return .coordinated(.task(.failed(id, retryAfter: nil)))
            }
        }
        guard task.state == .claimed, task.token == token else {
            return .refused(.coordination(.task(.notHolder(id, token: token))))
        }
        switch action {
        case is CompleteTask:
            finish(place, .completed)
            return .coordinated(.task(.completed(id)))
        case let fail as FailTask:
            if fail.isFinal || task.attempts >= task.new.maximumAttempts {
                finish(place, .failed, .reported)
                return .coordinated(.task(.failed(id, retryAfter: nil)))
            }
            // The backoff starts at one second and doubles up to five minutes.
            let delay: Int64 = min(300_000, 1_000 << Int64(min(task.attempts - 1, 10)))
            (tasks[place].state, tasks[place].isHeldBack) = (.waiting, true)
            tasks[place].due = time.milliseconds + delay
            return .coordinated(.task(.failed(id, retryAfter: delay)))
        case is ReleaseTask:
            undo(place)
            return .coordinated(.task(.released(id)))
        default:
            let deadline = WallTime(milliseconds: time.milliseconds + task.new.timeout)
            return .coordinated(.task(.kept(id, deadline: deadline)))
        }
    }

    mutating func cancel(_ id: TaskID) -> Outcome {
        guard let place = place(of: id) else { return .refused(.coordination(.task(.notFound(id)))) }
        let state = tasks[place].state
        if state == .completed || state == .failed {
            return .refused(.coordination(.task(.finished(id, state))))
        }
        if state != .cancelled { finish(place, .cancelled) }
        return .coordinated(.task(.cancelled(id)))
    }

    mutating func remove(worker name: String) -> Outcome {
        guard workers[name] != nil else { return .refused(.coordination(.task(.workerNotFound(name)))) }
        return .coordinated(.task(.removed(name, claims: end(worker: name))))
    }

    /// Releases the claims of an abandoned request.
    mutating func abandon(_ request: RequestID) {
        for place in tasks.indices where tasks[place].state == .claimed && tasks[place].request == request {
            undo(place)
        }
    }

    // MARK: Timers and lease expiry

    /// Applies expired timers.
    mutating func fire(_ numbers: [UInt64]) {
        for number in numbers where number > 0 {
            guard let place = tasks.firstIndex(where: { $0.timer == number }) else { continue }
            tasks[place].timer = 0
            if tasks[place].state == .claimed {
                takeBack(place, .timedOut)
            } else {
                tasks[place].isHeldBack = false
                tasks[place].letGo()
            }
        }
    }

    /// Removes the workers whose leases ended.
    mutating func end(leases: Set<String>) {
        for (name, worker) in workers where leases.contains(worker.lease) { end(worker: name) }
    }

    @discardableResult private mutating func end(worker name: String) -> Int {
        let places = claims(of: name)
        workers[name] = nil
        for place in places { takeBack(place, .workerGone) }
        return places.count
    }

    // MARK: Steps

    private mutating func takeBack(_ place: Int, _ failure: TaskFailure) {
        if tasks[place].attempts >= tasks[place].new.maximumAttempts {
            finish(place, .failed, failure)
        } else {
            (tasks[place].state, tasks[place].timer) = (.ready, 0)
        }
    }

    private mutating func undo(_ place: Int) {
        tasks[place].attempts -= 1
        (tasks[place].state, tasks[place].timer) = (.ready, 0)
    }

    /// Finishes a task and updates its dependents.
    private mutating func finish(_ place: Int, _ state: TaskState, _ failure: TaskFailure? = nil) {
        (tasks[place].state, tasks[place].failure, tasks[place].timer) = (state, failure, 0)
        let id = tasks[place].id
        for other in tasks.indices where tasks[other].blockers.contains(id) && tasks[other].state == .waiting
        {
            if state != .completed {
                finish(other, .failed, .dependency(id))
            } else {
                tasks[other].blockers.remove(id)
                tasks[other].letGo()
            }
        }
    }
}

extension TaskModel.Item {
    /// Marks the task ready if it has no remaining delay or dependencies.
    fileprivate mutating func letGo() {
        if state == .waiting, blockers.isEmpty, !isHeldBack { state = .ready }
    }
}
