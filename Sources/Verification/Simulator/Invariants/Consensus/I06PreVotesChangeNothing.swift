import Consensus
import Primitives

/// Thesis 9.6: a pre-vote request must not disturb the node that receives it.
final class PreVotesChangeNothing: Invariant {
    static let name = "I6"
    static let summary = "A pre-vote request does not change the receiver's term, vote, leader or log."
    let eventKinds: SimulationEventKinds = [.received, .receivedPeerMessage, .event, .turnEnded]
    private var receivedPreVote = false
    private var receivedOtherEvent = false

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .received(_, let message):
            if case .voteRequest(let request) = message.body, request.isPreVote {
                receivedPreVote = true
            } else {
                receivedOtherEvent = true
            }
        case .turnEnded(let index):
            defer { (receivedPreVote, receivedOtherEvent) = (false, false) }
            guard receivedPreVote && !receivedOtherEvent else { return }
            let (old, new) = (observations.nodes[index].before, observations.nodes[index].now)
            try require(
                old.term == new.term && old.vote == new.vote && old.leader == new.leader
                    && old.last == new.last && (new.role == old.role || new.role == .follower),
                "a pre-vote request changed \(observations.nodes[index].name) from \(old) to \(new)")
        default: receivedOtherEvent = true
        }
    }
}
