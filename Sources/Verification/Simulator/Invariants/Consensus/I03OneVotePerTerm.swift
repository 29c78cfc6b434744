import Consensus
import Primitives

/// Thesis 3.4: "each server will vote for at most one candidate in a given term"; figure 3.1: votedFor is
/// "updated on stable storage before responding to RPCs". A candidate's request counts as its vote for
/// itself.
final class OneVotePerTerm: Invariant {
    static let name = "I3"
    static let summary =
        "A node votes at most once per term, even across restarts, and the vote is durable before it "
        + "is sent."
    let eventKinds: SimulationEventKinds = [.sentVote, .turnEnded]
    private var votes: [Int: [Term: NodeID]] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .sent(let index, let message):
            switch message.body {
            case .voteRequest(let request) where !request.isPreVote:
                try vote(of: observations.nodes[index], message.term, for: message.from, observations)
            case .voteResponse(let response) where response.granted && !response.isPreVote:
                try vote(of: observations.nodes[index], message.term, for: message.to, observations)
            default: break
            }
        case .turnEnded(let index):
            let node = observations.nodes[index]
            guard let old = node.before.vote, node.before.term == node.now.term else { return }
            try require(
                node.now.vote == old,
                "\(node.name) withdrew its vote for \(old) in term \(node.now.term)")
        default: break
        }
    }

    private func vote(
        of node: NodeGhost, _ term: Term, for candidate: NodeID, _ observations: ClusterObservations
    ) throws(Violation) {
        var first = votes[node.index]?[term] ?? candidate
        // A node that lost its disk may grant its vote again to the term's elected leader.
        if node.hasLostState, observations.leaders[term] == Int(candidate.rawValue) - 1 { first = candidate }
        votes[node.index, default: [:]][term] = first
        try require(
            first == candidate,
            "\(node.name) voted for both node \(first) and node \(candidate) in term \(term)")
        let durable = node.disk.votes[term]
        try require(
            durable == candidate,
            "\(node.name) sent a vote for \(candidate) in term \(term), but its durable vote is "
                + "\(durable?.description ?? "none")")
    }
}
