public import Primitives

// Coordination commands and their binary encoding, as embedded in `Command`. The first byte selects the
// command family, and the family's own encoding follows.
//
// Families: 1 timers, 2 leases, 3 abandon, 4 cancel, 5 queues, 6 barriers, 7 and 9 announcements, 8 tasks,
// 10 locks, 11 participants, 12 groups, 13 jobs, 17 topics, 18 inboxes, 49 conditions,
// 50 history retention, 51 format level, 52 members, 53 users.

/// A command on state other than keys and values. Indirect, so that it does not increase the size of every
/// put.
public indirect enum CoordinationCommand: Sendable, Equatable {
    /// A timer command from the leader.
    case timers(TimerCommand)
    /// The client has given up on this request. The request is removed from its wait queue, or whatever it
    /// acquired is released.
    case abandon(RequestID)
    /// Sets how much revision history is retained.
    case history(HistoryCommand)
    /// Records that all members support this format level.
    case agree(FormatLevel)
    /// Cancels a request unless it has already been applied. A cancelled request is never applied later.
    case cancel(RequestReference)
    /// A command that is implemented as an `Action`.
    case act(AnyAction)
    /// Broadcasts a message to all nodes.
    case announce(Announcement)
    /// Applies a command only if a setting is as the client expects. Cannot be nested.
    case conditional(SettingCondition, CoordinationCommand)

    private enum Family: UInt8 {
        case timers = 1
        case abandon = 3
        case history = 50
        case agree = 51
        case cancel = 4
        case announce = 7
        case stampedAnnounce = 9
        case conditional = 49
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
            writer.byte((announcement.context.isEmpty ? Family.announce : .stampedAnnounce).rawValue)
            announcement.encode(into: &writer)
        case .conditional(let condition, let command):
            writer.tagged(Family.conditional.rawValue, condition)
            command.encode(into: &writer)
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
        case .announce: self = .announce(try Announcement(reading: &reader, hasContext: false))
        case .stampedAnnounce: self = .announce(try Announcement(reading: &reader, hasContext: true))
        case .conditional:
            let condition: SettingCondition = try reader.next()
            guard reader.rest.first != family else { throw .malformed }
            self = .conditional(condition, try CoordinationCommand(reading: &reader))
        case nil: self = .act(try AnyAction(family: family, reading: &reader))
        }
    }
}

/// The result of a coordination command. It is identical on every replica.
public enum CoordinationOutcome: Sendable, Equatable {
    /// The result of a timer command: how many of the timers that it listed were still running.
    case timers(Int)
    /// The result of a lease command.
    case lease(LeaseOutcome)
    /// Whether the abandoned request was still waiting or holding something.
    case abandoned(Bool)
    /// The new retention limits of the revision history.
    case historyBounds(HistoryBounds)
    /// The format level now in effect.
    case agreedLevel(FormatLevel)
    /// The state of the request that was to be cancelled.
    case request(RequestState)
    /// The result of an `Action`.
    case done(AnyResult)
    /// The result of a lock, election or semaphore command.
    case lock(LockOutcome)
    /// A message was broadcast in the log entry with this index. All nodes deliver announcements in index
    /// order.
    case announced(LogIndex)
    /// The result of a task or worker command.
    case task(TaskOutcome)
    /// The result of a job command.
    case job(JobOutcome)
    /// The result of a participant command.
    case participant(ParticipantOutcome)
}

/// The reason that a coordination command was rejected.
public enum CoordinationRejection: Sendable, Equatable {
    /// There is no lease with this id.
    case leaseNotFound(String)
    /// There is a lease with this id already.
    case leaseExists(String)
    /// A Consul session has locked the key, so it cannot have another lease.
    case lockedBySession
    /// The coordination state is full: see ``Limits/coordinationRows``.
    case full
    /// The idempotency key was used before, but the stored outcome has been evicted. The request is not
    /// applied again. A further copy of a relayed write is rejected alike.
    case outcomeEvicted
    /// A queue command was rejected.
    case queue(QueueRejection)
    /// A command on a topic was rejected.
    case topic(TopicRejection)
    /// A command on an inbox was rejected.
    case inbox(InboxRejection)
    /// A barrier command was rejected.
    case barrier(BarrierRejection)
    /// A lock, election or semaphore command was rejected.
    case lock(LockRejection)
    /// A task or worker command was rejected.
    case task(TaskRejection)
    /// A job command was rejected.
    case job(JobRejection)
    /// A participant command was rejected.
    case participant(ParticipantRejection)
    /// A group command was rejected.
    case group(GroupRejection)
    /// A membership change was rejected.
    case member(MembershipRejection)
    /// A change to a namespace, or to the nodes that host it, was rejected.
    case namespace(NamespaceRejection)
    /// A change to the service registry was rejected.
    case service(ServiceRejection)
    /// Permission was denied, or a change to users, roles or tokens was rejected.
    case access(AccessRejection)
    /// The minimum number of retained revisions exceeds the maximum.
    case historyBounds(minimum: UInt64, maximum: UInt64)
}

