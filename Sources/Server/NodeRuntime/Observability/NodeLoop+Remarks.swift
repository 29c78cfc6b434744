// What nodes say to each other behind the path of their requests: what they are short of, and who is behind.
// The release before passes over it.
import Consensus
import NodeCore
import Primitives
import Replication

extension NodeLoop {
    /// Who is behind or has no vote, as far as this node knows.
    var lateNodes: Set<NodeID> {
        let late = copies.late.union(copies.saidToBeLate(at: now))
        return entitlement.founding == nil ? late : late.union([roster.own])
    }

    /// Looks at what there is to say. Requests carry it; but what nodes have to tell each other goes in
    /// answers as well, which don't, so some requests are made for it.
    func remark() {
        let raft = node.replica.raft
        let leads = raft.role == .leader
        copies.look(at: raft.peers, commit: raft.commit, now: now)
        // The leader tells what it refuses writes for, others tell it what they are short of themselves.
        let shortage = leads ? room.obstacle : room.ownMemory ?? room.ownDisk
        // Each node tells what it sees itself: what it was told would never end.
        let hasVote = entitlement.founding == nil
        let late = hasVote ? copies.late : copies.late.union([roster.own])
        let said = remarks
        remarks = [shortage?.query, late.isEmpty ? nil : CopyWatch.remark(on: late)]
            .compactMap { $0 }.joined(separator: "&")
        // That all is well again is said once.
        guard remarks.isEmpty ? !said.isEmpty : said.isEmpty || now >= remarksAt else { return }
        remarksAt = now + .milliseconds(500)
        for peer in roster.peers where leads || !hasVote || peer.id == raft.leader { greet(peer.id) }
    }
}
