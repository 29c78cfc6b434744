public import Primitives

// The commands of coordination and their binary form, a part of that of commands:
//
//   family (1 timers, 2 leases, 3 abandon, 4 cancel, 5 queues, 6 barriers, 7 announcements, 8 tasks, 10 locks
//   and the like, 11 participants, 12 groups, 13 jobs, 50 history, 51 level, 52 members, 53 users), then its
//   own form

/// What a command does to the state besides keys and values. It stands apart, or each put would be as large.
public indirect enum CoordinationCommand: Sendable, Equatable {
    /// What the leader says about timers.
    case timers(TimerCommand)
    /// Whoever sent this request no longer waits for its outcome, nor wants what came of it: it gives up its
    /// place in a queue, or gives back what it holds.
    case abandon(RequestID)
    /// How much history is kept from now on.
    case history(HistoryCommand)
    /// All members can read this level of forms.
    case agree(FormatLevel)
    /// Makes the outcome of a request certain: if it was not carried out by now, it never will be.
    case cancel(RequestName)
    /// What is a value of its own.
    case act(AnyAction)
    /// Something is said to all nodes.
    case announce(Announcement)

    private enum Family: UInt8 {
        case timers = 1
        case abandon = 3
        case history = 50
        case agree = 51
        case cancel = 4
        case announce = 7
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .timers(let command):
            writer.byte(Family.timers.rawValue)
            command.encode(into: &writer)
        case .abandon(let request):
            writer.byte(Family.abandon.rawValue)
            writer.fixed(request.high)
            writer.fixed(request.low)
        case .history(let command):
            writer.byte(Family.history.rawValue)
            command.encode(into: &writer)
        case .agree(let level):
            writer.byte(Family.agree.rawValue)
            level.encode(into: &writer)
        case .cancel(.id(let request)):
            writer.byte(Family.cancel.rawValue)
            writer.byte(1)
            writer.fixed(request.high)
            writer.fixed(request.low)
        case .cancel(.key(let key, let principal)):
            writer.byte(Family.cancel.rawValue)
            writer.byte(2)
            writer.string(key)
            writer.string(principal)
        case .act(let action): action.encode(into: &writer)
        case .announce(let announcement):
            writer.byte(Family.announce.rawValue)
            announcement.encode(into: &writer)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let family = try reader.byte()
        switch Family(rawValue: family) {
        case .timers: self = .timers(try TimerCommand(reading: &reader))
        case .abandon:
            self = .abandon(try RequestID(reading: &reader))
        case .history: self = .history(try HistoryCommand(reading: &reader))
        case .agree: self = .agree(try FormatLevel(reading: &reader))
        case .cancel:
            switch try reader.byte() {
            case 1: self = .cancel(.id(try RequestID(reading: &reader)))
            case 2: self = .cancel(.key(try reader.string(), principal: try reader.string()))
            default: throw .malformed
            }
        case .announce: self = .announce(try Announcement(reading: &reader))
        case nil: self = .act(try AnyAction(family: family, reading: &reader))
        }
    }
}

/// What a command of coordination did. Every replica gets the same.
public enum CoordinationOutcome: Sendable, Equatable {
    /// So many of the named timers still ran.
    case timers(Int)
    /// What became of a lease.
    case lease(LeaseOutcome)
    /// Whether the request that was given up still waited or held something.
    case abandoned(Bool)
    /// How much history is kept from now on.
    case historyBounds(HistoryBounds)
    /// The level of forms that may be used from now on.
    case agreedLevel(FormatLevel)
    /// What is known of a request that was to be cancelled.
    case request(RequestState)
    /// What came of an action that is a value of its own.
    case done(AnyResult)
    /// What became of a lock, an election or a semaphore.
    case seat(SeatOutcome)
    /// Something was said to all nodes, in the log entry with this index: of two announcements the one with
    /// the lower index is delivered first everywhere.
    case announced(LogIndex)
    /// What became of a task or a worker.
    case task(TaskOutcome)
    /// What became of a job or one of its parts.
    case job(JobOutcome)
    /// What became of a participant.
    case participant(ParticipantOutcome)
}

/// Why a command of coordination changed nothing.
public enum CoordinationRefusal: Sendable, Equatable {
    /// There is no lease with this id.
    case leaseNotFound(String)
    /// There is a lease with this id already.
    case leaseExists(String)
    /// There is no room for more: see ``Limits/coordinationRows``.
    case full
    /// The idempotency key was used before, but its record was evicted: the request is not applied again.
    case outcomeEvicted
    /// What was asked of a queue can't be done.
    case queue(QueueRefusal)
    /// What was asked of a barrier can't be done.
    case barrier(BarrierRefusal)
    /// A lock, an election or a semaphore can't be held like this.
    case seat(SeatRefusal)
    /// What was asked of a task or a worker can't be done.
    case task(TaskRefusal)
    /// What was asked of a job or one of its parts can't be done.
    case job(JobRefusal)
    /// What was asked of a participant can't be done.
    case participant(ParticipantRefusal)
    /// What was asked of a group can't be done.
    case group(GroupRefusal)
    /// The members can't be changed like this.
    case member(MemberRefusal)
    /// Whoever asks may not do that, or users, roles and tokens can't be changed like this.
    case access(AccessRefusal)
    /// History can't be kept to more revisions at least than at most.
    case historyBounds(minimum: UInt64, maximum: UInt64)
}

