// The simulated operator requests membership changes, and the leader applies them.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import Wire

extension Simulation {
    /// Whether this run has membership changes.
    var changesMembers: Bool { plan.newcomers > 0 }

    /// The node with the highest applied index. A node that is down counts with its last state.
    var newest: SimulatedNode? {
        var (found, best): (SimulatedNode?, LogIndex?) = (nil, nil)
        for node in nodes {
            guard let index = node.look({ $0.replica.keyspace.appliedIndex }), index > best ?? .zero else {
                continue
            }
            (found, best) = (node, index)
        }
        return found
    }

    /// The committed member list.
    var agreed: ClusterMembers? {
        guard let list = newest?.look({ $0.replica.keyspace.memberList }), list.version > 0 else {
            return nil
        }
        return list
    }

    /// Requests a planned membership change, unless it would endanger the cluster.
    func wish(_ place: Int) {
        guard phase == .safety else { return }
        let planned = plan.members[place]
        guard let agreed else {
            // Record the initial members first, as the first leader does in production.
            let founders = nodes.prefix(plan.nodeCount).map {
                ClusterMember(id: $0.id, name: "n\($0.id)", url: $0.url)
            }
            ask(FoundMembers { $0.members = founders }, at: planned.node)
            return queue.add(.members(Int32(place)), at: time + 300_000_000)
        }
        let members = order(agreed.staying)
        func isIn(_ mask: UInt64, _ place: Int) -> Bool { mask >> UInt64(place) & 1 == 1 }
        func name(_ place: Int) -> String { members[place % members.count].name }
        switch planned.wish {
        case .join(let asLearner, let old):
            join(asLearner: asLearner, replacing: old.map(name), asking: planned.node)
        case .leave(let member):
            let leaver = MemberWish { ($0.name, $0.presence, $0.part) = (name(member), .known, .leaver) }
            change(ChangeMembers { $0.wishes = [leaver] }, agreed, at: planned.node)
        case .voters(let mask):
            let wishes = members.indices.map { place in
                MemberWish { ($0.name, $0.part) = (name(place), isIn(mask, place) ? .voter : .learner) }
            }
            change(ChangeMembers { $0.wishes = wishes }, agreed, at: planned.node)
        case .stay(let mask):
            let wishes = members.indices.filter { isIn(mask, $0) }.map { place in
                MemberWish { $0.name = name(place) }
            }
            change(ChangeMembers { ($0.wishes, $0.isWhole) = (wishes, true) }, agreed, at: planned.node)
        case .stranger(let member): callFromOutside(in: name(member), agreed, at: planned.node)
        }
    }

    /// Orders the members: the leader, then those that are down, then the rest.
    private func order(_ members: [ClusterMember]) -> [ClusterMember] {
        let leader = leader?.id
        return members.filter { $0.id == leader } + members.filter { $0.id != leader && !isUp($0.id) }
            + members.filter { $0.id != leader && isUp($0.id) }
    }

    private func isUp(_ id: NodeID) -> Bool { nodes[Int(id.rawValue) - 1].isAlive }

    private func change(_ change: ChangeMembers, _ agreed: ClusterMembers, at node: Int) {
        if isSafe(change, after: agreed) { ask(change, at: node) }
    }

    /// Returns whether a majority of the new voters is up, as production nodes require, and fewer than half
    /// of them may lose acknowledged data.
    func isSafe(_ change: ChangeMembers, after agreed: ClusterMembers) -> Bool {
        var list = agreed
        guard (try? change.change(&list)) != nil else { return false }
        let voters = list.staying.filter { $0.part == .voter }
        let fragile = voters.count { plan.fragile.contains(Int($0.id.rawValue) - 1) }
        let missing = voters.count { voter in agreed.all.contains { $0.id == voter.id } && !isUp(voter.id) }
        return 2 * fragile < voters.count && 2 * missing < voters.count
    }

    private func ask(_ action: any Action, at node: Int) {
        invoke(
            .write(.act(action), forwards: true), client: -100 - node, at: address(of: node),
            arrives: .milliseconds(1), givesUp: .seconds(5))
    }

