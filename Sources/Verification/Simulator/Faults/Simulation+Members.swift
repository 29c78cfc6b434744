// The operator of a simulated cluster says who is to belong to it; the leader carries that out.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import Wire

extension Simulation {
    /// Whether machines come and go in this run.
    var changesMembers: Bool { plan.newcomers > 0 }

    /// The node that has applied most; one without a process counts as it was.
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

    /// Those who are to belong to the cluster, as far as that is committed.
    var agreed: ClusterMembers? {
        guard let list = newest?.look({ $0.replica.keyspace.memberList }), list.version > 0 else {
            return nil
        }
        return list
    }

    /// Says what the operator wishes, unless that would endanger the cluster.
    func wish(_ place: Int) {
        guard phase == .safety else { return }
        let planned = plan.members[place]
        guard let agreed else {
            // They are written down first, as the first leader does it in production.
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

    /// The leader first, then those that are down, then the others.
    private func order(_ members: [ClusterMember]) -> [ClusterMember] {
        let leader = leader?.id
        return members.filter { $0.id == leader } + members.filter { $0.id != leader && !isUp($0.id) }
            + members.filter { $0.id != leader && isUp($0.id) }
    }

    private func isUp(_ id: NodeID) -> Bool { nodes[Int(id.rawValue) - 1].isAlive }

    private func change(_ change: ChangeMembers, _ agreed: ClusterMembers, at node: Int) {
        if isSafe(change, after: agreed) { ask(change, at: node) }
    }

    /// Whether enough of those who would decide are there, as a node of production demands it, and whether
    /// fewer than half of them may lose what they promised.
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

    /// Where clients come who look for a machine that has not come yet, or is gone: they are told of another.
    func address(of place: Int) -> Int {
        let place = place % nodes.count
        guard changesMembers, !nodes[place].isThere else { return place }
        let others = nodes.filter(\.isThere)
        return others.isEmpty ? place : others[place % others.count].index
    }

    /// A process of another cluster answers where a member was: it leads there, in a later term.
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

    // MARK: - Who decides

    /// Whether these nodes can decide, by what is committed and by all that may still be.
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

    /// Whether a node decides, as the leader sees it.
    func isVoter(_ place: Int) -> Bool {
        leader?.core?.replica.raft.configuration.voters.contains(nodes[place].id) ?? true
    }

    /// Whether a node belongs to the cluster, or may be needed until it does not any more.
    func isMember(_ node: SimulatedNode) -> Bool {
        guard changesMembers, agreed != nil else { return true }
        return newest?.look { core in core.replica.members.contains { $0.id == node.id } } ?? true
    }

    /// What there is still to do about the members although nothing is in the way; nil if that is nothing.
    var openChange: String? {
        guard changesMembers, agreed != nil, let leader, let own = leader.core else { return nil }
        switch own.memberStep(at: leader.clock.now(time)) {
        case .done: return nil
        case .become, .handOver: return "the members change"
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
            return "\(wanted) are to decide, and the leader waits for \(missing) without need"
        }
    }
}

extension SimulatedNode {
    /// Where the others reach it.
    var url: String { "http://n\(id):1" }
    /// Whether it was told that it belongs to the cluster no more.
    var isRemoved: Bool { look { $0.isRemoved } ?? false }
    /// Whether it asks one of these for its vote.
    func isCampaigning(among places: [Int]) -> Bool {
        guard isAlive else { return false }
        return look { core in
            let raft = core.replica.raft
            return [.preCandidate, .candidate].contains(raft.role)
                && places.contains { raft.configuration.isVoter(NodeID(UInt64($0) + 1)) }
        } ?? false
    }
    /// Whether there is such a machine at this time.
    var isThere: Bool { (!isNewcomer || life > 0) && !isLost }
}
