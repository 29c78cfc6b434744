import API
import Consensus
import Primitives
import Store

/// One node's view of the membership, used to decide whether a requested change is complete.
///
/// A change is complete once a non-joint configuration with the requested roles is committed. Only a node
/// that stores that configuration can then win an election, so the old voters are never needed again.
struct MembershipProgress {
    /// The applied member list.
    var list: ClusterMembers
    /// The last applied configuration.
    var committed: Configuration
    /// The last configuration in the log.
    var latest: Configuration
    /// This node's ID, if a peer has reported that this node was removed. A removed node receives no more log
    /// entries.
    var removedSelf: NodeID?
    /// The members that do not respond to this node.
    var unreachable: Set<NodeID> = []

    /// Returns the status of a change that set the roles of `targets` in version `version` of the list.
    func status(of targets: [ClusterMember], version: UInt64) -> MembershipStatus {
        if let removedSelf { return status(of: targets, afterRemovalOf: removedSelf) }
        guard list.version >= version else {
            return .pending(waitingFor: [], reason: "this node has not applied the change yet")
        }
        if let changed = targets.first(where: { wantedRole(of: $0.id) != $0.role }) {
            return .superseded(member: changed.name)
        }
        if targets.isEmpty || Self.satisfies(committed, targets) && Self.satisfies(latest, targets) {
            return .committed
        }
        return pending
    }

    /// Whether the change cannot advance until a new voter starts.
    var awaitsAbsentVoter: Bool { incomingVoters.contains { unreachable.contains($0.id) } }

    private func wantedRole(of id: NodeID) -> DesiredRole { list.all.first { $0.id == id }?.role ?? .leaver }

    private var incomingVoters: [ClusterMember] {
        list.all.filter { $0.role == .voter && !latest.isVoter($0.id) }
    }

    private static func satisfies(_ configuration: Configuration, _ targets: [ClusterMember]) -> Bool {
        !configuration.isJoint
            && targets.allSatisfy { member in
                switch member.role {
                case .voter: configuration.voters.contains(member.id)
                case .learner: configuration.learners.contains(member.id)
                case .leaver: !configuration.contains(member.id)
                }
            }
    }

    /// Returns the status of a change after a peer has reported that this node was removed. A peer reports
    /// that only after applying a configuration without this node.
    private func status(of targets: [ClusterMember], afterRemovalOf own: NodeID) -> MembershipStatus {
        let wasLeaving = latest.outgoing.contains(own) && !latest.voters.contains(own)
        let known = Configuration(
            voters: latest.voters.filter { $0 != own }, outgoing: wasLeaving ? [] : latest.outgoing,
            learners: latest.learners.filter { $0 != own })
        let stays = targets.contains { $0.id == own && $0.role != .leaver }
        let onlySelf = targets.allSatisfy { $0.id == own }
        if !stays, onlySelf || Self.satisfies(known, targets) { return .committed }
        return .pending(
            waitingFor: [], reason: "this node was removed and cannot follow the change; ask another member")
    }

    private var pending: MembershipStatus {
        // All voters change in one joint configuration, so one unreachable new voter blocks every pending
        // change of voters.
        let absent = incomingVoters.filter { unreachable.contains($0.id) }.map(\.name)
        if !absent.isEmpty {
            return .pending(
                waitingFor: absent, reason: "waiting for \(nameList(absent)) to start and catch up")
        }
        let behind = incomingVoters.map(\.name)
        if !behind.isEmpty {
            return .pending(waitingFor: behind, reason: "waiting for \(nameList(behind)) to catch up")
        }
        let silent = list.all.filter { $0.role == .voter && unreachable.contains($0.id) }.map(\.name)
        let reason = "waiting for the leader to commit the new configuration"
        return .pending(
            waitingFor: silent,
            reason: silent.isEmpty ? reason : "\(reason); \(nameList(silent)) cannot be reached")
    }
}
