public import Primitives

// Schedules add tasks periodically, like cron. Their clock is the leader timestamps in the log, which never
// decrease, so a leader or clock change cannot make a minute fire twice.
//
// All schedules share one timer, set for the next due time. It also fires at least once a minute, because
// clocks can jump forward and timers do not run while all nodes are down.

/// The definition of a schedule: a task and the times at which to add it.
public struct SchedulePlan: Sendable, Equatable {
    /// The times at which the task is added.
    public var times: Cron
    /// The task to add.
    public var task: NewTask
    /// Whether a run is skipped while the previous task is unfinished.
    public var skipsOverlap: Bool
    /// The time zone of `times`; nil for UTC.
    package var zone: TimeZoneRules?

    /// Creates a schedule definition.
    public init(_ times: Cron, _ task: NewTask, skipsOverlap: Bool = false) {
        self.times = times
        self.task = task
        self.skipsOverlap = skipsOverlap
    }

    /// Returns the time of the first run after `time`, or nil if there is none.
    func next(after time: WallTime) -> WallTime? {
        guard let zone else { return times.next(after: time) }
        return zone.next(times, after: time)
    }
}

/// The stored state of a schedule.
public struct Schedule: Sendable, Equatable {
    /// A task that a schedule added.
    public struct Added: Sendable, Equatable {
        package internal(set) var task: TaskID
        /// The time at which the task was added, taken from the leader's timestamp on the log entry.
        public internal(set) var time: WallTime
    }

    /// The schedule's name.
    public internal(set) var name: String
    /// The schedule's definition.
    public internal(set) var plan: SchedulePlan
    /// The time of the next run. It is compared with the leader timestamps in the log.
    public internal(set) var next: WallTime
    /// The most recently added task.
    public internal(set) var last: Added?
    /// The number of runs that were skipped, because the previous task was unfinished or the owner lacked
    /// the permission.
    public internal(set) var skipped: UInt64 = 0
    /// Whether due runs are omitted.
    public internal(set) var isPaused: Bool = false
    /// The user that last defined the schedule, whose permissions each run needs; nil without authentication.
    package internal(set) var owner: String?
    /// Keeps a later user of the owner's name from authorizing the runs.
    var ownerGeneration: UInt64 = 0
}

extension Limits {
    /// The maximum number of schedules.
    public static let schedules = 10_000
    /// The maximum size of a scheduled task's payload in bytes.
    public static let schedulePayloadBytes = 64 << 10
    /// The maximum number of schedules that fire in one command. Any others that are due fire in the next
    /// command.
    static let schedulesPerCommand = 64
    /// The maximum interval between checks for due schedules, in milliseconds.
    static let scheduleMilliseconds: Int64 = 60_000
    /// The minimum delay in milliseconds before checking again after the timer fired but no schedule was due.
    /// That happens when a clock was set back.
    static let earlyScheduleMilliseconds: Int64 = 250
    /// The interval in milliseconds at which a run that found no space is tried again.
    static let scheduleRetryMilliseconds: Int64 = 10_000
}

extension RowKey {
    fileprivate static func due(_ schedule: Schedule) -> RowKey {
        let time = RowKey(.dueSchedule, UInt64(clamping: schedule.next.milliseconds))
        return RowKey(bytes: time.bytes + Array(schedule.name.utf8))
    }
}

extension Coordination {
    func schedule(_ name: String) -> Schedule? { value(RowKey(.schedule, name)) }

    /// The name and due time of the next schedule to run.
    var nextSchedule: (name: String, time: Int64)? {
        first(RowKey(.dueSchedule)).map { key, _ in
            let time = key.bytes.dropFirst().prefix(8).reduce(0) { $0 << 8 | Int64($1) }
            return (String(decoding: key.bytes.dropFirst(9), as: UTF8.self), time)
        }
    }

    mutating func set(_ schedule: Schedule) {
        if let old = self.schedule(schedule.name) { remove(.due(old)) }
        set(RowKey(.schedule, schedule.name), schedule)
        set(.due(schedule))
    }

    mutating func remove(_ schedule: Schedule) {
        remove(.due(schedule))
        remove(RowKey(.schedule, schedule.name))
        remove(OwnerLabel.row(.schedule, schedule.name))
    }

    /// Returns the earliest schedule that is due at `time`.
    fileprivate func dueSchedule(at time: WallTime) -> Schedule? {
        guard let next = nextSchedule, next.time <= time.milliseconds else { return nil }
        return schedule(next.name)
    }

    /// Restarts the shared schedule timer, or stops it if there are no schedules.
    mutating func armSchedules(at time: WallTime, minDelay: Int64 = 1) {
        let row = RowKey(.scheduleTimer)
        if let timer = value(row, as: ScheduleTimer.self) { disarm(timer.number) }
        guard let next = nextSchedule else {
            remove(row)
            return
        }
        let delay = min(max(next.time - time.milliseconds, minDelay), Limits.scheduleMilliseconds)
        let number = arm(.schedules, milliseconds: delay)
        set(row, ScheduleTimer(number: number))
        notifications.append(.deadline(number, WallTime(milliseconds: next.time), isExact: false))
    }
}

