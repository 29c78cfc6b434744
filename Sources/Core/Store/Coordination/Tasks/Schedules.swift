public import Primitives

// Tasks that are added again and again. When is decided by the log's time, which never goes back: so no
// minute comes twice, whoever leads and whatever clock was set. One timer for all schedules makes somebody
// look: when the next one is due by what is known, and every minute, since clocks are set forward, too, and
// nobody measures while all nodes are down.

/// Which task is added when.
public struct SchedulePlan: Sendable, Equatable {
    /// When.
    public var times: Cron
    /// Which.
    public var task: NewTask
    /// Whether none is added as long as the last one is not finished.
    public var skipsOverlap: Bool

    /// Makes a plan.
    public init(_ times: Cron, _ task: NewTask, skipsOverlap: Bool = false) {
        self.times = times
        self.task = task
        self.skipsOverlap = skipsOverlap
    }
}

/// A schedule as it stands in the state.
public struct Schedule: Sendable, Equatable {
    /// A task that a schedule added.
    public struct Added: Sendable, Equatable {
        package let task: TaskID
        /// The log's time when it was added.
        public let time: WallTime
    }

    /// Under what it is known.
    public let name: String
    /// What it does.
    public internal(set) var plan: SchedulePlan
    /// When it is due next, by the log's clock.
    public internal(set) var next: WallTime
    /// What it added last.
    public internal(set) var last: Added?
    /// How many times nothing was added, since the last task was not finished or there was no room.
    public internal(set) var skipped: UInt64 = 0
}

extension Limits {
    /// So many schedules there may be.
    public static let schedules = 10_000
    /// The payload of a schedule's tasks is no longer than this, in bytes.
    public static let schedulePayloadBytes = 64 << 10
    /// So many schedules add their tasks in one command; the others follow at once.
    static let schedulesPerCommand = 64
    /// The log's time is looked at this often at least while there are schedules, in milliseconds.
    static let scheduleMilliseconds: Int64 = 60_000
    /// Not more often than this if their time has not come when it should have: a clock was set back.
    static let earlyScheduleMilliseconds: Int64 = 250
}

extension RowKey {
    fileprivate static func due(_ schedule: Schedule) -> RowKey {
        let time = RowKey(.dueSchedule, UInt64(clamping: schedule.next.milliseconds))
        return RowKey(bytes: time.bytes + Array(schedule.name.utf8))
    }
}

extension Coordination {
    func schedule(_ name: String) -> Schedule? { value(RowKey(.schedule, name)) }

    /// The name of the schedule that is due next, and when.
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
    }

    /// The schedule that is due at a time and was so first.
    fileprivate func dueSchedule(at time: WallTime) -> Schedule? {
        guard let next = nextSchedule, next.time <= time.milliseconds else { return nil }
        return schedule(next.name)
    }

    /// Starts the timer of all schedules anew, or ends it if there are none.
    mutating func armSchedules(at time: WallTime, least: Int64 = 1) {
        let row = RowKey(.scheduleTimer)
        if let timer = value(row, as: ScheduleTimer.self) { disarm(timer.number) }
        guard let next = nextSchedule else {
            remove(row)
            return
        }
        let left = min(max(next.time - time.milliseconds, least), Limits.scheduleMilliseconds)
        let number = arm(.schedules, milliseconds: left)
        set(row, ScheduleTimer(number: number))
        news.append(.dated(number, WallTime(milliseconds: next.time), isExact: false))
    }
}

extension Coordination {
    /// The log's time was ahead of `time` by `error` milliseconds: schedules are due again from then on. What
    /// a schedule did for a time that has not come yet it does not do again, unless it has missed others
    /// since.
    mutating func turnBackSchedules(to time: WallTime, by error: Int64) {
        var schedules: [Schedule] = []
        forEach(RowKey(.schedule)) { _, value in
            schedules.append(Self.decode(value))
            return true
        }
        for known in schedules {
            var schedule = known
            if var next = known.plan.times.next(after: time), next < known.next {
                if let last = known.last, next <= last.time,
                    let following = known.plan.times.next(after: next), following > last.time
                {
                    next = following
                }
                schedule.next = next
            }
            schedule.last = known.last.map {
                .init(task: $0.task, time: $0.time.turnedBack(to: time, by: error))
            }
            if schedule != known { set(schedule) }
        }
        armSchedules(at: time)
    }
}

extension Keyspace {
    /// The timer of schedules has run out: those that are due add their tasks. Of several times that a
    /// schedule missed only the latest counts.
    mutating func fireSchedules() {
        var count = 0
        while count < Limits.schedulesPerCommand, let schedule = coordination.dueSchedule(at: lastTime) {
            fire(schedule)
            count += 1
        }
        let least = count == 0 ? Limits.earlyScheduleMilliseconds : 1
        coordination.armSchedules(at: lastTime, least: least)
    }

    private mutating func fire(_ due: Schedule) {
        var schedule = due
        var time = lastTime
        if isPlanted(.scheduleCatchesUp) { time = due.next }
        guard let next = schedule.plan.times.next(after: time) else { return coordination.remove(due) }
        schedule.next = next
        let isBusy = schedule.last.flatMap { coordination.task($0.task) }?.state.isFinal == false
        // No node admits these tasks, so the state itself has to know that memory is full.
        if !(isBusy && schedule.plan.skipsOverlap), !coordination.budget.isMemoryFull,
            case .added(let id, _, _)? = try? AddTask(schedule.plan.task).carryOut(in: &self, for: .none)
        {
            schedule.last = Schedule.Added(task: id, time: lastTime)
        } else {
            schedule.skipped += 1
        }
        coordination.set(schedule)
    }

    /// The schedule with this name, nil if there is none.
    public func schedule(_ name: String) -> Schedule? { coordination.schedule(name) }

    /// Schedules in the order of their names, from the one after `cursor` on.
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

// MARK: - Binary form

extension SchedulePlan: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        times = try Cron(reading: &reader)
        task = try NewTask(reading: &reader)
        skipsOverlap = try reader.bool()
        guard task.payload.count <= Limits.schedulePayloadBytes, task.after.isEmpty, task.dedupe == nil,
            case .after = task.start
        else { throw .malformed }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(times, task, skipsOverlap)
    }
}

extension Schedule: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        name = try reader.string()
        plan = try SchedulePlan(reading: &reader)
        next = WallTime(milliseconds: try reader.signed())
        if try reader.bool() {
            last = Added(
                task: try TaskID(reading: &reader), time: WallTime(milliseconds: try reader.signed()))
        }
        skipped = try reader.varint()
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(name)
        plan.encode(into: &writer)
        writer.signed(next.milliseconds)
        writer.optional(last) { last, writer in
            last.task.encode(into: &writer)
            writer.signed(last.time.milliseconds)
        }
        writer.varint(skipped)
    }
}

/// The timer that all schedules share.
private struct ScheduleTimer: Coded {
    var number: UInt64

    init(number: UInt64) { self.number = number }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { number = try reader.varint() }
    package func encode(into writer: inout ByteWriter) { writer.varint(number) }
}
