import Consensus
import Primitives

/// Thesis 9.6: a pre-vote request must not disturb the node that receives it.
final class PreVotesChangeNothing: Invariant {
    static let name = "I6"
    static let promise = "A pre-vote request does not change the receiver's term, vote, leader or log."
    let facts: FactKinds = [.received, .told, .event, .turned]
    private var isAsked = false
    private var isBusy = false

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .received(_, let message):
            if case .voteRequest(let request) = message.body, request.isPreVote {
                isAsked = true
            } else {
                isBusy = true
            }
        case .turned(let place):
            defer { (isAsked, isBusy) = (false, false) }
            guard isAsked && !isBusy else { return }
            let (old, new) = (chronicle.nodes[place].before, chronicle.nodes[place].now)
            try demand(
                old.term == new.term && old.vote == new.vote && old.leader == new.leader
                    && old.last == new.last && (new.role == old.role || new.role == .follower),
                "a pre-vote request changed \(chronicle.nodes[place].name) from \(old) to \(new)")
        default: isBusy = true
        }
    }
}
