import API
import Consensus
import Messaging
import NodeServices
import NodeSettings
package import Primitives
import Replication
package import Store

/// Works out which members are unreachable, and explains the errors that a missing quorum causes.
package final class QuorumMonitor: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let node: any ProcessView
    private let lagTracker: ReplicaLagTracker

    init(
        environment: NodeEnvironment, core: ReplicaCore, node: any ProcessView,
        lagTracker: ReplicaLagTracker
    ) {
        self.environment = environment
        self.core = core
        self.node = node
        self.lagTracker = lagTracker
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
            unreachable: unreachableMembers)
        // While there is no leader, a peer reports itself as lagging only if it abstains from voting, so
        // count those peers as abstaining.
        if leader == nil { check.abstaining = lagTracker.reportedByPeers.subtracting([memberList.localID]) }
        if core.missingVote != nil { check.abstaining.insert(memberList.localID) }
        return check.failure { name(of: $0) }
    }

    /// The members that do not respond to this node, over TCP or by gossip.
    package var unreachableMembers: Set<NodeID> {
        let gossip = node.gossip.membership.view(at: now).members
        let alive = Set(gossip.filter { $0.state == .alive && $0.incarnation.process != 0 }.map(\.id))
        // A follower sends only to its leader, so the state of its other links is out of date.
        let contactsAll = core.raft.role != .follower
        let leader = core.raft.leader
        let lastCurrent = core.currentAsOf ?? environment.startedAt
        var unreachable: Set<NodeID> = []
        for link in core.node.links {
            let silence = now - max(link.lastContact ?? .zero, lastCurrent)
            let isSilent = link.isFailing || silence > configuration.electionTimeout * 3
            // A follower trusts only the state of its link to the leader. Without a leader it trusts all
            // links, because each election attempt tests them.
            let isDown = contactsAll ? isSilent : (leader == nil || link.id == leader) && link.isFailing
            let host = memberList.member(link.id)?.node ?? link.id
            if !wasHeardRecently(link.id), isDown || !alive.contains(host) { unreachable.insert(link.id) }
        }
        return unreachable
    }

    /// The members that make no progress: they are unreachable, or their disks hang.
    package var failedMembers: Set<NodeID> { unreachableMembers.union(lagTracker.stalledNodes) }

    private func wasHeardRecently(_ peer: NodeID) -> Bool {
        guard let index = core.node.linkIndex(peer), !core.node.links[index].isFailing,
            let lastHeard = core.node.links[index].lastContact
        else { return false }
        return now - lastHeard <= configuration.electionTimeout * 2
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
            action.unreachable = lagTracker.slowNodes.degraded.union(doubtfulMembers).sorted()
            operation = Store.Operation.act(action).requiring(operation.settingCondition)
        case var action as ChangeMembers where !core.keyspace.namespaces(limit: 1).isEmpty:
            action.unreachable = doubtfulMembers
            operation = .act(action)
        default: break
        }
    }

    /// The members that gossip suspects, to which the last request failed, or whose disks have stalled.
    package var doubtfulMembers: [NodeID] {
        let live = Set(node.gossip.membership.view(at: now).members.filter { $0.state == .alive }.map(\.id))
        let failing = Set(core.node.links.filter(\.isFailing).map(\.id))
        let silent: [NodeID] = memberList.peers.map(\.id).filter {
            !live.contains($0) || failing.contains($0)
        }
        return lagTracker.stalledNodes.union(silent).sorted()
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
        let failing = core.node.links.filter(\.isFailing).map(\.id)
        let living = Set(node.gossip.membership.liveMembers + [memberList.localID]).subtracting(failing)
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
