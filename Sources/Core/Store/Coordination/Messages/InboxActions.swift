// The actions that read inboxes and states.

import Clocks
package import Primitives

enum InboxActions {
    static let all: [any Action.Type] = [
        SendMessages.self, TakeMessages.self, ReturnMessages.self, AcknowledgeInbox.self, ReadPastState.self,
        ReportLinkMessages.self, AcknowledgeChannel.self, ReportLostMessages.self,
    ]
}

/// Hides the next messages from other readers. The node acknowledges them once it has sent them to its
/// client, so that they return if it fails before.
package struct TakeMessages: AuthorizedAction {
    package static let code: ActionCode = ActionCode(18, 2)
    private static let holdMilliseconds: Int64 = 10_000
    package var recipient: MessageRecipient = MessageRecipient()
    package var channel: String?
    package var limit: Int = 1
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&recipient)
        try f.hidden(&channel)
        try f("max", &limit, .number(1...1_000))
    }

    package var permission: RequiredPermission {
        RequiredPermission(.acquire, .participants, recipient.inbox)
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TakenMessages {
        let name: String = recipient.inbox
        guard state.exists(recipient) else { throw .coordination(.inbox(InboxRejection(.notFound, name))) }
        var taken: TakenMessages = TakenMessages()
        taken.messages = state.messages(to: recipient, on: channel, limit: limit)
        guard !taken.messages.isEmpty else { return taken }
        let offsets: [UInt64] = taken.messages.map(\.offset)
        taken.hold = state.coordination.arm(
            .inbox(.hold(inbox: name, offsets: offsets)), milliseconds: Self.holdMilliseconds)
        for offset in offsets { state.coordination.set(RowKey(.heldMessage, name, offset), taken.hold) }
        return taken
    }
}

package struct TakenMessages: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(18, 2)
    package var messages: [SequenceMessage] = []
    package var hold: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&messages)
        for index in messages.indices { try f.hidden(&messages[index].offset) }
        try f.hidden(&hold)
    }
}

/// Returns taken messages to their inbox, because their client has left.
package struct ReturnMessages: AuthorizedAction {
    package static let code: ActionCode = ActionCode(18, 3)
    package var inbox: String = ""
    package var hold: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("inbox", &inbox, .name.required)
        try f.hidden(&hold)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .participants, inbox) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TakenMessages {
        let offsets: [UInt64] = state.coordination.heldOffsets(by: hold)
        guard !offsets.isEmpty else { return TakenMessages() }
        state.coordination.disarm(hold)
        state.coordination.fire(InboxTimer.hold(inbox: inbox, offsets: offsets))
        return TakenMessages()
    }
}

/// Consumes the messages at these offsets.
package struct AcknowledgeInbox: ParticipantAction {
    package static let code: ActionCode = ActionCode(11, 4)
    /// A full inbox, all retained broadcasts, and their gaps.
    private static let maxOffsets: Int = 3 * Limits.inboxMessages
    package var inbox: String = ""
    package var offsets: [UInt64] = []
    package init() {}
    package init(inbox: String, _ offsets: [UInt64]) { (self.inbox, self.offsets) = (inbox, offsets) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("inbox", &inbox, .name.required)
        try f.hidden(&offsets)
        try f.check(1...Self.maxOffsets ~= offsets.count, "id", "names no messages or too many")
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .participants, inbox) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ParticipantOutcome {
        guard state.hasInboxes else {
            return .consumed(state.coordination.removeLevel5Messages(offsets, in: inbox, wasTaken: true))
        }
        var offsets: [UInt64] = offsets
        if isPlanted(.takesAllBefore), let last = offsets.last, let messages = state.inbox(inbox)?.messages {
            offsets = state.coordination.keys(messages.prefix).map(\.lastNumber).filter { $0 <= last }
        }
        return .consumed(state.coordination.removeMessages(at: offsets, in: inbox, wasTaken: true))
    }
}

