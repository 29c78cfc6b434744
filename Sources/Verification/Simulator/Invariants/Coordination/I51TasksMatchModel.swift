import Consensus
import Primitives
import Replication
import Store

/// After every committed entry, tasks, claims and workers match ``TaskModel``. A finished task is never
/// assigned again. A task has at most one current claim, and only its token can finish, extend or release the
/// task. No task is assigned before all its dependencies have completed.
final class TasksMatchModel: CoordinationInvariant {
    static let name = "I51"
    static let summary =
        "A task has one worker at a time and only its current claim can finish it; it is assigned in "
        + "order, after its dependencies, and never again once finished."
    private var model = TaskModel()
    private var leases: Set<String> = []
    /// The last task that each cron schedule created.
    private var lastOf: [String: TaskID] = [:]
    /// The highest number assigned to a task.
    private var lastNumber: UInt64 = 0
    private var lastToken: UInt64 = 0
    /// The log time after the previous entry about tasks, in milliseconds. Only a rewind lowers the log time.
    private var previousTime: Int64 = 0

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        let liveLeases = Set(ghost.leases.map(\.id))
        defer { leases = liveLeases }
        model.level = ghost.level
        if let outcome = applied.ownOutcome {
            switch ghost.command.operation {
            case .coordinate(.act(let action)):
                guard let work = ghost.work else { break }
                try apply(action.value, applied.request, outcome, work.time, index)
            case .coordinate(.timers(.fire(let leader, let numbers))) where leader == term:
                model.fire(numbers)
                model.end(leases: leases.subtracting(liveLeases))
                if let work = ghost.work { try addScheduled(work, index) }
            case .coordinate(.timers(.rewind)):
                if let work = ghost.work { try rewindTime(work, index) }
            case .coordinate(.abandon(let request)): model.abandon(request)
            default: break
            }
        }
        model.end(leases: leases.subtracting(liveLeases))
        if let work = ghost.work {
            try compare(work, index)
            previousTime = work.time.milliseconds
        }
    }

    /// Checks an entry that moves back the wall-clock time recorded in the log. Ready tasks that are due by
    /// the new time must not move. All later ones must move back by the same amount, at least as far as the
    /// log time did, so they keep their order among themselves. They may overtake tasks that did not move.
    private func rewindTime(_ work: WorkGhost, _ index: LogIndex) throws(Violation) {
        let time = work.time.milliseconds
        var commonShift: Int64?
        let ready = model.tasks.indices.filter { model.tasks[$0].state == .ready }
        for position in ready.sorted(by: { model.tasks[$0].due < model.tasks[$1].due }) {
            guard let task = work.tasks.first(where: { $0.id == model.tasks[position].id }) else { continue }
            let (was, now) = (model.tasks[position].due, task.due.milliseconds)
            var expectedShift: Int64 = 0
            if was > time {
                expectedShift = commonShift ?? max(0, previousTime - time, was - now)
                commonShift = expectedShift
            }
            try require(
                was - now == expectedShift,
                """
                entry \(index) rewinds time to \(work.time.milliseconds) ms and wrongly moves \(task) from \
                \(was) ms
                """
            )
            model.tasks[position].due = now
        }
    }

    // MARK: Applying the entry to the model

    private func apply(
        _ action: any Action, _ request: RequestID, _ outcome: Outcome, _ time: WallTime, _ index: LogIndex
    ) throws(Violation) {
        let expected: Outcome
        switch action {
        case let add as AddTask:
            var id = TaskID(0)
            if case .coordinated(.task(.added(let reported, _, isNew: true))) = outcome {
                id = reported
                try recordNumber(reported.number, index)
            }
            expected = model.add(add.task, as: id, at: time)
        case let action as ClaimTasks:
            let positions = model.claimable(by: action.worker, kinds: action.kinds, maximum: action.maximum)
            return try claim(positions, by: action.worker, request, outcome, time, index)
        case let action as RegisterWorker:
            return try register(action.name, action.capacity, action.labels, outcome, index)
        case let action as any ClaimedTaskAction: expected = model.applyClaimCommand(action, at: time)
        case let cancel as CancelTask: expected = model.cancel(cancel.id)
        case let remove as RemoveWorker: expected = model.remove(worker: remove.name)
        case let delete as DeleteSchedule:
            lastOf[delete.name] = nil
            return
        // Other actions need no modelling: a schedule has no effect until it fires, and simulated clients do
        // not add tasks in bulk.
        default: return
        }
        try require(
            outcome == expected,
            "the command \(action) in entry \(index) resulted in \(outcome); expected \(expected)")
    }

    private func claim(
        _ positions: [Int], by worker: String, _ request: RequestID, _ outcome: Outcome, _ time: WallTime,
        _ index: LogIndex
    ) throws(Violation) {
        guard case .coordinated(.task(.claimed(let claimed))) = outcome else {
            throw violation("entry \(index) claims tasks but resulted in \(outcome)")
        }
        try require(
            claimed.map(\.id) == positions.map { model.tasks[$0].id },
            "entry \(index) assigns \(claimed.map(\.id)) to \(worker); expected "
                + "\(positions.map { model.tasks[$0].id })")
        for (position, reported) in zip(positions, claimed) {
            try recordToken(reported.token, index)
            model.claim(position, token: reported.token, by: worker, request)
            let task = model.tasks[position]
            try require(
                reported.attempt == task.attempts && reported.payload == task.new.payload
                    && reported.timeout == task.new.timeout
                    && reported.deadline.milliseconds == time.milliseconds + task.new.timeout,
                "entry \(index) assigns \(reported); expected \(task)")
        }
    }

    private func register(
        _ name: String, _ capacity: Int, _ labels: [String], _ outcome: Outcome, _ index: LogIndex
    ) throws(Violation) {
        guard case .coordinated(.task(.registered(let worker, let isNew))) = outcome else {
            throw violation("entry \(index) should have registered worker \(name) but resulted in \(outcome)")
        }
        let known = model.workers[name]
        try require(
            isNew == (known == nil) && (known == nil || known?.lease == worker.lease),
            "entry \(index) registers \(worker) as a \(isNew ? "new" : "known") worker; expected "
                + "\(known.map { "\($0)" } ?? "new")")
        model.workers[name] = TaskModel.Member(lease: worker.lease, capacity: capacity, labels: labels)
    }

    /// Adds to the model the tasks that schedules created in this entry, at most one per schedule.
    private func addScheduled(_ work: WorkGhost, _ index: LogIndex) throws(Violation) {
        let added = work.schedules.compactMap { schedule in
            schedule.last.map { (schedule, id: $0.task) }
        }
        for (schedule, id) in added.sorted(by: { $0.id < $1.id }) where id.number > lastNumber {
            let isBusy = lastOf[schedule.name].flatMap { model.index(of: $0) }
                .map { !model.tasks[$0].state.isFinal }
            try require(
                !(schedule.plan.skipsOverlap && isBusy == true),
                """
                entry \(index) adds task \(id) for schedule \(schedule), which skips overlapping runs and \
                whose previous task has not finished
                """
            )
            try recordNumber(id.number, index)
            _ = model.add(schedule.plan.task, as: id, at: work.time)
            lastOf[schedule.name] = id
        }
    }

    private func recordToken(_ token: UInt64, _ index: LogIndex) throws(Violation) {
        try require(token > lastToken, "entry \(index) issues the token \(token) after \(lastToken)")
        lastToken = token
    }

    /// Checks that the number of a new task is higher than all earlier ones.
    private func recordNumber(_ number: UInt64, _ index: LogIndex) throws(Violation) {
        try require(
            number > lastNumber,
            """
            entry \(index) gives a task the number \(number), which is not above the previous \
            number \(lastNumber)
            """
        )
        lastNumber = number
    }

    // MARK: Comparing with the store

    private func compare(_ work: WorkGhost, _ index: LogIndex) throws(Violation) {
        try require(
            work.tasks.map(\.id) == model.tasks.map(\.id),
            """
            after entry \(index) the store has tasks \(work.tasks.map(\.id)); expected \
            \(model.tasks.map(\.id))
            """
        )
        for (position, task) in work.tasks.enumerated() {
            try require(
                isSame(task, model.tasks[position]),
                "after entry \(index) the store has \(task); expected \(model.tasks[position])")
            switch task.status {
            case .waiting(let timer, _): model.tasks[position].timer = timer
            case .claimed(let claim):
                model.tasks[position].timer = claim.timer
                // Heartbeats must not restart the time limit.
                if model.tasks[position].limitTimer == 0 {
                    model.tasks[position].limitTimer = task.limitTimer
                }
                try require(
                    task.limitTimer == model.tasks[position].limitTimer
                        && (task.limitTimer == 0) == (model.tasks[position].new.timeLimit == nil),
                    "after entry \(index) \(task) has the wrong timer for its time limit")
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
        try require(
            Dictionary(uniqueKeysWithValues: workers) == model.workers,
            "after entry \(index) the store has workers \(work.workers); expected \(model.workers)")
    }

    private func isSame(_ task: TaskRecord, _ expected: TaskModel.Item) -> Bool {
        guard task.state == expected.state, task.attempts == expected.attempts,
            task.due.milliseconds == expected.due
        else { return false }
        switch task.status {
        case .waiting(let timer, let blockers):
            return (timer != 0) == expected.isDelayed && Int(blockers) == expected.blockers.count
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
