import Consensus
import Primitives

/// Thesis 3.6.1: "the voter denies its vote if its own log is more up-to-date than that of the candidate",
/// comparing the last entries by term and then by index. The check uses the voter's log from before the step
/// in which it voted. That is safe, because a log never becomes less up to date.
final class ElectionRestriction: Invariant {
    static let name = "I4"
    static let summary = "No node votes for a candidate whose log is less up to date than its own."
    let eventKinds: SimulationEventKinds = [.receivedVote, .turnEnded]
    private var requests: [(node: Int, from: NodeID, term: Term, last: LogPosition)] = []

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .received(let index, let message):
            guard case .voteRequest(let request) = message.body, !request.isPreVote else { return }
            requests.append((index, message.from, message.term, request.last))
        case .turnEnded(let index):
            let node = observations.nodes[index]
            let isNew = node.now.vote != node.before.vote || node.now.term != node.before.term
            // A node that abstains (because it may have lost state) records a vote for its current leader.
            // That vote affects no election, so it is not checked.
            let isIdle = node.before.abstains && node.now.vote == node.now.leader
            if isNew, !isIdle, let vote = node.now.vote, vote != node.id { try check(node, vote) }
            // Forget the node's vote requests once it has handled them. A node that abstains (because it may
            // have lost state) defers its replies, so its requests are kept.
            if !requests.isEmpty, !node.now.abstains { requests.removeAll { $0.node == index } }
        default: break
        }
    }

    private func check(_ node: NodeGhost, _ vote: NodeID) throws(Violation) {
        let request = requests.last {
            $0.node == node.index && $0.from == vote && $0.term == node.now.term
        }
        guard let request else {
            throw violation("\(node.name) voted for \(vote) in term \(node.now.term) without a vote request")
        }
        try require(
            request.last.isAtLeastAsUpToDate(as: node.before.last),
            "\(node.name), whose log ends at \(node.before.last), votes for \(vote), whose log ends at "
                + "\(request.last)")
    }
}
