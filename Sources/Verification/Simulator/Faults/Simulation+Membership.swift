// The simulated operator requests membership changes, and the leader applies them.

import Consensus
import Primitives
import Replication
import Store

extension Simulation {
    /// Whether this run has membership changes.
    var changesMembers: Bool { plan.joiningCount > 0 }

    /// The node with the highest applied index. For a node that is down, its state at the time of the crash
    /// is used.
    var mostAdvancedNode: SimulatedNode? {
        var (found, best): (SimulatedNode?, LogIndex?) = (nil, nil)
        for node in nodes {
            guard let index = node.withCore({ $0.replica.keyspace.appliedIndex }), index > best ?? .zero
            else {
                continue
            }
            (found, best) = (node, index)
        }
        return found
    }

    /// The committed member list.
    var committedMembers: ClusterMembers? {
        guard let list = mostAdvancedNode?.withCore({ $0.replica.keyspace.memberList }), list.version > 0
        else {
            return nil
        }
        return list
    }

    /// Requests a planned membership change, unless it would endanger the cluster.
    func applyPlannedChange(_ index: Int) {
        guard phase == .safety else { return }
        let planned = plan.members[index]
        guard let committedMembers else {
            // The replicated member list is still empty. Write the initial members to it first, as the first
            // leader does in production.
            let initialMembers = nodes.prefix(plan.nodeCount).map {
                ClusterMember(id: $0.id, name: "n\($0.id)", url: $0.url)
            }
            submit(BootstrapMembers { $0.members = initialMembers }, at: planned.node)
            return queue.add(.membershipChange(Int32(index)), at: time + 300_000_000)
        }
        let members = order(committedMembers.active)
        func isIn(_ mask: UInt64, _ index: Int) -> Bool { mask >> UInt64(index) & 1 == 1 }
        func name(_ index: Int) -> String { members[index % members.count].name }
        switch planned.kind {
        case .join(let asLearner, let old):
            join(asLearner: asLearner, replacing: old.map(name), asking: planned.node)
        case .leave(let member):
            let leaver = MemberSpec { ($0.name, $0.presence, $0.role) = (name(member), .known, .leaver) }
            change(ChangeMembers { $0.specs = [leaver] }, committedMembers, at: planned.node)
        case .voters(let mask):
            let specs = members.indices.map { index in
                MemberSpec { ($0.name, $0.role) = (name(index), isIn(mask, index) ? .voter : .learner) }
            }
            change(ChangeMembers { $0.specs = specs }, committedMembers, at: planned.node)
        case .stay(let mask):
            let specs = members.indices.filter { isIn(mask, $0) }.map { index in
                MemberSpec { $0.name = name(index) }
            }
            change(
                ChangeMembers { ($0.specs, $0.removesUnlisted) = (specs, true) }, committedMembers,
                at: planned.node)
        case .foreignNode(let member):
            injectForeignResponse(in: name(member), committedMembers, at: planned.node)
        }
    }

    /// Orders the members: the leader, then those that are down, then the rest.
    private func order(_ members: [ClusterMember]) -> [ClusterMember] {
        let leader = leader?.id
        return members.filter { $0.id == leader } + members.filter { $0.id != leader && !isUp($0.id) }
            + members.filter { $0.id != leader && isUp($0.id) }
    }

    private func isUp(_ id: NodeID) -> Bool { nodes[Int(id.rawValue) - 1].isAlive }

    private func change(_ change: ChangeMembers, _ committedMembers: ClusterMembers, at node: Int) {
        guard isSafe(change, after: committedMembers) else { return }
        // The previous change may still commit, and together they could give damaged disks half of the votes.
        if let last = lastMemberChange, last.version == committedMembers.version,
            !plan.damageableNodes.isEmpty
        {
            for (first, second) in [(last.change, change), (change, last.change)] {
                var list = committedMembers
                if (try? first.change(&list)) != nil, !isSafe(second, after: list) { return }
            }
        }
        lastMemberChange = (change, committedMembers.version)
        submit(change, at: node)
    }

    /// Returns whether a membership change is safe to request. A majority of the new voters must be up, as
    /// production nodes require, and fewer than half of the new voters may be at risk of losing acknowledged
    /// data.
    func isSafe(_ change: ChangeMembers, after committedMembers: ClusterMembers) -> Bool {
        var list = committedMembers
        guard (try? change.change(&list)) != nil else { return false }
        let voters = list.active.filter { $0.role == .voter }
        let damageable = voters.count { plan.damageableNodes.contains(Int($0.id.rawValue) - 1) }
        let missing = voters.count { voter in
            committedMembers.all.contains { $0.id == voter.id } && !isUp(voter.id)
        }
        return 2 * damageable < voters.count && 2 * missing < voters.count
    }