extension Keyspace {
    /// Carries out a command of coordination that stands in the log in an entry of `term`.
    mutating func carryOut(_ command: CoordinationCommand, id: RequestID, term: Term) -> Outcome {
        let outcome =
            switch command {
            case .timers(let command): carryOut(command, term: term)
            case .abandon(let request): Outcome.coordinated(.abandoned(abandon(request)))
            case .cancel(let request): cancel(request)
            case .act(let action): carryOut(action.value, for: id)
            case .history(let command): carryOut(command)
            case .agree(let level): agree(on: level)
            case .announce(let announcement): announce(announcement, id: id)
            }
        grantSeats()
        coordination.shareOutGroups()
        return outcome
    }

    private mutating func abandon(_ request: RequestID) -> Bool {
        guard let row = coordination.row(of: request) else { return false }
        switch row.kind {
        case .handout: return coordination.abandonReceive(row)
        case .taskHandout: return coordination.abandonTasks(row)
        case .jobPart: return coordination.abandonPart(row, of: request)
        case .barrierMember: return coordination.abandonBarrier(row)
        case .seatHold, .seatWaiter: abandonSeat(row)
        default: preconditionFailure("nothing waits in \(row)")
        }
        return true
    }

    /// Carries out what the leader says about timers. An entry of another term than the one that the command
    /// names was proposed by somebody else than who measured the time: it does nothing.
    private mutating func carryOut(_ command: TimerCommand, term: Term) -> Outcome {
        switch command {
        case .fire(let leader, let numbers):
            guard leader == term else { return .coordinated(.timers(0)) }
            var count = 0
            var expired: [String] = []
            for number in numbers {
                guard let target = coordination.takeFired(number) else { continue }
                count += 1
                switch target {
                case .lease(let id): expired.append(id)
                case .sweep(let row): sweepLeasedKeys(after: row)
                case .seatWait(let row): endWait(row)
                case .seatDelay(let row): coordination.endDelay(row)
                case .outcomes: coordination.endOutcomeHour()
                case .queue(let timer): coordination.fire(timer, at: lastTime)
                case .barrier(let timer): coordination.fire(timer)
                case .task(let timer): fire(timer)
                case .schedules: fireSchedules()
                case .job(let timer): fire(timer)
                case .message(let number, let inbox):
                    coordination.expireMessage(number, in: inbox, at: lastTime)
                case .revocation(let member): putOut(member)
                }
            }
            _ = endLeases(expired, haveExpired: true)
            return .coordinated(.timers(count))
        case .elapsed(let leader, let left):
            guard leader == term else { return .coordinated(.timers(0)) }
            coordination.note(left)
            return .coordinated(.timers(left.count))
        case .turnBack(let leader, let time):
            guard leader == term else { return .coordinated(.timers(0)) }
            turnBack(to: time)
            return .coordinated(.timers(1))
        }
    }
}

extension TimerCommand: Coded {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .fire(let term, let numbers):
            writer.byte(1)
            writer.counter(term)
            writer.varint(UInt64(numbers.count))
            for number in numbers { writer.varint(number) }
        case .elapsed(let term, let left):
            writer.byte(2)
            writer.counter(term)
            writer.varint(UInt64(left.count))
            for left in left {
                writer.varint(left.number)
                writer.signed(left.milliseconds)
            }
        case .turnBack(let term, let time): writer.form(3, term, time.milliseconds)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let kind = try reader.byte()
        let term: Term = try reader.counter()
        if kind == 3 {
            self = .turnBack(term: term, to: WallTime(milliseconds: try reader.signed()))
            return
        }
        let count = try reader.count()
        guard count <= Self.mostTimers else { throw .malformed }
        switch kind {
        case 1:
            var numbers: [UInt64] = []
            for _ in 0..<count { numbers.append(try reader.varint()) }
            self = .fire(term: term, numbers)
        case 2:
            var left: [TimeLeft] = []
            for _ in 0..<count {
                left.append(TimeLeft(number: try reader.varint(), milliseconds: try reader.signed()))
            }
            self = .elapsed(term: term, left)
        default: throw .malformed
        }
    }
}
