public import Primitives

// Time in the replicated state. No replica may decide by its own clock that something is over, or replicas
// would differ; and the leader's wall clock, which commands carry, may be set. So whatever lasts for a while
// is a timer: a row with a duration. The leader measures it with its monotonic clock and, when it has run
// out, proposes that it fires, naming its number and its own term. Whatever prolongs a timer gives it a new
// number, so that a firing under way hits nothing, and what a deposed leader proposed is of another term.

/// What happens when a timer has run out.
enum TimerTarget: Equatable, Sendable {
    /// The lease with this id expires.
    case lease(String)
    /// The rows of leased keys after this one are looked through for those that were left behind.
    case sweep(after: RowKey)
    /// The time of the waiter in this row is up.
    case seatWait(RowKey)
    /// The delay is over after which the thing with this row is given to others.
    case seatDelay(RowKey)
    /// An hour of remembering outcomes is over.
    case outcomes
    /// Something about a queue is due.
    case queue(QueueTimer)
    /// Something about a barrier is due.
    case barrier(BarrierTimer)
    /// Something about tasks is due.
    case task(TaskTimer)
    /// A schedule may be due.
    case schedules
    /// Something about jobs is due.
    case job(JobTimer)
    /// The time of the logged message with this number is over, in this inbox.
    case message(UInt64, inbox: String)
    /// The time is over in which the member of a group with this row had to give up partitions.
    case revocation(RowKey)
}

/// A running timer.
struct TimerRow: Coded, Equatable, Sendable {
    var target: TimerTarget
    /// For how long it runs, in milliseconds, from when it was armed.
    var duration: Int64
    /// How much of that is left, as far as it was recorded.
    var remaining: Int64

    init(target: TimerTarget, duration: Int64) {
        self.target = target
        self.duration = duration
        remaining = duration
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let code = try reader.byte()
        switch code {
        case 1: target = .lease(try reader.string())
        case 2: target = .sweep(after: RowKey(bytes: [UInt8](try reader.sized())))
        case 10: target = .seatWait(RowKey(bytes: [UInt8](try reader.sized())))
        case 11: target = .seatDelay(RowKey(bytes: [UInt8](try reader.sized())))
        case 40: target = .outcomes
        case 20...29: target = .queue(try QueueTimer(code, reading: &reader))
        case 30...39: target = .barrier(try BarrierTimer(code, reading: &reader))
        case 65: target = .schedules
        case 60...69: target = .task(try TaskTimer(code, reading: &reader))
        case 100...109: target = .job(try JobTimer(code, reading: &reader))
        case 81: target = .message(try reader.varint(), inbox: try reader.string())
        case 90: target = .revocation(RowKey(bytes: [UInt8](try reader.sized())))
        default: throw .malformed
        }
        duration = try reader.signed()
        remaining = try reader.signed()
    }

    package func encode(into writer: inout ByteWriter) {
        switch target {
        case .lease(let id): writer.form(1, id)
        case .sweep(let row): writer.form(2, row.bytes)
        case .seatWait(let row): writer.form(10, row.bytes)
        case .seatDelay(let row): writer.form(11, row.bytes)
        case .outcomes: writer.byte(40)
        case .queue(let timer): timer.encode(into: &writer)
        case .barrier(let timer): timer.encode(into: &writer)
        case .task(let timer): timer.encode(into: &writer)
        case .schedules: writer.byte(65)
        case .job(let timer): timer.encode(into: &writer)
        case .message(let number, let name): writer.form(81, number, name)
        case .revocation(let member): writer.form(90, member.bytes)
        }
        writer.signed(duration)
        writer.signed(remaining)
    }
}

/// What the leader says about timers. Clients have no way to say it.
public enum TimerCommand: Sendable, Equatable {
    /// These timers have run out by the clock of the leader of this term.
    case fire(term: Term, [UInt64])
    /// So much of these timers is left, in milliseconds: a later leader goes on from there.
    case elapsed(term: Term, [TimeLeft])
    /// The log's time is ahead of the clock of the leader of this term, which shows this. Only where all
    /// members read ``FormatLevel/timeTurnsBack``.
    case turnBack(term: Term, to: WallTime)

    /// How much of a timer is left.
    public struct TimeLeft: Sendable, Equatable {
        /// The timer.
        public var number: UInt64
        /// In milliseconds.
        public var milliseconds: Int64
        package init(number: UInt64, milliseconds: Int64) {
            self.number = number
            self.milliseconds = milliseconds
        }
    }

    /// No command names more timers.
    public static let mostTimers = 4_096
}

extension Coordination {
    /// Starts a timer of `milliseconds`; its number stands for it from now on.
    mutating func arm(_ target: TimerTarget, milliseconds: Int64) -> UInt64 {
        let number = nextNumber()
        set(RowKey(.timer, number), TimerRow(target: target, duration: milliseconds))
        news.append(.armed(number, milliseconds: milliseconds))
        return number
    }

    /// Ends a timer, if it still runs.
    mutating func disarm(_ number: UInt64) {
        guard remove(RowKey(.timer, number)) else { return }
        news.append(.disarmed(number))
    }

    /// Takes out a timer that has run out; nil if it does not run any more.
    mutating func takeFired(_ number: UInt64) -> TimerTarget? {
        let key = RowKey(.timer, number)
        guard let timer = value(key, as: TimerRow.self) else { return nil }
        remove(key)
        news.append(.disarmed(number))
        return timer.target
    }

    /// Notes how much is left of timers that still run. It never grows.
    mutating func note(_ left: [TimerCommand.TimeLeft]) {
        for left in left {
            let key = RowKey(.timer, left.number)
            guard var timer = value(key, as: TimerRow.self) else { continue }
            timer.remaining = min(timer.remaining, max(0, left.milliseconds))
            set(key, timer)
        }
    }

    /// How many timers run.
    public var timerCount: Int { count(RowKey(.timer)) }

    /// Every timer that may stand for a time of day, and that time.
    public func forEachDate(_ body: (_ timer: UInt64, _ time: WallTime) -> Void) {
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

    /// Every running timer, with how long it runs in all and what was recorded to be left, in milliseconds.
    public func forEachTimer(_ body: (_ number: UInt64, _ duration: Int64, _ remaining: Int64) -> Void) {
        forEach(RowKey(.timer)) { key, value in
            let timer: TimerRow = Self.decode(value)
            body(key.lastNumber, timer.duration, timer.remaining)
            return true
        }
    }
}
