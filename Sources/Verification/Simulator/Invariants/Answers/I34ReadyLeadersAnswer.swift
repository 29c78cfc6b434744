import Consensus
import Primitives

/// Thesis 6.4: "If the leader has not yet marked an entry from its current term committed, it waits until it
/// has done so" before it returns a read index. So the entry at the read index is from the leader's term.
final class ReadyLeadersAnswer: Invariant {
    static let name = "I34"
    static let promise =
        "A leader returns a read index only after it has committed an entry of its own term."
    let facts: FactKinds = [.sentRead]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .sent(let place, let message) = fact,
            case .readIndexResponse(_, let index?) = message.body
        else { return }
        let term = chronicle.ledger.term(at: index)
        try demand(
            term == message.term,
            "\(chronicle.nodes[place].name) sent read index \(index) to \(message.to) in term "
                + "\(message.term), but the committed entry there has term \(term?.description ?? "none")")
    }
}