/// Consumes messages for the reader of one channel, who leaves gaps to the readers of the others.
package struct AcknowledgeChannel: ParticipantAction {
    package static let code: ActionCode = ActionCode(18, 4)
    package var acknowledgement: AcknowledgeInbox = AcknowledgeInbox()
    package var channel: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try acknowledgement.fields(&f)
        try f.hidden(&channel)
    }

    package var permission: RequiredPermission { acknowledgement.permission }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ParticipantOutcome {
        let (name, offsets): (String, [UInt64]) = (acknowledgement.inbox, acknowledgement.offsets)
        let gap: UInt64? = offsets.filter {
            state.coordination.isBroadcastGap($0, of: name) && !state.hasMessage(at: $0, in: name)
        }.max()
        let count: Int = state.coordination.removeMessages(at: offsets, in: name, wasTaken: true, by: channel)
        if let gap, state.memberList.member(named: name) != nil {
            state.coordination.keepBroadcastGap(at: gap, in: name, passedBy: channel, time: state.lastTime)
        }
        return .consumed(count)
    }
}

/// Returns a participant's state at a hybrid time. It advances the clock of messages beyond that time, so no
/// later state gets an earlier one, and the reads of all participants at one time are consistent.
package struct ReadPastState: AuthorizedAction {
    package static let code: ActionCode = ActionCode(18, 5)
    package var participant: MessageRecipient = MessageRecipient()
    /// An encoded stamp with the time.
    package var time: [UInt8] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&participant)
        try f.hidden(&time)
    }

    package var permission: RequiredPermission {
        RequiredPermission(.read, .participants, participant.inbox)
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> PastState {
        let name: String = participant.inbox
        guard state.exists(participant) else { throw .coordination(.inbox(InboxRejection(.notFound, name))) }
        let registered: Participant? = state.participant(name)
        let wanted: HybridTime = Stamp(leading: time).hybrid ?? HybridTime(WallTime(milliseconds: 0))
        var result: PastState = PastState { $0.home = registered?.home ?? name }
        var since: HybridTime = registered.map { HybridTime($0.registeredAt) } ?? wanted
        if let states = state.inbox(name)?.states {
            state.coordination.forEach(in: states) { message in
                let published: HybridTime = Stamp(leading: message.envelope?.stamp ?? []).hybrid ?? wanted
                if published <= wanted { result.state = message }
                if states.dropped > 0 { since = published }
                return published <= wanted
            }
        }
        guard result.state != nil || since <= wanted else {
            throw .coordination(.inbox(InboxRejection(.stateForgotten, name, detail: since.text)))
        }
        _ = state.nextStamp(after: time)
        result.state?.offset = 0
        return result
    }
}

package struct PastState: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(18, 5)
    package var home: String = ""
    package var state: SequenceMessage?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&home)
        try f.hidden(&state)
    }
}

/// Records whether a participant's home has messages from links in its memory, so that other nodes send the
/// reader there, and so that a restart of the home leaves a gap.
package struct ReportLinkMessages: AuthorizedAction {
    package static let code: ActionCode = ActionCode(18, 6)
    package var inbox: String = ""
    package var home: String = ""
    package var process: UInt64 = 0
    package var isHolding: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("inbox", &inbox, .name.required)
        try f.hidden(&home)
        try f.hidden(&process)
        try f.hidden(&isHolding)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .participants, inbox) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TakenMessages {
        guard state.participant(inbox)?.home == home else { return TakenMessages() }
        if state.inbox(inbox)?.linkProcess != process {
            state.coordination.abandonLinkMessages(of: inbox, at: state.lastTime)
        }
        var stored: Inbox = state.coordination.existingOrNewInbox(inbox)
        stored.linkProcess = isHolding ? process : 0
        state.coordination.store(stored)
        state.coordination.notifications.append(.changed(.inbox(inbox)))
        return TakenMessages()
    }
}

/// Leaves a gap for messages from links that a node has given up, or has lost with its process.
package struct ReportLostMessages: AuthorizedAction {
    package static let code: ActionCode = ActionCode(18, 7)
    package var inbox: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("inbox", &inbox, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .participants, inbox) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TakenMessages {
        let exists: Bool = state.participant(inbox) != nil || state.memberList.member(named: inbox) != nil
        let isKept: Bool = exists || state.inbox(inbox) != nil
        guard isKept || !state.memberList.all.contains(where: { $0.name == inbox }) else {
            return TakenMessages()
        }
        state.coordination.addGap(.undelivered, to: inbox, at: state.lastTime)
        // A participant whose lease has ended may register again.
        if !isKept { state.coordination.setRetention(ofInbox: inbox, isRunning: true) }
        return TakenMessages()
    }
}
