// The actions on participants (registered client processes) and on the messages in their replicated inboxes.

package import Primitives

enum ParticipantActions {
    static let all: [any Action.Type] = [
        RegisterParticipant.self, RemoveParticipant.self, SendLoggedMessage.self, AcknowledgeInbox.self,
    ]
}

/// An action on a participant or an inbox.
package protocol ParticipantAction: AuthorizedAction where Output == ParticipantOutcome {}

extension ParticipantOutcome: ActionResult {
    package static let code = ActionCode(11)
    package var outcome: CoordinationOutcome { .participant(self) }
    package var isNew: Bool { if case .registered(_, _, let isNew) = self { isNew } else { false } }
}

/// Registers a participant, or renews its lease.
package struct RegisterParticipant: ParticipantAction {
    package static let code = ActionCode(11, 1)
    package var name = ""
    /// The node that keeps the participant's inbox and state.
    package var home = ""
    /// Whether a participant that is already registered moves to `home`.
    package var moves = false
    /// The time to live of the participant's lease, in milliseconds.
    package var timeToLive: Int64 = 0
    package init() {}
    package init(name: String, home: String, moves: Bool, timeToLive: Int64) {
        (self.name, self.home, self.moves, self.timeToLive) = (name, home, moves, timeToLive)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("participant", &name, .name.required)
        try f("home", &home, .bytes(1...Int.max).required)
        try f("move", &moves)
        try f("ttl", &timeToLive, .duration(1...Int64.max).required)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .participants, name) }
    package func usesReserve(in state: Keyspace) -> Bool { state.participant(name) == nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ParticipantOutcome {
        let row = RowKey(.participant, name)
        if var participant = state.participant(name),
            let lease = state.renewLease(participant.lease, timeToLive: timeToLive)
        {
            if moves, participant.home != home {
                participant.home = home
                state.coordination.set(row, participant)
                state.coordination.notifications.append(.changed(row))
            }
            return .registered(participant, lease, isNew: false)
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        guard state.coordination.count(RowKey(.participant)) < Limits.participants else {
            throw .coordination(.participant(.tooMany(Limits.participants)))
        }
        let lease = state.grantLease(LeaseSettings(timeToLive: timeToLive, name: name), isPrivate: true)
        state.coordination.attachHold(row, under: lease.id)
        let participant = Participant(name: name, lease: lease.id, home: home, registeredAt: state.lastTime)
        state.coordination.set(row, participant)
        state.coordination.notifications.append(.changed(row))
        return .registered(participant, lease, isNew: true)
    }
}

/// Removes a participant. The messages in its replicated inbox stay until they expire.
package struct RemoveParticipant: ParticipantAction {
    package static let code = ActionCode(11, 2)
    package var name = ""
    package init() {}
    package init(name: String) { self.name = name }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("participant", &name, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .participants, name) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ParticipantOutcome {
        guard let participant = state.participant(name) else {
            throw .coordination(.participant(.notFound(name)))
        }
        let row = RowKey(.participant, name)
        state.coordination.removeParticipant(row)
        state.coordination.detachHold(row, of: participant.lease)
        state.endIfUnused(participant.lease)
        return .removed(name)
    }
}

/// Stores a message in the inbox of each recipient. The action is rejected only if no inbox accepts the
/// message.
package struct SendLoggedMessage: ParticipantAction {
    package static let code = ActionCode(11, 3), consumesSpace = true
    package var message = OutgoingMessage(to: [], sender: "", channel: "", body: [], timeToLive: 0)
    package init() {}
    package init(_ message: OutgoingMessage) { self.message = message }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&message) }

    package var permission: RequiredPermission { RequiredPermission(.write, .participants) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        message.to.map { permission.scoped(to: $0.inbox) }
    }

    /// The estimated growth of the state in bytes. Each recipient's inbox stores its own copy of the message.
    package var storedBytes: Int {
        message.to.count * (message.body.count + message.context.count + 4 * RowFootprint.rowOverhead)
    }

    package func apply(in state: inout Keyspace, for id: RequestID) throws(Rejection) -> ParticipantOutcome {
        guard state.hasCapacity else { throw .coordination(.full) }
        let time = state.lastTime
        let deliveries = message.to.map { recipient -> LoggedDelivery in
            guard recipient.isNode || state.participant(recipient.inbox) != nil else { return .unknown }
            let until = WallTime(milliseconds: time.milliseconds + self.message.timeToLive)
            let number = state.coordination.nextNumber()
            let message = LoggedMessage(
                number: number, id: id, sender: self.message.sender, channel: self.message.channel,
                body: self.message.body,
                context: self.message.context, sentAt: time, expiresAt: until)
            let isKept = state.coordination.store(message, in: recipient.inbox, for: self.message.timeToLive)
            return isKept ? .stored(number) : .inboxFull
        }
        let isKept = deliveries.contains { if case .stored = $0 { true } else { false } }
        if !isKept, let first = deliveries.first, let name = message.to.first?.inbox {
            throw .coordination(.participant(first == .unknown ? .notFound(name) : .inboxFull(name)))
        }
        return .sent(deliveries)
    }
}

/// Removes the logged messages with these numbers from an inbox.
package struct AcknowledgeInbox: ParticipantAction {
    package static let code = ActionCode(11, 4)
    package var inbox = "", numbers: [UInt64] = []
    package init() {}
    package init(inbox: String, _ numbers: [UInt64]) { (self.inbox, self.numbers) = (inbox, numbers) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("inbox", &inbox, .name.required)
        try f.hidden(&numbers)
        try f.check(1...Limits.inboxMessages ~= numbers.count, "id", "names no messages or too many")
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .participants, inbox) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ParticipantOutcome {
        .consumed(state.coordination.consumeMessages(numbers, from: inbox))
    }
}
