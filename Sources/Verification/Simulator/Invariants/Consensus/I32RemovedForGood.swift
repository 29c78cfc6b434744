import Consensus
import Primitives

/// Thesis 4.2.3: a removed server "will not receive heartbeats, so it will time out and start new elections".
/// So it is notified of its removal and stays silent. Its id is never reused, so that its votes and
/// acknowledgements cannot count for another node.
final class RemovedForGood: Invariant {
    static let name = "I32"
    static let promise =
        "A removed node never rejoins under its old id, receives nothing from a leader, and does not "
        + "campaign once notified."
    let facts: FactKinds = [.grown, .sentLog, .sentHeartbeat, .turned]
    private var members: Set<NodeID> = []
    private var gone: Set<NodeID> = []

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .grown(_, let from, let upTo):
            if members.isEmpty, let first = chronicle.configurations.first { try follow(first) }
            for change in chronicle.configurations where change.index >= from && change.index <= upTo {
                try follow(change)
            }
        case .sent(let place, let message): try check(message, of: chronicle.nodes[place], chronicle)
        case .turned(let place):
            let node = chronicle.nodes[place]
            try demand(
                !node.isRemoved || node.now.role == .follower,
                "\(node.name) was notified of its removal but is a \(node.now.role)")
        default: break
        }
    }

    private func follow(_ change: PlacedConfiguration) throws(Violation) {
        let next = Set(change.configuration.members)
        let back = next.intersection(gone)
        try demand(back.isEmpty, "\(back.sorted()) were removed, and are members again at \(change.index)")
        gone.formUnion(members.subtracting(next))
        members = next
    }

    private func check(
        _ message: Message, of node: NodeGhost, _ chronicle: Chronicle
    ) throws(Violation) {
        switch message.body {
        case .append, .heartbeat, .installSnapshot: break
        default: return
        }
        // Messages queued before the removal was applied may still be sent.
        guard node.now.role == .leader, message.term == node.now.term,
            let agreed = chronicle.members(at: node.now.applied), !agreed.contains(message.to),
            let members = chronicle.source?.configuration(of: node.index)
        else { return }
        try demand(
            members.contains(message.to),
            "\(node.name) still replicates to \(message.to), which is not in \(members)")
    }
}
