package import Consensus
package import Primitives
package import Store

/// The nodes on which a Raft group's quorum depends.
package struct GroupLayout: Sendable, Equatable {
    package let name: String
    package let group: GroupID
    package let voters: [NodeID]
    /// The voters once a change in progress has finished.
    package let desired: [NodeID]

    package var nodes: [NodeID] { voters + desired.filter { !voters.contains($0) } }

    /// Whether enough voters are running with their data to elect a leader. A node that may be running and
    /// has not reported counts as having its data.
    func mayHaveQuorum(_ nodes: [NodeID: NodeObservation]) -> Bool {
        let available: Int = voters.count { node in
            let observation: NodeObservation = nodes[node] ?? .down
            return observation.report?[group].state.hasData ?? (observation != .down)
        }
        return available * 2 > voters.count
    }
}

extension GroupLayout {
    package init(_ namespace: Namespace) {
        self.init(
            name: namespace.groupLabel, group: namespace.group, voters: namespace.voters.map(\.node),
            desired: namespace.desiredReplicas.map(\.node))
    }

    /// Describes the root group.
    package init(_ configuration: Configuration, members: ClusterMembers) {
        let desired: [NodeID] = members.active.filter { $0.role == .voter }.map(\.id)
        self.init(
            name: Namespace.defaultName, group: .first,
            voters: configuration.isJoint ? configuration.outgoing : configuration.voters,
            desired: desired.isEmpty ? configuration.voters : desired)
    }
}

extension Namespace {
    /// Names the entry's group for an operator, who knows no carrier by its name.
    package var groupLabel: String { isCarrier ? "\(baseName) (group \(group))" : name }
}
