import Consensus
import Primitives
import Replication
import Store

/// After every committed entry, each inbox holds the messages sent to it through the Raft log, in log order,
/// except those that were consumed, have expired or were for a removed node. So no message is lost or
/// duplicated, and all inboxes agree on the order. Invariant I52 checks that messages do not expire early.
final class MessagesInOneOrder: CoordinationInvariant {
    static let name = "I53"
    static let summary =
        """
        Every message sent through the Raft log stays in its inbox exactly once, in log order, until it is \
        consumed or expires.
        """

    private struct StoredMessage: Equatable {
        var number: UInt64
        var id: RequestID
        var sender: String
        var channel: String
        var body: [UInt8]
        /// The expiry timer, or zero until the store reports its number.
        var timer: UInt64 = 0
    }

    private var inboxes: [String: [StoredMessage]] = [:]
    /// The lease of each participant, by name.
    private var participants: [String: String] = [:]
    private var leases: Set<String> = []
    private var nodes: Set<String> = []
    private var lastNumber: UInt64 = 0
    /// Whether the entry that is being checked has met the rules of level 6.
    private var hasSequences = false

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        if ghost.inboxes?.hasSequences == true { hasSequences = true }
        if let outcome = applied.ownOutcome {
            switch ghost.command.operation {
            case .coordinate(.act(let action)): try apply(action.value, outcome, applied.request, index)
            case .coordinate(.timers(.fire(let leader, let numbers))) where leader == term:
                for name in inboxes.keys { inboxes[name]?.removeAll { numbers.contains($0.timer) } }
            default: break
            }
        }
        if ghost.level >= FormatLevel(6) {
            for name in nodes.subtracting(ghost.nodes) { inboxes[name] = nil }
        }
        nodes = ghost.nodes
        let liveLeases = Set(ghost.leases.map(\.id))
        let ended = leases.subtracting(liveLeases)
        participants = participants.filter { !ended.contains($0.value) }
        leases = liveLeases
        if let found = ghost.inboxes { try compare(found, index) }
    }

    private func apply(
        _ action: any Action, _ outcome: Outcome, _ request: RequestID, _ index: LogIndex
    ) throws(Violation) {
        switch action {
        case let register as RegisterParticipant:
            let name = register.name
            guard case .coordinated(.participant(.registered(let participant, _, let isNew))) = outcome else {
                throw violation(
                    "entry \(index) should have registered participant \(name) but resulted in \(outcome)")
            }
            try require(
                isNew == (participants[name] == nil),
                """
                entry \(index) wrongly reports participant \(name) as \(isNew ? "new" : "known") when \
                registering it
                """
            )
            participants[name] = participant.lease
        case let remove as RemoveParticipant:
            let name = remove.name
            let hadMessages = hasSequences && inboxes.removeValue(forKey: name)?.isEmpty == false
            let isKnown = participants.removeValue(forKey: name) != nil || hadMessages
            try require(
                outcome
                    == (isKnown
                        ? .coordinated(.participant(.removed(name)))
                        : .rejected(.coordination(.participant(.notFound(name))))),
                """
                entry \(index) removes participant \(name), which is \(isKnown ? "known" : "not known") to \
                the reference model, with the unexpected outcome \(outcome)
                """
            )
        case let action as SendLoggedMessage: try send(action.message, outcome, request, index)
        case let acknowledge as AcknowledgeInbox:
            let (name, numbers) = (acknowledge.inbox, acknowledge.offsets)
            let before = inboxes[name]?.count ?? 0
            inboxes[name]?.removeAll { numbers.contains($0.number) }
            let count = before - (inboxes[name]?.count ?? 0)
            try require(
                outcome == .coordinated(.participant(.consumed(count))),
                """
                entry \(index) acknowledges messages \(numbers) in inbox \(name) with outcome \(outcome); \
                expected \(count) messages to be consumed
                """
            )
        default: break
        }
    }

    private func send(
        _ outgoing: OutgoingMessage, _ outcome: Outcome, _ request: RequestID, _ index: LogIndex
    ) throws(Violation) {
        let isKnown = outgoing.to.map { $0.isNode || participants[$0.inbox] != nil }
        guard isKnown.contains(true) else {
            let name = outgoing.to[0].inbox
            let rejection: CoordinationRejection =
                hasSequences ? .inbox(InboxRejection(.notFound, name)) : .participant(.notFound(name))
            return try require(
                outcome == .rejected(.coordination(rejection)),
                """
                entry \(index) sends a message with no known recipient and should be rejected, but resulted \
                in \(outcome)
                """
            )
        }
        guard case .coordinated(.participant(.sent(let deliveries))) = outcome,
            deliveries.count == outgoing.to.count
        else {
            throw violation("entry \(index) should have sent message \(outgoing) but resulted in \(outcome)")
        }
        for (position, recipient) in outgoing.to.enumerated() {
            guard case .stored(let number) = deliveries[position] else {
                try require(
                    !isKnown[position] && deliveries[position] == .unknown,
                    "entry \(index) reports the wrong delivery for \(recipient): \(deliveries[position])")
                continue
            }
            try require(
                isKnown[position], "entry \(index) stores a message for the unknown recipient \(recipient)")
            try require(
                number > lastNumber,
                """
                entry \(index) issues message number \(number), which is not above the previous number \
                \(lastNumber)
                """
            )
            lastNumber = number
            inboxes[recipient.inbox, default: []].append(
                StoredMessage(
                    number: number, id: request, sender: outgoing.sender, channel: outgoing.channel,
                    body: outgoing.body))
        }
    }

    private func compare(_ found: InboxGhost, _ index: LogIndex) throws(Violation) {
        for name in CoordinationClient.inboxes {
            let messages = (found.messages[name] ?? []).map { message in
                let envelope = message.envelope ?? MessageEnvelope()
                return StoredMessage(
                    number: message.offset, id: envelope.id, sender: envelope.sender,
                    channel: envelope.channel, body: message.body, timer: envelope.timer)
            }
            let expected = inboxes[name] ?? []
            let isSame = messages.elementsEqual(expected) { message, expected in
                var expected = expected
                if expected.timer == 0 { expected.timer = message.timer }
                return message == expected
            }
            try require(
                isSame,
                "after entry \(index) inbox \(name) holds \(messages.map(\.number)); expected "
                    + "\(expected.map(\.number))")
            inboxes[name] = messages
        }
        let names = found.participants.map(\.name)
        try require(
            Set(names) == Set(participants.keys),
            "after entry \(index) participants are \(names); expected \(participants.keys.sorted())")
    }
}
