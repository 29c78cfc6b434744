import API
import Consensus
import Messaging
import NodeServices
import NodeSettings
import Primitives
import Replication
package import Store

/// Explains the errors that a missing quorum causes, and keeps changes of the members from causing one.
package final class QuorumMonitor: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    package let health: MemberHealth

    init(core: ReplicaCore, health: MemberHealth) {
        environment = core.environment
        self.core = core
        self.health = health
    }

    /// Returns an error detail that is more specific than the default text for `code`, or nil if this node
    /// has none.
    func detail(for code: ProblemCode) -> String? {
        switch code {
        case .noLeader, .noQuorum:
            if core.isRemoved { return policy.removalDetail }
            if core.raft.leader != nil, core.node.isLeftBehind(at: now) {
                return "the disk of \(configuration.name) is not responding: use another node"
            }
            let vote = (core.missingVote ?? core.lostTail).map {
                "\(configuration.name) has no vote yet: \($0)"
            }
            let causes = [failureReason, vote].compactMap(\.self)
            return causes.isEmpty ? nil : causes.joined(separator: "; ")
        case .outcomeUnknown: return failureReason.map { "the write may yet take effect; \($0)" }
        case .tooStale: return failureReason.map { "this node's copy is too old to serve the request; \($0)" }
        default: return nil
        }
    }

    /// Why this node has no quorum; nil if it reaches one, or is in contact with a leader.
    var failureReason: String? {
        let leader = core.raft.leader
        let contact = core.raft.lastLeaderContact
        if core.isRemoved || contact.map({ now - $0 <= configuration.electionTimeout * 2 }) == true {
            return nil
        }
        var check = QuorumCheck(
            configuration: core.raft.configuration, localID: memberList.localID,
            unreachable: health.unreachable)
        // While there is no leader, a peer reports itself as lagging only if it abstains from voting, so
        // count those peers as abstaining.
        if leader == nil { check.abstaining = health.reportedByPeers.subtracting([memberList.localID]) }
        if core.missingVote != nil { check.abstaining.insert(memberList.localID) }
        return check.failure { name(of: $0) }
    }

    /// If the operation may place replicas, adds the members that it should avoid. The state machine can't
    /// know which are reachable.
    package func addUnreachableMembers(to operation: inout Store.Operation) {
        // Comparing types is far cheaper than a cast that fails.
        guard let action = operation.action,
            type(of: action) == PutNamespace.self || type(of: action) == ChangeMembers.self
        else { return }
        switch action {
        case var action as PutNamespace:
            action.unreachable = health.slowNodes.degraded.union(health.doubtful).sorted()
            action.sharesGroups = core.keyspace.agreedLevel >= .sharedGroups
            operation = Store.Operation.act(action).requiring(operation.settingCondition)
        case var action as ChangeMembers where !core.keyspace.namespaces(limit: 1).isEmpty:
            action.unreachable = health.doubtful
            operation = .act(action)
        default: break
        }
    }

    /// Returns the members after a membership change. Nil for other operations, and for an invalid change,
    /// which will be rejected anyway when it is applied.
    private func members(after operation: Store.Operation) -> ClusterMembers? {
        guard case .coordinate(.act(let action)) = operation, let change = action.value as? ChangeMembers
        else { return nil }
        var list: ClusterMembers = core.keyspace.memberList
        return (try? change.change(&list)) == nil ? nil : list
    }

    /// Returns why a membership change would lose the quorum or risk a second cluster, as far as this node
    /// can tell; nil if it would not.
    package func quorumRisk(in operation: Store.Operation) -> String? {
        guard let list = members(after: operation) else { return nil }
        if let risk = secondClusterRisk(of: list) { return risk }
        let present = core.raft.configuration.voters
        let voters = list.active.filter { $0.role == .voter }
        // Count only current voters as missing. A new member becomes a voter only after it has caught up, so
        // it cannot cost the quorum.
        let living: Set<NodeID> = health.present
        let missing = voters.filter { present.contains($0.id) && !living.contains($0.id) }
        guard Set(voters.map(\.id)) != Set(present), missing.count > (voters.count - 1) / 2 else {
            return nil
        }
        let names = missing.map(\.name).joined(separator: ", ")
        return
            "\(names) can't be reached, and a quorum needs \(voters.count / 2 + 1) of the "
            + "\(voters.count) voters that the cluster would have after this change"
    }

    /// Only the first voter knows whether its own command would bootstrap again, so it alone may add others.
    private func secondClusterRisk(of list: ClusterMembers) -> String? {
        let present: [ClusterMember] = core.keyspace.memberList.active.filter { $0.role == .voter }
        guard present.count == 1, let first = present.first,
            list.active.contains(where: { $0.id == first.id }),
            let other = list.active.first(where: { $0.role == .voter && $0.id != first.id })
        else { return nil }
        guard first.id == memberList.localID else {
            return "only \(first.name) can add a second voter: send the request to \(first.url)"
        }
        return configuration.secondClusterRisk(beside: [other.url]).map {
            "\($0), and then add \(other.name)"
        }
    }
}
