public import Primitives

// Replicated timers. Expiry cannot use each replica's own clock (replicas would diverge) or the leader's wall
// clock (it can jump). Instead, every timeout is a row with a number and a duration. The leader measures the
// duration on its monotonic clock, and then proposes an expiry command with the timer's number and the
// leader's term.
//
// Extending a timer gives it a new number, so an in-flight expiry has no effect. A deposed leader's expiry is
// ignored because its term differs.

/// The action to take when a timer expires.
enum TimerTarget: Equatable, Sendable {
    /// The lease with this id expires.
    case lease(String)
    /// Continues removing stale rows from the index of leased keys, starting after the given row.
    case sweep(after: RowKey)
    /// The lock waiter in this row times out.
    case lockWait(RowKey)
    /// The waiters of the ``WaiterLease`` with this ID expire.
    case waiterLease(RequestID)
    /// The lock in this row can be acquired again: the delay after its holder's lease expired has ended.
    case lockDelay(RowKey)
    /// The lock delay in this row has ended, so a session can acquire its key again.
    case keyLockDelay(RowKey)
    /// The lock delay after a restore in this row has ended.
    case restoreDelay(RowKey)
    /// The locks of the deleted group in this row have expired.
    case deletedLocks(RowKey)
    /// An hour has passed, so old stored outcomes of idempotent requests may expire.
    case outcomes
    /// A queue timer.
    case queue(QueueTimer)
    case sequence(SequenceTimer)
    case inbox(InboxTimer)
    /// A barrier timer.
    case barrier(BarrierTimer)
    /// A task timer.
    case task(TaskTimer)
    /// A cron schedule may be due to add its task.
    case schedules
    /// A job timer.
    case job(JobTimer)
    /// The message with this number expires from this replicated inbox.
    case message(UInt64, inbox: String)
    /// The group member in this row did not release its revoked partitions in time.
    case revocation(RowKey)
}

/// A running timer.
struct TimerRow: FieldCodable, Equatable, Sendable {
    var target: TimerTarget
    /// The full duration in milliseconds.
    var duration: Int64
    /// The remaining time in milliseconds, as last recorded by a leader. A new leader resumes the timer from
    /// this value.
    var remaining: Int64

    init(target: TimerTarget, duration: Int64) {
        self.target = target
        self.duration = duration
        remaining = duration
    }

    init() { self.init(target: .outcomes, duration: 0) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&target, &duration, &remaining)
    }
}

extension TimerTarget: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        switch self {
        case .lease(let id): writer.tagged(1, id)
        case .sweep(let row): writer.tagged(2, row)
        case .lockWait(let row): writer.tagged(10, row)
        case .waiterLease(let id): writer.tagged(180, id)
        case .lockDelay(let row): writer.tagged(11, row)
        case .keyLockDelay(let row): writer.tagged(170, row)
        case .restoreDelay(let row): writer.tagged(45, row)
        case .deletedLocks(let row): writer.tagged(135, row)
        case .outcomes: writer.byte(40)
        case .queue(let timer): timer.encode(into: &writer)
        case .sequence(let timer): timer.encode(into: &writer)
        case .inbox(let timer): timer.encode(into: &writer)
        case .barrier(let timer): timer.encode(into: &writer)
        case .task(let timer): timer.encode(into: &writer)
        case .schedules: writer.byte(65)
        case .job(let timer): timer.encode(into: &writer)
        case .message(let number, let name): writer.tagged(81, number, name)
        case .revocation(let member): writer.tagged(90, member)
        }
    }

    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let code: UInt8 = try reader.byte()
        switch code {
        case 1: self = .lease(try reader.next())
        case 2: self = .sweep(after: try reader.next())
        case 10: self = .lockWait(try reader.next())
        case 11: self = .lockDelay(try reader.next())
        case 180: self = .waiterLease(try reader.next())
        case 170: self = .keyLockDelay(try reader.next())
        case 45: self = .restoreDelay(try reader.next())
        case 135: self = .deletedLocks(try reader.next())
        case 40: self = .outcomes
        case 20...29: self = .queue(try QueueTimer(code, reading: &reader))
        case 30...39: self = .barrier(try BarrierTimer(code, reading: &reader))
        case 65: self = .schedules
        case 60...69: self = .task(try TaskTimer(code, reading: &reader))
        case 100...109: self = .job(try JobTimer(code, reading: &reader))
        case 81: self = .message(try reader.next(), inbox: try reader.next())
        case SequenceTimer.codes: self = .sequence(try SequenceTimer(code, reading: &reader))
        case InboxTimer.codes: self = .inbox(try InboxTimer(code, reading: &reader))
        case 90: self = .revocation(try reader.next())
        default: throw .malformed
        }
    }
}

