// The actions on schedules.

package import Primitives

/// Creates or changes a schedule. If its times are unchanged it keeps its next due time, so that a
/// run that is due right now is not skipped.
package struct PutSchedule: TaskAction {
    package static let code = ActionCode(8, 21), consumesSpace = true
    package var name = "", plan = SchedulePlan(Cron(), NewTask(kind: ""))
    package init() {}
    package init(_ name: String, _ plan: SchedulePlan) { (self.name, self.plan) = (name, plan) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("schedule", &name, .name.required)
        try f.hidden(&plan)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .schedules, name) }

    /// Also requires the permission to add the task, because the schedule will add tasks on the caller's
    /// behalf.
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [permission, AddTask(plan.task).permission]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        let (known, time) = (state.coordination.schedule(name), state.lastTime)
        let isDue = known.map { $0.next <= time } ?? false
        let isSame = known?.plan.times == plan.times && (known?.plan.zone == plan.zone || isDue)
        guard let next = isSame ? known?.next : plan.next(after: time) else { throw .task(.neverFires) }
        guard state.hasCapacity else { throw .coordination(.full) }
        guard known != nil || state.coordination.count(RowKey(.schedule)) < Limits.schedules else {
            throw .task(.tooManySchedules(Limits.schedules))
        }
        var schedule = known ?? Schedule(name: name, plan: plan, next: next)
        (schedule.plan, schedule.next) = (plan, next)
        if state.rules.recordsScheduleOwners {
            schedule.owner = state.access.isEnabled ? state.sender?.principal.user : nil
            schedule.ownerGeneration = schedule.owner.map(state.access.generation(of:)) ?? 0
        }
        state.coordination.set(schedule)
        state.coordination.armSchedules(at: time)
        return .scheduled(schedule, isNew: known == nil)
    }
}

/// Deletes a schedule. The tasks that it added remain.
package struct DeleteSchedule: TaskAction {
    package static let code = ActionCode(8, 22)
    package var name = ""
    package init() {}
    package init(_ name: String) { self.name = name }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("schedule", &name, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .schedules, name) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        guard let schedule = state.coordination.schedule(name) else { throw .task(.scheduleNotFound(name)) }
        let time = state.lastTime
        state.coordination.remove(schedule)
        state.coordination.armSchedules(at: time)
        return .unscheduled(name)
    }
}

/// An action that makes an existing schedule add tasks, or stops that.
package protocol ScheduleControl: TaskAction {
    var name: String { get }
}

extension ScheduleControl {
    package var permission: RequiredPermission { RequiredPermission(.write, .schedules, name) }

    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [permission] + (state.schedule(name).map { [AddTask($0.plan.task).permission] } ?? [])
    }

    fileprivate func schedule(in state: Keyspace) throws(Rejection) -> Schedule {
        guard let schedule = state.schedule(name) else { throw .task(.scheduleNotFound(name)) }
        return schedule
    }
}

/// Pauses or resumes a schedule. Runs that were due meanwhile are not made up for.
package struct PauseSchedule: ScheduleControl {
    package static let code: ActionCode = ActionCode(8, 25)
    package var name: String = ""
    package var isPaused: Bool = true

    package init() {}
    package init(_ name: String, isPaused: Bool) {
        self.name = name
        self.isPaused = isPaused
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("schedule", &name, .name.required)
        try f.hidden(&isPaused)
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        var schedule: Schedule = try schedule(in: state)
        schedule.isPaused = isPaused
        state.coordination.set(schedule)
        return .scheduled(schedule, isNew: false)
    }
}

/// Adds a schedule's task now, even if it is paused. A schedule that skips overlaps returns its unfinished
/// task instead.
package struct TriggerSchedule: ScheduleControl {
    package static let code: ActionCode = ActionCode(8, 26)
    package static let consumesSpace: Bool = true
    package var name: String = ""

    package init() {}
    package init(_ name: String) { self.name = name }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("schedule", &name, .name.required)
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> TaskOutcome {
        var schedule: Schedule = try schedule(in: state)
        if schedule.plan.skipsOverlap, let last = schedule.last.flatMap({ state.coordination.task($0.task) }),
            !last.state.isFinal
        {
            return .added(last.id, last.state, isNew: false)
        }
        let outcome: TaskOutcome = try AddTask(schedule.plan.task).apply(in: &state, for: request)
        if case .added(let id, _, _) = outcome {
            schedule.last = Schedule.Added(task: id, time: state.lastTime)
        }
        state.coordination.set(schedule)
        return outcome
    }
}
