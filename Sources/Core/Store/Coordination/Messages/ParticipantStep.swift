package import Primitives

/// The part of a transaction in which a participant consumes messages, updates its state and sends messages.
public struct ParticipantStep: Sendable, Equatable {
    /// The maximum number of retained states, and their size besides the current one.
    private static let maxStates: Int = 100
    private static let maxHistoryBytes: Int = 64 << 10

    package var participant: MessageRecipient = MessageRecipient()
    package var consumed: [RequestID] = []
    /// JSON; nil keeps the current state.
    package var state: [UInt8]?
    package var messages: [OutgoingMessage] = []
    package var context: SendContext = SendContext()

    package init() {}

    var permissions: [RequiredPermission] {
        [RequiredPermission(.acquire, .participants, participant.inbox)] + messages.flatMap(\.permissions)
    }

    var storedBytes: Int {
        messages.reduce(state.map { $0.count + 2 * RowFootprint.rowOverhead } ?? 0) { $0 + $1.storedBytes }
    }

    /// The growth of the state, after the consumed messages are gone.
    func growth(in keyspace: Keyspace) -> Int {
        guard storedBytes > 0, let messages = keyspace.inbox(participant.inbox)?.messages else {
            return storedBytes
        }
        return keyspace.offsets(of: Set(consumed), to: participant).values.reduce(storedBytes) {
            $0 - (keyspace.message(at: $1, in: messages)?.size ?? 0)
        }
    }

    var payloadSize: Int { storedBytes + 16 * consumed.count + 128 }

    fileprivate func rejection(in keyspace: Keyspace) -> StepRejection? {
        let name: String = participant.inbox
        guard keyspace.exists(participant) else { return .inbox(InboxRejection(.notFound, name)) }
        guard keyspace.hasCapacityForMessages || growth(in: keyspace) <= 0 else { return .full }
        let offsets: [RequestID: UInt64] = keyspace.offsets(of: Set(consumed), to: participant)
        if let missing = consumed.first(where: { offsets[$0] == nil }) {
            return .inbox(InboxRejection(.noMessage, name, detail: missing.description))
        }
        var space: InboxSpace = InboxSpace(context)
        if messages.contains(where: { $0.to.contains(participant) }), let inbox = keyspace.inbox(name) {
            space.release(
                offsets.values.compactMap { keyspace.message(at: $0, in: inbox.messages) }, in: inbox)
        }
        for message in messages {
            for recipient in message.to {
                if let refusal = space.reserve(for: message, to: recipient, in: keyspace) {
                    return .inbox(refusal)
                }
            }
        }
        return nil
    }

    /// Applies the step, which the caller has validated.
    fileprivate func apply(in keyspace: inout Keyspace) -> SentMessages {
        let name: String = participant.inbox
        let offsets: [UInt64] = keyspace.offsets(of: Set(consumed), to: participant).values.sorted()
        let causes: [SequenceMessage?] =
            offsets.map { keyspace.messages(to: participant, on: nil, after: $0 - 1, limit: 1).first }
            + [keyspace.publishedState(of: name)]
        var context: SendContext = context
        context.stamp = keyspace.nextStamp(
            after: context.stamp, causes: causes.compactMap { $0?.envelope?.stamp })
        keyspace.coordination.removeMessages(at: offsets, in: name, wasTaken: true)
        if let state { publish(state, context.stamp, in: &keyspace) }
        var result: SentMessages = SentMessages { ($0.stamp, $0.time) = (context.stamp, keyspace.lastTime) }
        result.messages = messages.enumerated().map { keyspace.send($1, number: $0, context) }
        let registered: Participant? = keyspace.participant(name)
        if let lease = registered?.lease { _ = keyspace.renewLease(lease) }
        (result.home, result.depth) = (registered?.home ?? name, keyspace.depth(of: participant))
        return result
    }

    private func publish(_ json: [UInt8], _ stamp: [UInt8], in keyspace: inout Keyspace) {
        var inbox: Inbox = keyspace.coordination.existingOrNewInbox(participant.inbox)
        var message: SequenceMessage = SequenceMessage { ($0.time, $0.body) = (keyspace.lastTime, json) }
        message.envelope = MessageEnvelope { $0.stamp = stamp }
        keyspace.coordination.append(message, to: &inbox.states)
        let retention: Retention = Retention {
            ($0.maxCount, $0.maxBytes) = (Self.maxStates, Self.maxHistoryBytes + message.size)
        }
        // There are too few states for the removal to need a timer.
        keyspace.coordination.dropOldest(of: &inbox.states, beyond: retention, owner: .inbox(inbox.name))
        keyspace.coordination.store(inbox)
    }
}

extension ParticipantStep: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&participant)
        try f.hidden(&consumed)
        try f.hidden(&state)
        try f.hidden(&messages)
        try f.hidden(&context)
    }
}

extension Transaction {
    /// A participant's step is the last operation of its transaction.
    package var participantStep: ParticipantStep? {
        get { if case .participant(let step)? = then.last { step } else { nil } }
        set { if let newValue { then[then.count - 1] = .participant(newValue) } }
    }
}

extension Keyspace {
    /// Returns the index and rejection of a participant's step if it would fail.
    func participantRejection(of steps: [Transaction.Step]) -> (place: Int, StepRejection)? {
        guard case .participant(let step)? = steps.last else { return nil }
        return step.rejection(in: self).map { (steps.count - 1, $0) }
    }

    mutating func applyParticipantStep(
        _ steps: [Transaction.Step], into results: inout [TransactionOutcome.Result?]
    ) {
        guard case .participant(let step)? = steps.last else { return }
        results[steps.count - 1] = .wrote(.done(step.apply(in: &self)))
    }
}
