import Consensus
import Primitives

/// Thesis 4.2.3: a server that was removed "will not receive heartbeats, so it will time out and start new
/// elections"; so it is told, and keeps silent. Its number is given to nobody, lest what it promised counts
/// for somebody else. Bugs M7, M10.
final class RemovedForGood: Invariant {
    static let name = "I32"
    static let promise =
        "Who was removed comes back under no old number, is sent nothing by a leader, and asks for no votes "
        + "once it was told."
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
                "\(node.name) was told that it was removed, and is a \(node.now.role)")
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
        // What was in line before all agreed may still leave.
        guard node.now.role == .leader, message.term == node.now.term,
            let agreed = chronicle.members(at: node.now.applied), !agreed.contains(message.to),
            let members = chronicle.source?.configuration(of: node.index)
        else { return }
        try demand(
            members.contains(message.to), "\(node.name) goes on leading \(message.to), and has \(members)")
    }
}
