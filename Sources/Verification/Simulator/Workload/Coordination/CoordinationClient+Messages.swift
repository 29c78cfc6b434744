// The workload for messages sent through the Raft log. Each client has an inbox, which other clients may also
// read.

import Primitives
import Store

extension CoordinationClient {
    /// All inboxes: those of the participants and that of one node.
    static let inboxes = participants + [node]
    static let participants = ["p0", "p1", "p2"]
    private static let node = "n1"

    /// Returns a random command for messaging participants (the named owners of inboxes) and their messages.
    mutating func participantCommand() -> any ParticipantAction {
        switch random.below(20) {
        case 0...5:
            return RegisterParticipant(
                name: inbox(), home: Self.node, moves: random.coinFlip(), timeToLive: longSpan())
        case 6: return RemoveParticipant(name: inbox())
        case 7...14: return send()
        default: return take() ?? send()
        }
    }

    private mutating func inbox() -> String {
        random.happens(800_000) ? Self.participants[client % 3] : random.pick(Self.participants)
    }

    /// Returns a message for one or two inboxes.
    private mutating func send() -> any ParticipantAction {
        let names = Set([random.pick(Self.inboxes), random.pick(Self.inboxes)]).sorted()
        var message = OutgoingMessage()
        message.to = names.map { MessageRecipient(inbox: $0, isNode: $0 == Self.node) }
        (message.sender, message.body) = ("c\(client)", Array(uniqueName().utf8))
        message.timeToLive = longSpan()
        return SendLoggedMessage(message)
    }

    /// Returns a command that removes one or all of the messages that the client has seen in an inbox.
    /// Sometimes the client repeats the removal.
    mutating func take() -> (any ParticipantAction)? {
        guard let seen = work.seen else { return nil }
        if !random.happens(250_000) { work.seen = nil }
        return AcknowledgeInbox(
            inbox: seen.inbox, random.coinFlip() ? seen.numbers : [random.pick(seen.numbers)])
    }

    /// Reads an inbox from a node's state, which may be stale.
    mutating func read(_ keyspace: Keyspace) {
        let name = random.happens(200_000) ? Self.node : inbox()
        let numbers = keyspace.messages(to: .init(inbox: name, isNode: false), on: nil, limit: 4).map(
            \.offset)
        guard !numbers.isEmpty else { return }
        work.seen = (name, numbers)
        if random.happens(600_000) { followUp = .take }
    }
}
