import Consensus
import Primitives

/// Thesis 6.4: "If the leader has not yet marked an entry from its current term committed, it waits until it
/// has done so" before it returns a read index. So the entry at the read index is from the leader's term.
final class ReadIndexInOwnTerm: Invariant {
    static let name = "I34"
    static let summary =
        "A leader returns a read index only after it has committed an entry of its own term."
    let eventKinds: SimulationEventKinds = [.sentRead]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .sent(let position, let message) = event,
            case .readIndexResponse(_, let index?) = message.body
        else { return }
        let term = observations.committedLog.term(at: index)
        try require(
            term == message.term,
            "\(observations.nodes[position].name) sent read index \(index) to \(message.to) in term "
                + "\(message.term), but the committed entry there has term \(term?.description ?? "none")")
    }
}
