// Writes that send messages through the log: their commands, their delivery records and their responses.

package import Clocks
package import HTTP
import JSON
package import Primitives
package import Store

extension WritePlan {
    /// A write that needs the logical clocks of the node that accepts it.
    package indirect enum Sending: Sendable {
        case message(MessagePlan)
        case list([MessagePlan])
        case step([MessagePlan])
        case state
        case broadcast
        /// A read of a state at this time, which must not be far ahead.
        case pastState(HybridTime)

        package var messages: [MessagePlan] {
            switch self {
            case .message(let message): [message]
            case .list(let messages), .step(let messages): messages
            case .state, .broadcast, .pastState: []
            }
        }
    }

    /// Nodes of level 5 read a stamp only if the marker of their snapshots follows it.
    private static let emptyMarker: [UInt8] = [0, 0, 0]

    /// Adds what the accepting node knows to the command.
    package mutating func attach(_ stamp: Stamp, id: RequestID, trace: TraceContext?, hasInboxes: Bool) {
        guard case .operation(let operation) = change else { return }
        let bytes: [UInt8] = stamp.encoded(within: Store.Limits.messageContextBytes - Self.emptyMarker.count)
        let context: SendContext = SendContext {
            ($0.id, $0.stamp, $0.traceparent, $0.traceState) = (
                id, bytes, trace?.traceparent, trace?.state ?? ""
            )
        }
        if case .coordinate(.announce(var announcement)) = operation {
            announcement.context = bytes + Self.emptyMarker
            change = .operation(.coordinate(.announce(announcement)))
        } else if case .transaction(var transaction) = operation {
            transaction.participantStep?.context = context
            change = .operation(.transaction(transaction))
        } else if var send = operation.action as? SendMessages {
            send.context = context
            guard hasInboxes || send.isList else {
                let older: SendLoggedMessage = .init(send.messages[0], context: bytes + Self.emptyMarker)
                return change = .operation(.act(older))
            }
            change = .operation(.act(send))
        }
    }

    /// The send as level 5 makes it by default; nil if it must be logged.
    package var overLinks: Plan? {
        switch sending {
        case .message(let message): return message.overLinks.map { .message($0) }
        case .list(let messages):
            let older: [MessagePlan] = messages.compactMap(\.overLinks)
            return older.count == messages.count ? .messages(older, traits) : nil
        default: return nil
        }
    }

    /// Returns the delivery record of each message that the write has sent.
    package func records(of sent: SentMessages, at time: WallTime) -> [MessageRecord] {
        var stamp: Stamp = Stamp(leading: sent.stamp)
        stamp.vector = nil
        return zip(sending?.messages ?? [], sent.messages).map { message, sent in
            var record: MessageRecord = MessageRecord(sent.id, of: message, stamp, at: time)
            record.recipients = zip(message.names, sent.deliveries).map { name, delivery in
                let state: MessageRecord.State =
                    switch delivery {
                    case .stored: .delivered
                    case .unknown: .unknown
                    case .inboxFull: .refused
                    }
                var recipient: MessageRecord.Recipient = .init(name: name, node: nil, state: state)
                recipient.step(to: state, at: time)
                return recipient
            }
            return record
        }
    }
}

extension HTTPAPI {
    /// The nodes that have an inbox here. A namespace has only participants.
    var nodeNames: [String] { settings.pathPrefix == nil ? settings.memberNames : [] }

    package func recipient(_ name: String) -> MessageRecipient {
        let inbox: String = Self.inbox(name)
        return MessageRecipient(inbox: inbox, isNode: nodeNames.contains(inbox))
    }

    func outgoing(_ message: MessagePlan) throws(Problem) -> OutgoingMessage {
        guard !message.names.isEmpty || message.mayUseLinks else {
            throw Problem(.badRequest, "there is no other node to send the message to")
        }
        var outgoing: OutgoingMessage = OutgoingMessage()
        outgoing.to = try message.names.map { name throws(Problem) in
            guard Store.Limits.isValidName(Self.inbox(name)) else { throw Self.participantNotFound(name) }
            return recipient(name)
        }
        (outgoing.sender, outgoing.channel, outgoing.body) = (message.from, message.channel, message.body)
        outgoing.timeToLive = message.ttl?.milliseconds
        return outgoing
    }

