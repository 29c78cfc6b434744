import Consensus
import Primitives
import Replication
import Store

/// Thesis, chapter 5: a snapshot replaces the log up to its last included entry, so it must hold the state
/// and membership that those entries produce. Checked when a snapshot is written, when one is received from
/// the leader, and after a restart.
final class SnapshotsAreReplays: Invariant {
    static let name = "I26"
    static let summary =
        "Checkpoints, received snapshots and the state after a restart equal a replay of the committed "
        + "entries up to their index."
    let eventKinds: SimulationEventKinds = [.effect, .checkpoints, .started]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .effect(let index, .checkpoint(.write(let keyspace, let reference))):
            guard !observations.nodes[index].hasDiverged else { return }
            try check(
                keyspace, reference, "the checkpoint of \(observations.nodes[index].name)", observations)
        case .checkpoints(let index, let turn):
            for case .snapshotLoaded(let keyspace, let reference) in turn.reports {
                try check(
                    keyspace, reference, "the snapshot that \(observations.nodes[index].name) received",
                    observations)
            }
        case .started(let index):
            let node = observations.nodes[index]
            guard let keyspace = observations.source?.keyspace(of: index) else { return }
            try check(keyspace, "the state that \(node.name) starts with", observations)
        default: break
        }
    }

    private func check(
        _ keyspace: Keyspace, _ reference: SnapshotReference, _ what: String,
        _ observations: ClusterObservations
    ) throws(Violation) {
        let position = reference.position
        try require(
            position.index == keyspace.appliedIndex && position.term == keyspace.appliedTerm
                && observations.committedLog.term(at: position.index) == position.term,
            "\(what) is labeled with position \(position) and contains the state at "
                + "\(keyspace.appliedIndex)@\(keyspace.appliedTerm); the committed entry at the labeled "
                + "index has term "
                + "\(observations.committedLog.term(at: position.index)?.description ?? "nothing")")
        if let members = observations.members(at: position.index) {
            try require(
                members == reference.configuration,
                """
                \(what) at \(position) has configuration \(reference.configuration), but the committed log \
                has configuration \(members)
                """
            )
        }
        try check(keyspace, what, observations)
    }

    private func check(_ keyspace: Keyspace, _ what: String, _ observations: ClusterObservations)
        throws(Violation)
    {
        let index = keyspace.appliedIndex
        let (state, expected) = (Fingerprint(keyspace), observations.store.state(at: index))
        try require(
            state == expected,
            """
            \(what) at index \(index) has store state \(state); expected \
            \(expected.map { "\($0)" } ?? "nothing")
            """
        )
        guard let digest = observations.digest(at: index) else { return }
        try require(
            keyspace.digest == digest, "\(what) at \(index) has records that differ from the reference store")
    }
}
