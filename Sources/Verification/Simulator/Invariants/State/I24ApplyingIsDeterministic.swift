import Consensus
import Primitives
import Store

/// A command's effect depends only on the command and the state. To check this, one entry in 64 is applied
/// again to a copy of the prior state. A dependence on Swift's per-process hash seed is not detected here,
/// but by running a simulation in two processes.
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
