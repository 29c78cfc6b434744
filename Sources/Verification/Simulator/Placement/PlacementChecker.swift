import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// The safety invariants of the `placement` profile, P1 to P3.
struct PlacementChecker {
    /// The newest configuration that any replica of each group has applied.
    private var committed: [GroupID: (index: LogIndex, configuration: Configuration)] = [:]
    /// The history ID of each group that the catalogue has called ready.
    private var histories: [GroupID: HistoryID] = [:]

    /// Checks a replica that has applied entries.
    mutating func check(_ process: NodeProcess, of group: GroupID, in catalogue: SimulatedCatalogue.Version)
        -> Violation?
    {
        guard let namespace = catalogue[group], let history = process.stamp.id else { return nil }
        if namespace.isReady, histories.updateValue(history, forKey: group) ?? history != history {
            return Violation(
                invariant: "P2", details: "\(namespace.name) was bootstrapped again by \(process.summary)")
        }
        let index = process.node.replica.keyspace.appliedIndex
        guard index > committed[group]?.index ?? .zero else { return nil }
        let configuration = process.node.replica.configuration
        committed[group] = (index, configuration)
        // All groups are created with three replicas or more.
        guard configuration.voters.count < 3 else { return nil }
        return Violation(
            invariant: "P3", details: "\(namespace.name) has fewer than three voters: \(process.summary)")
    }

    static func check(_ move: MoveReplica, in catalogue: SimulatedCatalogue.Version, zone: (NodeID) -> Int)
        -> Violation?
    {
        guard move.reason != .repair, move.reason != .drain,
            let before = catalogue[move.group]?.desiredReplicas.map(\.node)
        else { return nil }
        let after = before.map { $0 == move.source ? move.target : $0 }
        guard Set(after.map(zone)).count < Set(before.map(zone)).count else { return nil }
        return Violation(
            invariant: "P3", details: "a move for \(move.reason) leaves \(move.name) in fewer zones")
    }

    func checkDeletion(of slot: SimulatedHost.Slot, on host: String, in catalogue: SimulatedCatalogue.Version)
        -> Violation?
    {
        guard let namespace = catalogue[slot.group],
            namespace.replicas.contains(where: { $0.id == slot.replica })
                || committed[slot.group]?.configuration.isVoter(slot.replica) == true
        else { return nil }
        return Violation(
            invariant: "P1",
            details: "\(host) deletes replica \(slot.replica), which \(namespace.name) still needs")
    }
}