    /// Returns the node that clients reach at this index: another one if the machine has not joined yet or is
    /// gone.
    func address(of place: Int) -> Int {
        let place = place % nodes.count
        guard changesMembers, !nodes[place].isThere else { return place }
        let others = nodes.filter(\.isThere)
        return others.isEmpty ? place : others[place % others.count].index
    }

    /// Injects a response from another cluster's process at a member's address. That process is a leader with
    /// a later term.
    private func callFromOutside(in name: String, _ agreed: ClusterMembers, at place: Int) {
        let node = nodes[address(of: place)]
        guard let peer = agreed.member(named: name)?.id, peer != node.id, node.state == .running,
            let (term, last) = node.look({ ($0.replica.raft.term, $0.replica.raft.lastPosition) })
        else { return }
        let entry = Entry(index: last.index.next, term: term.next, kind: .noop, payload: [])
        let append = Append(previous: last, entries: [entry], commit: entry.index)
        let message = Message(from: peer, to: node.id, term: term.next, body: .append(append))
        let envelope = Envelope(
            cluster: ClusterID(Self.cluster.rawValue + 1), from: peer, to: node.id, incarnation: 1, batch: 1,
            messages: [.consensus(message)])
        deliver(.event(.peerAnswered(peer, batch: 0, envelope)), to: node)
    }

    // MARK: - Quorums

    /// Returns whether these nodes are a quorum of the committed configuration and of every configuration
    /// that may still commit.
    func isQuorum(_ places: [Int]) -> Bool {
        guard changesMembers, let newest, let last = newest.look({ $0.replica.keyspace.appliedIndex }) else {
            return places.count > nodes.count / 2
        }
        func isReached(_ members: Configuration?) -> Bool {
            members?.quorum.isReached { places.contains(Int($0.rawValue) - 1) } ?? true
        }
        return isReached(newest.look { $0.replica.configuration })
            && nodes.allSatisfy { node in
                isReached(
                    node.look {
                        $0.replica.raft.configurationIndex > last ? $0.replica.raft.configuration : nil
                    } ?? nil)
            }
    }

    /// Returns whether a node is a voter in the leader's configuration.
    func isVoter(_ place: Int) -> Bool {
        leader?.core?.replica.raft.configuration.voters.contains(nodes[place].id) ?? true
    }

    /// Returns whether a node is a member, including one whose removal is still in progress.
    func isMember(_ node: SimulatedNode) -> Bool {
        guard changesMembers, agreed != nil else { return true }
        return newest?.look { core in core.replica.members.contains { $0.id == node.id } } ?? true
    }

    /// Describes a membership change that is unfinished although nothing blocks it; nil if there is none.
    var openChange: String? {
        guard changesMembers, agreed != nil, let leader, let own = leader.core else { return nil }
        switch own.memberStep(at: leader.clock.now(time)) {
        case .done: return nil
        case .become, .handOver: return "a membership change is in progress"
        case .wait(let missing):
            let wanted = own.replica.keyspace.memberList.staying.filter { $0.part == .voter }.map(\.id)
            let present = own.replica.raft.configuration.voters
            func isSound(_ id: NodeID) -> Bool {
                let node = nodes[Int(id.rawValue) - 1]
                return core.contains(node.index) && node.state == .running && !node.lacksVote
            }
            guard wanted.allSatisfy({ present.contains($0) || isSound($0) }),
                Quorum(voters: wanted, outgoing: present).isReached(by: isSound)
            else { return nil }
            return "the voters should become \(wanted), but the leader needlessly waits for \(missing)"
        }
    }
}

extension SimulatedNode {
    /// The URL at which peers reach the node.
    var url: String { "http://n\(id):1" }
    /// Whether the node was notified of its removal.
    var isRemoved: Bool { look { $0.isRemoved } ?? false }
    /// Returns whether the node is requesting a vote from any of these nodes.
    func isCampaigning(among places: [Int]) -> Bool {
        guard isAlive else { return false }
        return look { core in
            let raft = core.replica.raft
            return [.preCandidate, .candidate].contains(raft.role)
                && places.contains { raft.configuration.isVoter(NodeID(UInt64($0) + 1)) }
        } ?? false
    }
    /// Whether the machine has joined and is not permanently lost.
    var isThere: Bool { (!isNewcomer || life > 0) && !isLost }
}
