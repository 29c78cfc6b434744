import Consensus
import Primitives
import Store

/// A store restored from a checkpoint applies later entries exactly like one that applied the whole log. So
/// the checkpoint contains all state that affects outcomes, and no unreplicated state affects them. Every 128
/// entries, the last 16 are checked.
final class LimitsAreReplicated: Invariant {
    static let name = "I25"
    static let promise =
        "A store restored from a checkpoint behaves exactly like one that applied every entry."
    let facts: FactKinds = [.grown]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .grown(_, let from, let upTo) = fact else { return }
        let end = LogIndex(upTo.rawValue / 128 * 128)
        guard end >= from, end > .zero, let start = chronicle.keyspace(at: end - 16) else { return }
        var writer = CheckpointWriter(start, cluster: ClusterID(1))
        var reader = CheckpointReader(limits: start.limits)
        var read: Keyspace?
        do {
            while let chunk = writer.next() { try reader.receive(chunk) }
            read = try reader.finish()
        } catch {
            throw violation("a checkpoint of \(end - 16) can't be read: \(error)")
        }
        guard var state = read else { return }
        while state.appliedIndex < end {
            let next = state.appliedIndex.next
            guard let entry = chronicle.committed(next) else { return }
            let outcome = StoreGhost.apply(entry, at: next, to: &state)
            try demand(
                outcome == chronicle.store.applied(at: next)?.outcome,
                "after a checkpoint at \(end - 16), entry \(next) has a different outcome: "
                    + "\(outcome.map { "\($0)" } ?? "nothing")")
        }
        try demand(
            state.digest == chronicle.digest(at: end),
            "after a checkpoint at \(end - 16), the state at \(end) differs")
    }
}