    private func submit(_ action: any Action, at node: Int) {
        invoke(
            .write(.act(action), forwards: true), client: -100 - node, at: address(of: node),
            arrives: .milliseconds(1), clientTimeout: .seconds(5))
    }

    /// Returns the node that receives a client request addressed to node `index`: that node itself, or
    /// another one if it has not joined yet or is gone.
    func address(of index: Int) -> Int {
        let index = index % nodes.count
        guard changesMembers, !nodes[index].exists else { return index }
        let others = nodes.filter(\.exists)
        return others.isEmpty ? index : others[index % others.count].index
    }

    /// Simulates a node of another cluster running at a member's address, by injecting a response from it.
    /// The foreign node is a leader with a later term.
    private func injectForeignResponse(in name: String, _ committedMembers: ClusterMembers, at index: Int) {
        let node = nodes[address(of: index)]
        guard let peer = committedMembers.member(named: name)?.id, peer != node.id, node.state == .running,
            let (term, last) = node.withCore({ ($0.replica.raft.term, $0.replica.raft.lastPosition) })
        else { return }
        let entry = Entry(index: last.index.next, term: term.next, kind: .noop, payload: [])
        let append = Append(previous: last, entries: [entry], commit: entry.index)
        let message = Message(from: peer, to: node.id, term: term.next, body: .append(append))
        let envelope = Envelope(
            cluster: ClusterID(Self.cluster.rawValue + 1), from: peer, to: node.id, incarnation: 1, batch: 1,
            messages: [.consensus(message)])
        deliver(.event(.peerResponded(peer, batch: 0, envelope)), to: node)
    }

    // MARK: - Quorums

    /// Returns whether these nodes are a quorum of the committed configuration and of every configuration
    /// that may still commit.
    func isQuorum(_ indexes: [Int]) -> Bool {
        guard changesMembers, let mostAdvancedNode,
            let last = mostAdvancedNode.withCore({ $0.replica.keyspace.appliedIndex })
        else {
            return indexes.count > nodes.count / 2
        }
        func isReached(_ members: Configuration?) -> Bool {
            members?.quorum.isReached { indexes.contains(Int($0.rawValue) - 1) } ?? true
        }
        return isReached(mostAdvancedNode.withCore { $0.replica.configuration })
            && nodes.allSatisfy { node in
                isReached(
                    node.withCore {
                        $0.replica.raft.configurationIndex > last ? $0.replica.raft.configuration : nil
                    } ?? nil)
            }
    }

    /// Returns whether a node is a voter in the leader's configuration.
    func isVoter(_ index: Int) -> Bool {
        leader?.core?.replica.raft.configuration.voters.contains(nodes[index].id) ?? true
    }

    /// Returns whether a node is a member, including one whose removal is still in progress.
    func isMember(_ node: SimulatedNode) -> Bool {
        guard changesMembers, committedMembers != nil else { return true }
        return mostAdvancedNode?.withCore { core in core.replica.members.contains { $0.id == node.id } }
            ?? true
    }

    /// Describes a membership change that is unfinished although nothing blocks it; nil if there is none.
    var pendingChange: String? {
        guard changesMembers, committedMembers != nil, let leader, let leaderNode = leader.core else {
            return nil
        }
        switch leaderNode.membershipStep(at: leader.clock.now(time)) {
        case .done: return nil
        case .propose, .transferLeadership: return "a membership change is in progress"
        case .wait(let missing):
            let wanted = leaderNode.replica.keyspace.memberList.active.filter { $0.role == .voter }.map(\.id)
            let present = leaderNode.replica.raft.configuration.voters
            func isHealthy(_ id: NodeID) -> Bool {
                let node = nodes[Int(id.rawValue) - 1]
                return healthyNodes.contains(node.index) && node.state == .running && !node.lacksVote
            }
            guard wanted.allSatisfy({ present.contains($0) || isHealthy($0) }),
                Quorum(voters: wanted, outgoing: present).isReached(by: isHealthy)
            else { return nil }
            return "the voters should become \(wanted), but the leader needlessly waits for \(missing)"
        }
    }
}

extension SimulatedNode {
    /// The URL at which peers reach the node.
    var url: String { "http://n\(id):1" }
    /// Whether the node was notified of its removal.
    var isRemoved: Bool { withCore { $0.isRemoved } ?? false }
    /// Returns whether the node is requesting a vote from any of these nodes.
    func isCampaigning(among indexes: [Int]) -> Bool {
        guard isAlive else { return false }
        return withCore { core in
            let raft = core.replica.raft
            return [.preCandidate, .candidate].contains(raft.role)
                && indexes.contains { raft.configuration.isVoter(NodeID(UInt64($0) + 1)) }
        } ?? false
    }
    /// Whether the machine has joined and is not permanently lost.
    var exists: Bool { (!joinsLater || incarnation > 0) && !isLost }
}
