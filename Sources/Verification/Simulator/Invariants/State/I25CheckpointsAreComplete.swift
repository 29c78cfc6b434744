import Consensus
import Primitives
import Store

/// A checkpoint contains all state that affects outcomes: a store restored from one applies later entries
/// exactly like a store that applied the whole log. Every 128 entries, this is checked on the last 16.
final class CheckpointsAreComplete: Invariant {
    static let name = "I25"
    static let summary =
        "A store restored from a checkpoint behaves exactly like one that applied every entry."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        let end = LogIndex(upTo.rawValue / 128 * 128)
        guard end >= from, end > .zero, let start = observations.keyspace(at: end - 16) else { return }
        var writer = CheckpointWriter(start, cluster: ClusterID(1))
        var reader = CheckpointReader(limits: start.limits)
        var read: Keyspace?
        do {
            while let chunk = writer.next() { try reader.receive(chunk) }
            read = try reader.finish()
        } catch {
            throw violation("a checkpoint taken at index \(end - 16) can't be read: \(error)")
        }
        guard var state = read else { return }
        while state.appliedIndex < end {
            let next = state.appliedIndex.next
            guard let entry = observations.committed(next) else { return }
            let outcome = StoreGhost.apply(entry, at: next, to: &state)
            try require(
                outcome == observations.store.applied(at: next)?.outcome,
                "on a store restored from a checkpoint at index \(end - 16), entry \(next) has a "
                    + "different outcome than on the reference store: "
                    + "\(outcome.map { "\($0)" } ?? "nothing")")
        }
        try require(
            state.digest == observations.digest(at: end),
            """
            a store restored from a checkpoint at index \(end - 16) differs from the reference store at \
            index \(end)
            """
        )
    }
}
