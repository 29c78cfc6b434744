import Consensus
import Primitives

/// Thesis, figure 3.1: term, vote and log are "updated on stable storage before responding to RPCs". State
/// counts as durable if the disk thread has reported it by the time that the message is sent.
final class DurableBeforeSent: Invariant {
    static let name = "I17m"
    static let summary =
        "A node sends a message only after its term and any entries that it acknowledges are durable."
    let eventKinds: SimulationEventKinds = [.sent]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .sent(let position, let message) = event else { return }
        let node = observations.nodes[position]
        var durable = node.disk.term
        switch message.body {
        case .voteRequest(let request) where request.isPreVote: durable = durable.next
        // A granted pre-vote carries the candidate's future term, which this node need not have persisted.
        case .voteResponse(let response) where response.isPreVote && response.granted: durable = message.term
        default: break
        }
        try require(
            message.term <= durable,
            """
            \(node.name) sent a message in term \(message.term), but its durable term is \(durable): \
            \(message)
            """
        )
        guard case .appendResponse(let response) = message.body,
            case .matched(let index) = response.outcome,
            // Skip a response that was queued in an earlier term.
            message.term == node.now.term
        else { return }
        try require(
            index <= max(node.disk.log.lastIndex, node.disk.checkpointed),
            """
            \(node.name) acknowledges entries up to index \(index), but its log is durable only up to \
            \(node.disk.log.last)
            """
        )
        guard let leader = observations.leaders[message.term].map({ observations.nodes[$0] }),
            // Compare with the leader's log only while it still leads that term. A restarted leader may have
            // a shorter log, and ignores the response anyway.
            leader.now.role == .leader, leader.now.term == message.term, leader.isAlive,
            leader.memory.base.index <= index
        else { return }
        try require(
            node.disk.holds(index, of: leader.memory),
            """
            \(node.name) acknowledges entries up to index \(index) to leader \(leader.name), but their logs \
            differ at or before that index
            """
        )
    }
}
