import Consensus
import NodeCore
import Primitives
import Store

/// Thesis, chapter 5: a snapshot replaces the log up to its last included entry, so it must hold the state
/// and membership that those entries produce. Checked when a snapshot is written, when one is received from
/// the leader, and after a restart.
final class SnapshotsAreReplays: Invariant {
    static let name = "I26"
    static let promise =
        "Checkpoints, received snapshots and the state after a restart equal a replay of the committed "
        + "entries up to their index."
    let facts: FactKinds = [.asks, .checkpoints, .started]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .asks(let place, .checkpoint(.write(let keyspace, let reference))):
            guard !chronicle.nodes[place].hasDiverged else { return }
            try check(keyspace, reference, "the checkpoint of \(chronicle.nodes[place].name)", chronicle)
        case .checkpoints(let place, let turn):
            for case .snapshotLoaded(let keyspace, let reference) in turn.reports {
                try check(
                    keyspace, reference, "the snapshot that \(chronicle.nodes[place].name) received",
                    chronicle)
            }
        case .started(let place):
            let node = chronicle.nodes[place]
            guard let keyspace = chronicle.source?.keyspace(of: place) else { return }
            try check(keyspace, "the state that \(node.name) starts with", chronicle)
        default: break
        }
    }

    private func check(
        _ keyspace: Keyspace, _ reference: SnapshotReference, _ what: String, _ chronicle: Chronicle
    ) throws(Violation) {
        let position = reference.position
        try demand(
            position.index == keyspace.appliedIndex && position.term == keyspace.appliedTerm
                && chronicle.ledger.term(at: position.index) == position.term,
            "\(what) is labeled \(position) and holds "
                + "\(keyspace.appliedIndex)@\(keyspace.appliedTerm); the committed term there is "
                + "\(chronicle.ledger.term(at: position.index)?.description ?? "nothing")")
        if let members = chronicle.members(at: position.index) {
            try demand(
                members == reference.configuration,
                "\(what) at \(position) has \(reference.configuration), but the log has \(members)")
        }
        try check(keyspace, what, chronicle)
    }

    private func check(_ keyspace: Keyspace, _ what: String, _ chronicle: Chronicle) throws(Violation) {
        let index = keyspace.appliedIndex
        let (state, expected) = (Fingerprint(keyspace), chronicle.store.state(at: index))
        try demand(
            state == expected,
            "\(what) at \(index) holds \(state); expected \(expected.map { "\($0)" } ?? "nothing")")
        guard let digest = chronicle.digest(at: index) else { return }
        try demand(
            keyspace.digest == digest, "\(what) at \(index) has records that differ from the reference store")
    }
}
