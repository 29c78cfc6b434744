import Consensus
import Primitives
import Store

/// A command's effect depends only on the command and the state. One entry in 64 is applied again to a copy
/// of the prior state. Both runs are in one process and share Swift's hash seed, so this check cannot detect
/// a dependence on that seed. Running a simulation in two processes tests for that.
final class ApplyingIsDeterministic: Invariant {
    static let name = "I24"
    static let summary = "Applying an entry to the same state twice gives the same result."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        let index = LogIndex(upTo.rawValue / 64 * 64)
        guard index >= from, index > .zero, var copy = observations.keyspace(at: index.previous),
            let entry = observations.committed(index), let first = observations.store.applied(at: index)
        else { return }
        let outcome = StoreGhost.apply(entry, at: index, to: &copy)
        try require(
            outcome == first.outcome && Fingerprint(copy) == first.state,
            "entry \(index) produced \(first.outcome.map { "\($0)" } ?? "nothing") first and "
                + "\(outcome.map { "\($0)" } ?? "nothing") when applied again")
        guard let digest = observations.digest(at: index) else { return }
        try require(copy.digest == digest, "entry \(index) produces different records when applied again")
    }
}