extension Coordination {
    /// Recomputes the schedules' due times after a clock that was `error` milliseconds ahead was set back to
    /// `time`. A run that the fast clock triggered early is not repeated, unless the jump also skipped other
    /// runs.
    mutating func rewindSchedules(to time: WallTime, by error: Int64) {
        var schedules: [Schedule] = []
        forEach(RowKey(.schedule)) { _, value in
            schedules.append(Self.decode(value))
            return true
        }
        for existing in schedules {
            var schedule = existing
            if var next = existing.plan.next(after: time), next < existing.next {
                if let last = existing.last, next <= last.time,
                    let following = existing.plan.next(after: next), following > last.time
                {
                    next = following
                }
                schedule.next = next
            }
            schedule.last = existing.last.map {
                .init(task: $0.task, time: $0.time.rewound(to: time, by: error))
            }
            if schedule != existing { set(schedule) }
        }
        armSchedules(at: time)
    }
}

extension Keyspace {
    /// Handles the schedule timer by adding the tasks of all due schedules. Several missed runs add only one
    /// task.
    mutating func fireSchedules() {
        var count = 0
        while count < Limits.schedulesPerCommand, let schedule = coordination.dueSchedule(at: lastTime) {
            fire(schedule)
            count += 1
        }
        let minDelay = count == 0 ? Limits.earlyScheduleMilliseconds : 1
        coordination.armSchedules(at: lastTime, minDelay: minDelay)
    }

    private mutating func fire(_ due: Schedule) {
        var schedule = due
        var time = lastTime
        if isPlanted(.scheduleCatchesUp) { time = due.next }
        guard let next = schedule.plan.next(after: time) else { return coordination.remove(due) }
        schedule.next = next
        guard !schedule.isPaused else { return coordination.set(schedule) }
        let isBusy = schedule.last.flatMap { coordination.task($0.task) }?.state.isFinal == false
        let shouldRun: Bool = !(isBusy && schedule.plan.skipsOverlap) && isAuthorized(schedule)
        // Nodes reject client writes when memory is full, but scheduled tasks are added inside the state
        // machine. Check the memory here instead.
        if shouldRun, !coordination.budget.isMemoryFull,
            sizeLimit.admits(RowFootprint.rowOverhead, used: storedBytes),
            case .added(let id, _, _)? = try? AddTask(schedule.plan.task).apply(in: &self, for: .none)
        {
            schedule.last = Schedule.Added(task: id, time: lastTime)
        } else if shouldRun, rules.postponesRunsWhenFull {
            let retry: Int64 = lastTime.milliseconds + Limits.scheduleRetryMilliseconds
            schedule.next = min(next, WallTime(milliseconds: retry))
        } else {
            schedule.skipped += 1
        }
        coordination.set(schedule)
    }

    /// Checks the user and not its token, so that a schedule outlives a login.
    package func isAuthorized(_ schedule: Schedule) -> Bool {
        guard access.isEnabled, let owner = schedule.owner else { return true }
        let user: Authorizer = access.authorizer(Principal(user: owner), at: lastTime, rules: rules)
        return user.generation == schedule.ownerGeneration
            && user.allows(RequiredPermission(.write, .schedules, schedule.name))
            && user.allows(AddTask(schedule.plan.task).permission)
    }

    /// Returns the schedule with this name, or nil if there is none.
    public func schedule(_ name: String) -> Schedule? { coordination.schedule(name) }

    /// Returns schedules in name order, starting after `cursor`.
    public func schedules(after cursor: String? = nil, limit: Int) -> [Schedule] {
        var schedules: [Schedule] = []
        coordination.forEach(RowKey(.schedule), after: cursor.map { RowKey(.schedule, $0) }) { _, value in
            guard schedules.count < limit else { return false }
            schedules.append(Coordination.decode(value))
            return true
        }
        return schedules
    }
}

// MARK: - Binary encoding

extension SchedulePlan: FieldCodable {
    package init() { self.init(Cron(), NewTask()) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var hasZone: Bool = zone != nil
        try f.hidden(&times, &task)
        // Without a zone, the flags are encoded like the Boolean that earlier releases read.
        try f.flags(&skipsOverlap, &hasZone)
        try f.hidden(&zone, if: hasZone)
        try f.check(task.payload.count <= Limits.schedulePayloadBytes && task.after.isEmpty)
        try f.check(task.dedupe == nil)
        if case .at = task.start { try f.check(false) }
    }
}

extension Schedule: FieldCodable {
    package init() { self.init(name: "", plan: SchedulePlan(), next: WallTime(milliseconds: 0)) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var hasLast: Bool = last != nil
        var hasOwner: Bool = owner != nil
        var hasGeneration: Bool = ownerGeneration != 0
        try f.hidden(&name, &plan, &next)
        // Without a pause or an owner, the flags are encoded like the Boolean that earlier releases read.
        try f.flags(&hasLast, &isPaused, &hasOwner, &hasGeneration)
        try f.hidden(&last, if: hasLast)
        try f.hidden(&skipped)
        try f.hidden(&owner, if: hasOwner)
        if hasGeneration { try f.hidden(&ownerGeneration) }
    }
}

extension Schedule.Added: FieldCodable {
    package init() { self.init(task: TaskID(0), time: WallTime(milliseconds: 0)) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&task, &time)
    }
}

/// The timer that all schedules share.
private struct ScheduleTimer: FieldCodable {
    var number: UInt64

    init(number: UInt64) { self.number = number }
    init() { self.init(number: 0) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&number)
    }
}
