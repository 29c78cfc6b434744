// The actions on participants (registered client processes).

package import Primitives

enum ParticipantActions {
    static let all: [any Action.Type] = [
        RegisterParticipant.self, RemoveParticipant.self, SendLoggedMessage.self,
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
    /// The node to which links deliver the participant's messages.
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
            if participant.home != home, moves || state.isFormerMember(participant.home) {
                participant.home = home
                state.coordination.abandonLinkMessages(of: name, at: state.lastTime)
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
        state.coordination.setRetention(ofInbox: name, isRunning: false)
        state.coordination.notifications.append(.changed(row))
        return .registered(participant, lease, isNew: true)
    }
}

/// Removes a participant with its inbox and state, or what has outlasted its lease.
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
        let hasContent: Bool = state.inbox(name) != nil
        state.coordination.clearInbox(name)
        guard let participant = state.participant(name) else {
            guard hasContent else { throw .coordination(.participant(.notFound(name))) }
            return .removed(name)
        }
        let row = RowKey(.participant, name)
        state.coordination.removeParticipant(row, at: state.lastTime)
        state.coordination.detachHold(row, of: participant.lease)
        state.endIfUnused(participant.lease)
        return .removed(name)
    }
}

extension Keyspace {
    /// Only the root group knows the members.
    fileprivate func isFormerMember(_ name: String) -> Bool {
        rules.hasInboxes && !memberList.all.isEmpty && !memberList.all.contains { $0.name == name }
    }
}
