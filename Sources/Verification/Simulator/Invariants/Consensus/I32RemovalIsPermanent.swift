import Consensus
import Primitives

/// Thesis 4.2.3: a removed server "will not receive heartbeats, so it will time out and start new elections".
/// Parley instead notifies a removed node, which must then stay silent. Its id is never reused, so its votes
/// and acknowledgements cannot count for another node.
final class RemovalIsPermanent: Invariant {
    static let name = "I32"
    static let summary =
        "A removed node never rejoins under its old id, receives nothing from a leader, and does not "
        + "campaign once notified."
    let eventKinds: SimulationEventKinds = [.firstCommitted, .sentLog, .sentHeartbeat, .turnEnded]
    private var members: Set<NodeID> = []
    private var removed: Set<NodeID> = []

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .firstCommitted(_, let from, let upTo):
            if members.isEmpty, let first = observations.configurations.first { try follow(first) }
            for change in observations.configurations where change.index >= from && change.index <= upTo {
                try follow(change)
            }
        case .sent(let index, let message): try check(message, of: observations.nodes[index], observations)
        case .turnEnded(let index):
            let node = observations.nodes[index]
            try require(
                !node.isRemoved || node.now.role == .follower,
                "\(node.name) was notified of its removal but is a \(node.now.role)")
        default: break
        }
    }

    private func follow(_ change: IndexedConfiguration) throws(Violation) {
        let next = Set(change.configuration.members)
        let back = next.intersection(removed)
        try require(
            back.isEmpty, "removed nodes \(back.sorted()) became members again at index \(change.index)")
        removed.formUnion(members.subtracting(next))
        members = next
    }

    private func check(
        _ message: Message, of node: NodeGhost, _ observations: ClusterObservations
    ) throws(Violation) {
        switch message.body {
        case .append, .heartbeat, .installSnapshot: break
        default: return
        }
        // The leader may still send a removed node messages that were queued before the removal was applied.
        guard node.now.role == .leader, message.term == node.now.term,
            let agreed = observations.members(at: node.now.applied), !agreed.contains(message.to),
            let members = observations.source?.configuration(of: node.index)
        else { return }
        try require(
            members.contains(message.to),
            "\(node.name) still replicates to \(message.to), which is not in \(members)")
    }
}