/// A timer command. Only the leader can propose one.
public enum TimerCommand: Sendable, Equatable {
    /// These timers have expired, as measured by the leader of `term`.
    case fire(term: Term, [UInt64])
    /// Records the remaining time of these timers, so that a later leader can resume them.
    case elapsed(term: Term, [RemainingTime])
    /// Sets the state machine's time (the latest timestamp in the log) back to the wall clock of the leader
    /// of `term`.
    case rewind(term: Term, to: WallTime)

    /// The remaining time of one timer.
    public struct RemainingTime: Sendable, Equatable {
        /// The timer's number.
        public var number: UInt64
        /// The remaining time in milliseconds.
        public var milliseconds: Int64
        package init(number: UInt64, milliseconds: Int64) {
            self.number = number
            self.milliseconds = milliseconds
        }
    }

    /// The maximum number of timers in one command.
    public static let maxTimers = 4_096
}

extension Coordination {
    /// Starts a timer and returns the number that identifies it.
    mutating func arm(_ target: TimerTarget, milliseconds: Int64) -> UInt64 {
        let number = nextNumber()
        set(RowKey(.timer, number), TimerRow(target: target, duration: milliseconds))
        notifications.append(.armed(number, milliseconds: milliseconds))
        return number
    }

    /// Stops a timer if it is still running.
    mutating func disarm(_ number: UInt64) {
        guard remove(RowKey(.timer, number)) else { return }
        notifications.append(.disarmed(number))
    }

    /// Returns a timer's recorded remaining time in milliseconds, or 0 if it is not running.
    func remaining(ofTimer number: UInt64) -> Int64 {
        value(RowKey(.timer, number), as: TimerRow.self)?.remaining ?? 0
    }

    /// Removes an expired timer and returns the action that it triggers, or nil if the timer was already
    /// stopped.
    mutating func takeFired(_ number: UInt64) -> TimerTarget? {
        let key = RowKey(.timer, number)
        guard let timer = value(key, as: TimerRow.self) else { return nil }
        remove(key)
        notifications.append(.disarmed(number))
        return timer.target
    }

    /// Records the remaining time of running timers. A timer's recorded remaining time never increases.
    mutating func recordRemaining(_ remaining: [TimerCommand.RemainingTime]) {
        for remaining in remaining {
            let key = RowKey(.timer, remaining.number)
            guard var timer = value(key, as: TimerRow.self) else { continue }
            timer.remaining = min(timer.remaining, max(0, remaining.milliseconds))
            set(key, timer)
        }
    }

    /// The number of running timers.
    public var timerCount: Int { count(RowKey(.timer)) }

    /// Calls `body` for each timer that may have a wall-clock deadline, with that deadline.
    public func forEachDeadline(_ body: (_ timer: UInt64, _ time: WallTime) -> Void) {
        forEach(RowKey(.timer)) { key, value in
            let timer: TimerRow = Self.decode(value)
            switch timer.target {
            case .task(.start(let number)):
                if let task = task(TaskID(number)) { body(key.lastNumber, task.due) }
            case .schedules:
                if let next = nextSchedule { body(key.lastNumber, WallTime(milliseconds: next.time)) }
            default: break
            }
            return true
        }
    }

    /// Calls `body` for each running timer, with its duration and recorded remaining time in milliseconds.
    public func forEachTimer(_ body: (_ number: UInt64, _ duration: Int64, _ remaining: Int64) -> Void) {
        forEach(RowKey(.timer)) { key, value in
            let timer: TimerRow = Self.decode(value)
            body(key.lastNumber, timer.duration, timer.remaining)
            return true
        }
    }
}
