import API
import Consensus
import Gossip
import NodeCore
import Primitives
import Replication

extension NodeLoop {
    /// Returns a more specific detail for a problem than its catalogue entry has, if this node knows one.
    func cause(of code: ProblemCode) -> String? {
        switch code {
        case .noLeader, .noQuorum:
            if isRemoved { return "this node \(Self.removal): ask another one" }
            let vote = missingVote.map { "\(configuration.name) has no vote yet: \($0)" }
            let causes = [quorumFailure, vote].compactMap(\.self)
            return causes.isEmpty ? nil : causes.joined(separator: "; ")
        case .outcomeUnknown: return quorumFailure.map { "the write may yet take effect; \($0)" }
        case .tooStale: return quorumFailure.map { "this node's copy is too old; \($0)" }
        default: return nil
        }
    }

    /// Why this node has no quorum; nil if it reaches one, or hears a leader that does.
    var quorumFailure: String? {
        let leader = node.replica.raft.leader
        let contact = node.replica.raft.lastLeaderContact
        if isRemoved || contact.map({ now - $0 <= configuration.electionTimeout * 2 }) == true { return nil }
        var check = QuorumCheck(
            configuration: node.replica.raft.configuration, own: roster.own, unreachable: unreachableMembers)
        // Without a leader, only nodes that abstain report themselves as late.
        if leader == nil { check.abstaining = Set(copies.saidToBeLate(at: now)).subtracting([roster.own]) }
        if missingVote != nil { check.abstaining.insert(roster.own) }
        return check.failure { name(of: $0) }
    }

    /// The members that do not answer this node, over TCP or by gossip.
    var unreachableMembers: Set<NodeID> {
        let gossip = datagrams.membership.view(at: now).members
        let alive = Set(gossip.filter { $0.state == .alive && $0.incarnation.process != 0 }.map(\.id))
        // A follower sends only to its leader, so its other links say nothing about the present.
        let contactsAll = node.replica.raft.role != .follower
        let leader = node.replica.raft.leader
        let lastCurrent = node.replica.currentAsOf ?? startedAt
        var unreachable: Set<NodeID> = []
        for link in node.links {
            let silence = now - max(link.lastHeard ?? .zero, lastCurrent)
            let isSilent = link.isFailing || silence > configuration.electionTimeout * 3
            // Without a leader it is a follower only between its attempts to reach everyone.
            let isDown = contactsAll ? isSilent : (leader == nil || link.id == leader) && link.isFailing
            if !wasHeardRecently(link.id), isDown || !alive.contains(link.id) { unreachable.insert(link.id) }
        }
        return unreachable
    }

    private func wasHeardRecently(_ peer: NodeID) -> Bool {
        guard let place = node.linkPlace(peer), !node.links[place].isFailing,
            let heard = node.links[place].lastHeard
        else { return false }
        return now - heard <= configuration.electionTimeout * 2
    }
}
