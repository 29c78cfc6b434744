import Consensus
import Primitives
import Store

/// A command's effect depends only on the command and the state. One entry in 64 is applied again to a copy
/// of the prior state. This happens in the same process, so hash seeds are equal; running a seed in two
/// processes tests independence from them.
final class ApplyingIsDeterministic: Invariant {
    static let name = "I24"
    static let promise = "Applying an entry to the same state twice gives the same result."
    let facts: FactKinds = [.grown]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .grown(_, let from, let upTo) = fact else { return }
        let index = LogIndex(upTo.rawValue / 64 * 64)
        guard index >= from, index > .zero, var copy = chronicle.keyspace(at: index.previous),
            let entry = chronicle.committed(index), let first = chronicle.store.applied(at: index)
        else { return }
        let outcome = StoreGhost.apply(entry, at: index, to: &copy)
        try demand(
            outcome == first.outcome && Fingerprint(copy) == first.state,
            "entry \(index) produced \(first.outcome.map { "\($0)" } ?? "nothing") first and "
                + "\(outcome.map { "\($0)" } ?? "nothing") when applied again")
        guard let digest = chronicle.digest(at: index) else { return }
        try demand(copy.digest == digest, "entry \(index) produces different records when applied again")
    }
}
