// Nodes whose disk was lost, or was put back from an older copy, come back under the rules of production.

import Consensus
import NodeCore
import Primitives
import Replication
import WAL

extension Simulation {
    /// What a node does for its vote in a turn. False if the process is gone by the end of it.
    func progressEntitlement(of node: SimulatedNode, _ own: Instant, _ wall: WallTime) -> Bool {
        guard node.isAsking, node.core != nil else { return true }
        for (peer, number) in node.entitlement?.questions(at: own) ?? [] { ask(peer, number, from: node) }
        let hadVote = !node.core!.replica.raft.abstains
        let news = node.entitlement?.progress(
            &node.core!, at: own, wall: wall, folder: node.settings.dataDirectory, on: node.disk)
        node.isAsking = node.entitlement?.isSettled == false
        _ = node.disk.takeConsumed()
        if node.disk.isDead {
            die(node, node.deathAtDisk)
            return false
        }
        guard !hadVote, !node.core!.replica.raft.abstains else { return true }
        node.lacksVote = false
        guard let forgotten = node.forgotten else { return true }
        node.forgotten = nil
        guard news == .isBack else { return isExcused(node, forgotten) }
        statistics.rejoined += 1
        let raft = node.core!.replica.raft
        if !raft.holds(forgotten) {
            fail("I59", "\(raft) has its vote back and does not hold \(forgotten) again")
        }
        return true
    }

    /// A node that has forgotten something is about to take part. That is wrong if it knew. If nobody who
    /// remembers was reached in time, its operator, who does, replaces the disk.
    private func isExcused(_ node: SimulatedNode, _ forgotten: Acknowledged) -> Bool {
        if node.knowsLoss || node.informant != nil {
            let source = node.informant.map { "was told so by n\($0)" } ?? "knows that"
            fail("I59", "n\(node.index + 1) has forgotten \(forgotten), \(source), and has its vote")
            return true
        }
        // This turn is over: others may take one below.
        events.removeAll()
        statistics.silentLosses += 1
        emit(.refusedToStart(node: node.index, reason: "its disk has lost what was durable, silently"))
        node.forgotten = forgotten
        loseDisk(node)
        planStart(node, after: .milliseconds(100))
        return false
    }

    /// The disk is replaced by an empty one.
    func loseDisk(_ node: SimulatedNode) {
        die(node, .power)
        node.disk.restore(node.newDisk)
        node.disk.cancelInjections()
        node.isEmptied = true
        noteLoss(of: node)
        // Who joined had its number from the cluster, which gives it to nobody again.
        if node.isNewcomer { replace(node) }
    }

    /// The disk holds less than it did.
    func noteLoss(of node: SimulatedNode) {
        node.isInjured = true
        node.isSilentlyInjured = true
        node.lacksVote = true
        node.hasLost = true
        if phase != .safety { strengthenCore() }
    }

    /// Takes note of an answer; whoever gives it, the engine judges it by itself.
    func hear(
        _ testimony: Testimony?, question: UInt64, from peer: NodeID, _ node: SimulatedNode, _ own: Instant,
        _ wall: WallTime
    ) {
        guard node.core != nil else { return }
        // What was said in a term that the node has left since tells nothing for certain.
        let (term, last) = (node.core!.replica.raft.term, node.core!.replica.raft.lastIndex)
        if node.forgotten != nil, let known = testimony?.recollection,
            known.term > term || (known.term == term && known.held > last)
        {
            node.informant = peer
        }
        let news = node.entitlement?.take(
            testimony, to: question, from: peer, &node.core!, at: own, wall: wall)
        if news == .rejoins(isOldCopy: true), !node.hasLost, !node.isInjured {
            fail(
                "I59", "n\(node.index + 1) has lost nothing, and believes n\(peer) that it has"
            )
        }
    }
}

extension Raft {
    /// Whether what was acknowledged once is on disk again, or was given up by all since.
    fileprivate func holds(_ acknowledged: Acknowledged) -> Bool {
        var durable = Acknowledged(of: self)
        durable.last = LogPosition(index: durableIndex, term: self.term(at: durableIndex) ?? .zero)
        // Its vote for itself died with the process that asked for others'.
        let isTermKept = term >= acknowledged.term || acknowledged.vote == id
        return isTermKept && durable.reaches(acknowledged.last)
    }
}