    func planLogged(_ message: MessagePlan, _ request: RequestContext) throws(Problem) -> Plan {
        var action: SendMessages = SendMessages()
        action.messages = [try outgoing(message)]
        var plan: WritePlan = try write(
            .operation(.act(action)), .participant, request, idempotencyKey: message.idempotencyKey)
        plan.sending = .message(message)
        return .write(plan)
    }

    func planLogged(_ messages: [MessagePlan], _ request: RequestContext) throws(Problem) -> Plan {
        var action: SendMessages = SendMessages { $0.isList = true }
        for (index, message) in messages.enumerated() {
            do { action.messages.append(try outgoing(message)) } catch {
                throw error.with("index", .number(UInt64(index)))
            }
            action.messages[index].key = message.idempotencyKey?.key
            action.messages[index].fingerprint = message.idempotencyKey?.fingerprint ?? 0
        }
        var plan: WritePlan = try write(.operation(.act(action)), .participant, request)
        plan.sending = .list(messages)
        return .write(plan)
    }

    /// Renders the response to a write that has sent messages or published a state; nil for any other.
    func render(sent outcome: Store.Outcome, plan: WritePlan, context: ResponseContext) -> HTTP.Response? {
        guard let sending = plan.sending, let sent = outcome.sentMessages(id: context.requestID ?? .none)
        else { return nil }
        switch sending {
        case .message(let message):
            guard let record = plan.records(of: sent, at: sent.time).first else { return nil }
            return render(message: message, record: record, context: context)
        case .list:
            return render(
                messages: plan.records(of: sent, at: sent.time), traits: plan.traits, context: context)
        case .step, .state: return renderStep(outcome, sent, plan: plan, context: context)
        case .broadcast, .pastState: return nil
        }
    }

    private func renderStep(
        _ outcome: Store.Outcome, _ sent: SentMessages, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response? {
        guard case .transaction(var transaction) = plan.responseKind, let step = transaction.participantStep,
            case .transaction(let result, let revision) = outcome
        else { return nil }
        transaction.then.removeLast()
        return writeResponse(plan, revision: revision, context: context) { json in
            guard case .step(let messages) = plan.sending else {
                var state: SequenceMessage = SequenceMessage {
                    ($0.body, $0.time) = (step.state ?? [], sent.time)
                }
                state.envelope = MessageEnvelope { $0.stamp = sent.stamp }
                return write(state: state, of: step.participant.inbox, home: sent.home, to: &json)
            }
            write(step, sent, to: messages.flatMap(\.names), to: &json)
            if transaction.then.isEmpty { return json.field("revision", revision.rawValue) }
            write(result, of: transaction, revision: revision, to: &json)
        }
    }

    static func problem(_ rejection: InboxRejection) -> Problem {
        let name: String = readable(rejection.name.utf8)
        let problem: Problem =
            switch rejection.reason {
            case .notFound: participantNotFound(rejection.name)
            case .full: inboxFull(rejection.name)
            case .keyReused: keyReused
            case .noMessage:
                Problem(
                    .messageNotFound,
                    "the inbox of '\(name)' has no logged message \(rejection.detail); nothing was changed"
                ).with("id", .text(rejection.detail))
            case .stateForgotten:
                Problem(.stateForgotten, "'\(name)' has no states from before \(rejection.detail)")
                    .with("since", .text(rejection.detail))
            }
        return rejection.index.map { problem.with("index", .number(UInt64($0))) } ?? problem
    }

    /// Renders the error for a read of a state at a time that is too far ahead.
    package func render(pastState error: ClockError, traits: RequestTraits, context: ResponseContext)
        -> HTTP.Response
    {
        problem(
            Self.problem(error).with("parameter", .text(Parameter.at.rawValue)), traits: traits,
            context: context)
    }
}
