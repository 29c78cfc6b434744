import Consensus
import NodeCore
import Primitives
import Store

/// After every committed entry, tasks, claims and workers match ``TaskModel``. A finished task is never
/// assigned again. A task has at most one current claim, and only its token can finish, extend or release the
/// task. No task is assigned before all its dependencies have completed.
final class TasksByTheRules: CoordinationInvariant {
    static let name = "I51"
    static let promise =
        "A task has one worker at a time and only its current claim can finish it; it is assigned in "
        + "order, after its dependencies, and never again once finished."
    private var model = TaskModel()
    private var leases: Set<String> = []
    /// The last task of each schedule.
    private var lastOf: [String: TaskID] = [:]
    /// The highest number assigned to a task or a claim.
    private var lastNumber: UInt64 = 0

    func judge(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        let living = Set(ghost.leases.map(\.id))
        defer { leases = living }
        if let outcome = applied.ownOutcome {
            switch ghost.command.operation {
            case .coordinate(.act(let action)):
                guard let work = ghost.work else { break }
                try follow(action.value, applied.request, outcome, work.time, index)
            case .coordinate(.timers(.fire(let leader, let numbers))) where leader == term:
                model.fire(numbers)
                model.end(leases: leases.subtracting(living))
                if let work = ghost.work { try addScheduled(work, index) }
            case .coordinate(.timers(.turnBack)):
                if let work = ghost.work { try turnBack(work, index) }
            case .coordinate(.abandon(let request)): model.abandon(request)
            default: break
            }
        }
        model.end(leases: leases.subtracting(living))
        if let work = ghost.work { try compare(work, index) }
    }

    /// Checks that a time rewind keeps ready tasks in order and leaves none due in the future.
    private func turnBack(_ work: WorkGhost, _ index: LogIndex) throws(Violation) {
        var last = (was: Int64.min, is: Int64.min)
        let ready = model.tasks.indices.filter { model.tasks[$0].state == .ready }
        for place in ready.sorted(by: { model.tasks[$0].due < model.tasks[$1].due }) {
            guard let task = work.tasks.first(where: { $0.id == model.tasks[place].id }) else { continue }
            let (was, now) = (model.tasks[place].due, task.due.milliseconds)
            try demand(
                now <= was && (now <= work.time.milliseconds || now == was)
                    && (last.was == was) == (last.is == now) || now >= last.is,
                """
                entry \(index) rewinds time to \(work.time.milliseconds) ms and wrongly moves \(task) from \
                \(was) ms
                """
            )
            model.tasks[place].due = now
            last = (was, now)
        }
    }

    // MARK: Applying the entry to the model

    private func follow(
        _ action: any Action, _ request: RequestID, _ outcome: Outcome, _ time: WallTime, _ index: LogIndex
    ) throws(Violation) {
        let expected: Outcome
        switch action {
        case let add as AddTask:
            var id = TaskID(0)
            if case .coordinated(.task(.added(let told, _, isNew: true))) = outcome {
                id = told
                try note(told.number, index)
            }
            expected = model.add(add.task, as: id, at: time)
        case let action as ClaimTasks:
            let places = model.claimable(by: action.worker, kinds: action.kinds, maximum: action.maximum)
            return try claim(places, by: action.worker, request, outcome, time, index)
        case let action as RegisterWorker:
            return try register(action.name, action.capacity, action.labels, outcome, index)
        case let action as any ClaimedTaskAction: expected = model.use(action, at: time)
        case let cancel as CancelTask: expected = model.cancel(cancel.id)
        case let remove as RemoveWorker: expected = model.remove(worker: remove.name)
        case let delete as DeleteSchedule:
            lastOf[delete.name] = nil
            return
        // A schedule has no effect until it fires, and simulated clients do not add tasks in bulk.
        default: return
        }
        try demand(
            outcome == expected, "entry \(index), \(action), ends with \(outcome); by the rules \(expected)")
    }

