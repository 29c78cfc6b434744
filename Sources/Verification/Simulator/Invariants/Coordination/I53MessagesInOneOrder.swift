import Consensus
import NodeCore
import Primitives
import Store

/// After every committed entry, each inbox holds the logged messages sent to it, in log order, except those
/// that were taken or have expired. So no message is lost or duplicated, and all inboxes agree on the order.
/// I52 checks that messages do not expire early.
final class MessagesInOneOrder: CoordinationInvariant {
    static let name = "I53"
    static let promise =
        "Every inbox holds each logged message once, in log order, until it is taken or expires."

    private struct Kept: Equatable {
        var number: UInt64
        var id: RequestID
        var sender: String
        var channel: String
        var body: [UInt8]
        /// The expiry timer, or zero until the store reports its number.
        var timer: UInt64 = 0
    }

    private var inboxes: [String: [Kept]] = [:]
    /// The lease of each participant, by name.
    private var participants: [String: String] = [:]
    private var leases: Set<String> = []
    private var lastNumber: UInt64 = 0

    func judge(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        if let outcome = applied.ownOutcome {
            switch ghost.command.operation {
            case .coordinate(.act(let action)): try follow(action.value, outcome, applied.request, index)
            case .coordinate(.timers(.fire(let leader, let numbers))) where leader == term:
                for name in inboxes.keys { inboxes[name]?.removeAll { numbers.contains($0.timer) } }
            default: break
            }
        }
        let living = Set(ghost.leases.map(\.id))
        let ended = leases.subtracting(living)
        participants = participants.filter { !ended.contains($0.value) }
        leases = living
        if let found = ghost.inboxes { try compare(found, index) }
    }

    private func follow(
        _ action: any Action, _ outcome: Outcome, _ request: RequestID, _ index: LogIndex
    ) throws(Violation) {
        switch action {
        case let register as RegisterParticipant:
            let name = register.name
            guard case .coordinated(.participant(.registered(let participant, _, let isNew))) = outcome else {
                throw violation("entry \(index) does not register \(name): \(outcome)")
            }
            try demand(
                isNew == (participants[name] == nil),
                "entry \(index) registers \(name) as \(isNew ? "new" : "known")")
            participants[name] = participant.lease
        case let remove as RemoveParticipant:
            let name = remove.name
            let isKnown = participants.removeValue(forKey: name) != nil
            try demand(
                outcome
                    == (isKnown
                        ? .coordinated(.participant(.removed(name)))
                        : .refused(.coordination(.participant(.notFound(name))))),
                "entry \(index) removes \(name), \(isKnown ? "known" : "not known"): \(outcome)")
        case let action as SendLoggedMessage: try send(action.letter, outcome, request, index)
        case let acknowledge as AcknowledgeInbox:
            let (name, numbers) = (acknowledge.inbox, acknowledge.numbers)
            let before = inboxes[name]?.count ?? 0
            inboxes[name]?.removeAll { numbers.contains($0.number) }
            let count = before - (inboxes[name]?.count ?? 0)
            try demand(
                outcome == .coordinated(.participant(.taken(count))),
                "entry \(index) takes \(numbers) from \(name): \(outcome); expected \(count)")
        default: break
        }
    }

    private func send(
        _ letter: LoggedLetter, _ outcome: Outcome, _ request: RequestID, _ index: LogIndex
    ) throws(Violation) {
        let isKnown = letter.to.map { $0.isNode || participants[$0.inbox] != nil }
        guard isKnown.contains(true) else {
            let refusal = ParticipantRefusal.notFound(letter.to[0].inbox)
            return try demand(
                outcome == .refused(.coordination(.participant(refusal))),
                "entry \(index) has no known recipient but resulted in \(outcome)")
        }
        guard case .coordinated(.participant(.sent(let deliveries))) = outcome,
            deliveries.count == letter.to.count
        else { throw violation("entry \(index) does not send \(letter): \(outcome)") }
        for (place, recipient) in letter.to.enumerated() {
            guard case .kept(let number) = deliveries[place] else {
                try demand(
                    !isKnown[place] && deliveries[place] == .unknown,
                    "entry \(index) reports the wrong delivery for \(recipient): \(deliveries[place])")
                continue
            }
            try demand(
                isKnown[place], "entry \(index) stores a message for the unknown recipient \(recipient)")
            try demand(
                number > lastNumber, "entry \(index) issues message number \(number) after \(lastNumber)")
            lastNumber = number
            inboxes[recipient.inbox, default: []].append(
                Kept(
                    number: number, id: request, sender: letter.sender, channel: letter.channel,
                    body: letter.body))
        }
    }

    private func compare(_ found: InboxGhost, _ index: LogIndex) throws(Violation) {
        for name in CoordinationClient.inboxes {
            let messages = (found.messages[name] ?? []).map {
                Kept(
                    number: $0.number, id: $0.id, sender: $0.sender, channel: $0.channel, body: $0.body,
                    timer: $0.timer)
            }
            let expected = inboxes[name] ?? []
            let isSame = messages.elementsEqual(expected) { message, expected in
                var expected = expected
                if expected.timer == 0 { expected.timer = message.timer }
                return message == expected
            }
            try demand(
                isSame,
                "after entry \(index) inbox \(name) holds \(messages.map(\.number)); expected "
                    + "\(expected.map(\.number))")
            inboxes[name] = messages
        }
        let names = found.participants.map(\.name)
        try demand(
            Set(names) == Set(participants.keys),
            "after entry \(index) participants are \(names); expected \(participants.keys.sorted())")
    }
}