extension Keyspace {
    /// Applies a coordination command from a log entry of `term`.
    mutating func apply(_ command: CoordinationCommand, id: RequestID, term: Term) -> Outcome {
        let outcome =
            switch command {
            case .timers(let command): apply(command, term: term)
            case .abandon(let request): Outcome.coordinated(.abandoned(abandon(request)))
            case .cancel(let request): cancel(request)
            case .act(let action): apply(action.value, for: id)
            case .history(let command): apply(command)
            case .agree(let level): agree(on: level)
            case .announce(let announcement): broadcast(announcement, id: id)
            case .conditional(let condition, let command): apply(command, if: condition, id: id, term: term)
            }
        grantLocks()
        coordination.rebalanceGroups()
        return outcome
    }

    private mutating func abandon(_ request: RequestID) -> Bool {
        guard let row = coordination.row(of: request) else { return false }
        switch row.kind {
        case .inFlightMessage: return coordination.abandonReceive(row)
        case .taskClaim: return coordination.abandonTasks(row)
        case .jobPart: return coordination.abandonPart(row, of: request)
        case .barrierMember: return coordination.abandonBarrier(row)
        case .lockHolder, .lockWaiter: abandonLock(row)
        default:
            preconditionFailure(
                "cannot abandon the request: row \(row) is not of a kind that tracks requests")
        }
        return true
    }

    /// Applies a timer command. It is ignored if the log entry's term differs from the term in the command,
    /// because a different leader measured the elapsed time.
    private mutating func apply(_ command: TimerCommand, term: Term) -> Outcome {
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
                case .lockWait(let row): endWait(row)
                case .waiterLease(let id): coordination.expireWaiters(ofLease: id)
                case .lockDelay(let row): coordination.endDelay(row)
                case .keyLockDelay(let row), .deletedLocks(let row): coordination.remove(row)
                case .restoreDelay(let row): endDelays(in: [row])
                case .outcomes: coordination.endOutcomeHour()
                case .queue(let timer): coordination.fire(timer, at: lastTime)
                case .sequence(let timer): coordination.fire(timer)
                case .barrier(let timer): coordination.fire(timer)
                case .task(let timer): fire(timer)
                case .schedules: fireSchedules()
                case .job(let timer): fire(timer)
                case .inbox(let timer): coordination.fire(timer)
                case .message(let offset, let inbox): expireMessage(at: offset, in: inbox)
                case .revocation(let member): evictGroupMember(member)
                }
            }
            _ = endLeases(expired, haveExpired: true)
            return .coordinated(.timers(count))
        case .elapsed(let leader, let remaining):
            guard leader == term else { return .coordinated(.timers(0)) }
            coordination.recordRemaining(remaining)
            return .coordinated(.timers(remaining.count))
        case .rewind(let leader, let time):
            guard leader == term else { return .coordinated(.timers(0)) }
            rewindTime(to: time)
            return .coordinated(.timers(1))
        }
    }
}

extension TimerCommand: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .fire(let term, let numbers):
            writer.byte(1)
            writer.counter(term)
            writer.varint(UInt64(numbers.count))
            for number in numbers { writer.varint(number) }
        case .elapsed(let term, let remaining):
            writer.byte(2)
            writer.counter(term)
            writer.varint(UInt64(remaining.count))
            for remaining in remaining {
                writer.varint(remaining.number)
                writer.signed(remaining.milliseconds)
            }
        case .rewind(let term, let time): writer.tagged(3, term, time.milliseconds)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let kind = try reader.byte()
        let term: Term = try reader.counter()
        if kind == 3 {
            self = .rewind(term: term, to: WallTime(milliseconds: try reader.signed()))
            return
        }
        let count = try reader.count()
        guard count <= Self.maxTimers else { throw .malformed }
        switch kind {
        case 1:
            var numbers: [UInt64] = []
            for _ in 0..<count { numbers.append(try reader.varint()) }
            self = .fire(term: term, numbers)
        case 2:
            var remaining: [RemainingTime] = []
            for _ in 0..<count {
                remaining.append(
                    RemainingTime(number: try reader.varint(), milliseconds: try reader.signed()))
            }
            self = .elapsed(term: term, remaining)
        default: throw .malformed
        }
    }
}