    private func claim(
        _ places: [Int], by worker: String, _ request: RequestID, _ outcome: Outcome, _ time: WallTime,
        _ index: LogIndex
    ) throws(Violation) {
        guard case .coordinated(.task(.claimed(let claimed))) = outcome else {
            throw violation("entry \(index) claims tasks but resulted in \(outcome)")
        }
        try demand(
            claimed.map(\.id) == places.map { model.tasks[$0].id },
            "entry \(index) assigns \(claimed.map(\.id)) to \(worker); expected "
                + "\(places.map { model.tasks[$0].id })")
        for (place, told) in zip(places, claimed) {
            try note(told.token, index)
            model.claim(place, token: told.token, by: worker, request)
            let task = model.tasks[place]
            try demand(
                told.attempt == task.attempts && told.payload == task.new.payload
                    && told.timeout == task.new.timeout
                    && told.deadline.milliseconds == time.milliseconds + task.new.timeout,
                "entry \(index) assigns \(told); expected \(task)")
        }
    }

    private func register(
        _ name: String, _ capacity: Int, _ labels: [String], _ outcome: Outcome, _ index: LogIndex
    ) throws(Violation) {
        guard case .coordinated(.task(.registered(let worker, let isNew))) = outcome else {
            throw violation("entry \(index) does not register \(name): \(outcome)")
        }
        let known = model.workers[name]
        try demand(
            isNew == (known == nil) && (known == nil || known?.lease == worker.lease),
            "entry \(index) registers \(worker), \(isNew ? "new" : "known"); expected "
                + "\(known.map { "\($0)" } ?? "new")")
        model.workers[name] = TaskModel.Member(lease: worker.lease, capacity: capacity, labels: labels)
    }

    /// Adds the tasks that schedules created, at most one each.
    private func addScheduled(_ work: WorkGhost, _ index: LogIndex) throws(Violation) {
        let added = work.schedules.compactMap { schedule in
            schedule.last.map { (schedule, id: $0.task) }
        }
        for (schedule, id) in added.sorted(by: { $0.id < $1.id }) where id.number > lastNumber {
            let isBusy = lastOf[schedule.name].flatMap { model.place(of: $0) }
                .map { !model.tasks[$0].state.isFinal }
            try demand(
                !(schedule.plan.skipsOverlap && isBusy == true),
                "entry \(index) adds \(id) for \(schedule), whose last task is not finished")
            try note(id.number, index)
            _ = model.add(schedule.plan.task, as: id, at: work.time)
            lastOf[schedule.name] = id
        }
    }

    /// Checks that the number of a new task or claim is higher than all earlier ones.
    private func note(_ number: UInt64, _ index: LogIndex) throws(Violation) {
        try demand(number > lastNumber, "entry \(index) issues number \(number) after \(lastNumber)")
        lastNumber = number
    }

    // MARK: Comparing with the store

    private func compare(_ work: WorkGhost, _ index: LogIndex) throws(Violation) {
        try demand(
            work.tasks.map(\.id) == model.tasks.map(\.id),
            "after entry \(index) the store has \(work.tasks.map(\.id)); expected \(model.tasks.map(\.id))")
        for (place, task) in work.tasks.enumerated() {
            try demand(
                isSame(task, model.tasks[place]),
                "after entry \(index) the store has \(task); expected \(model.tasks[place])")
            switch task.standing {
            case .waiting(let timer, _): model.tasks[place].timer = timer
            case .claimed(let claim): model.tasks[place].timer = claim.timer
            default: break
            }
        }
        let workers = work.workers.map { worker in
            (
                worker.name,
                TaskModel.Member(
                    lease: worker.lease, capacity: worker.capacity, labels: worker.labels)
            )
        }
        try demand(
            Dictionary(uniqueKeysWithValues: workers) == model.workers,
            "after entry \(index) the store has \(work.workers); expected \(model.workers)")
    }

    private func isSame(_ task: TaskRecord, _ expected: TaskModel.Item) -> Bool {
        guard task.state == expected.state, task.attempts == expected.attempts,
            task.due.milliseconds == expected.due
        else { return false }
        switch task.standing {
        case .waiting(let timer, let blockers):
            return (timer != 0) == expected.isHeldBack && Int(blockers) == expected.blockers.count
        case .claimed(let claim): return claim.token == expected.token && claim.worker == expected.worker
        // If several dependencies failed, the store may name any of them.
        case .failed(.dependency(let other)):
            guard case .dependency? = expected.failure, task.after.contains(other) else { return false }
            return model.tasks.contains {
                $0.id == other && $0.state.isFinal && $0.state != .completed
            }
        case .failed(let failure): return failure == expected.failure
        case .ready, .completed, .cancelled: return true
        }
    }
}
