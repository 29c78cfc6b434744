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
}

extension CoordinationCommand: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .timers(let command): writer.tagged(1, command)
        case .abandon(let request): writer.tagged(3, request)
        case .cancel(let request): writer.tagged(4, request)
        case .announce(let announcement) where announcement.context.isEmpty: writer.tagged(7, announcement)
        case .announce(let announcement): writer.tagged(9, announcement, announcement.context)
        case .conditional(let condition, let command): writer.tagged(49, condition, command)
        case .history(let command): writer.tagged(50, command)
        case .agree(let level): writer.tagged(51, level)
        case .act(let action): action.encode(into: &writer)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let family: UInt8 = try reader.byte()
        switch family {
        case 1: self = .timers(try reader.next())
        case 3: self = .abandon(try reader.next())
        case 4: self = .cancel(try reader.next())
        case 7: self = .announce(try reader.next())
        case 9:
            var announcement: Announcement = try reader.next()
            announcement.context = try reader.next()
            guard 1...Limits.messageContextBytes ~= announcement.context.count else { throw .malformed }
            self = .announce(announcement)
        case 49:
            let condition: SettingCondition = try reader.next()
            guard reader.rest.first != family else { throw .malformed }
            self = .conditional(condition, try reader.next())
        case 50: self = .history(try reader.next())
        case 51: self = .agree(try reader.next())
        default: self = .act(try AnyAction(family: family, reading: &reader))
        }
    }
}

extension RequestReference: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .id(let request): writer.tagged(1, request)
        case .key(let key, let principal): writer.tagged(2, key, principal)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .id(try reader.next())
        case 2: self = .key(try reader.next(), principal: try reader.next())
        default: throw .malformed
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
        case .fire(let term, let numbers): writer.tagged(1, term, numbers)
        case .elapsed(let term, let remaining): writer.tagged(2, term, remaining)
        case .rewind(let term, let time): writer.tagged(3, term, time)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .fire(term: try reader.next(), try reader.next(upTo: Self.maxTimers))
        case 2: self = .elapsed(term: try reader.next(), try reader.next(upTo: Self.maxTimers))
        case 3: self = .rewind(term: try reader.next(), to: try reader.next())
        default: throw .malformed
        }
    }
}

extension TimerCommand.RemainingTime: FieldCodable {
    package init() { self.init(number: 0, milliseconds: 0) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&number, &milliseconds)
    }
}
