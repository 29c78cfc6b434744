import Consensus
import Primitives

/// A leader has voted for itself, so it cannot vote again in its term (thesis 3.4).
final class LeadersDontVote: Invariant {
    static let name = "I5"
    static let summary = "A leader never votes for another node in a term that it leads or has led."
    let eventKinds: SimulationEventKinds = [.sentVote]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .sent(let index, let message) = event,
            case .voteResponse(let response) = message.body, response.granted, !response.isPreVote
        else { return }
        try require(
            observations.leaders[message.term] != index,
            """
            \(observations.nodes[index].name) was elected leader of term \(message.term) but voted for node \
            \(message.to) in that term
            """
        )
    }
}
