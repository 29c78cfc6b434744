// Nodes whose disk was lost or restored from an older copy rejoin under the same rules as in production.

import Consensus
import NodeCore
import Primitives
import Replication
import WAL

extension Simulation {
    /// Advances a node's vote eligibility check by one turn. Returns false if the process ended during it.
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
            fail("I59", "\(raft) regained its vote without recovering \(forgotten)")
        }
        return true
    }

    /// Handles a node that is about to vote although it has lost data. That is a violation if the node knew
    /// of the loss. If it could not reach a peer that knew in time, the operator replaces the disk. Returns
    /// false if the process ended.
    private func isExcused(_ node: SimulatedNode, _ forgotten: Acknowledged) -> Bool {
        if node.knowsLoss || node.informant != nil {
            let source = node.informant.map { "learned that from n\($0)" } ?? "detected that"
            fail("I59", "n\(node.index + 1) has lost \(forgotten), \(source), and can still vote")
            return true
        }
        // End this turn here, because the calls below may run the turns of other nodes.
        events.removeAll()
        statistics.silentLosses += 1
        emit(.refusedToStart(node: node.index, reason: "its disk has silently lost durable data"))
        node.forgotten = forgotten
        loseDisk(node)
        planStart(node, after: .milliseconds(100))
        return false
    }

    /// Replaces the node's disk with an empty one.
    func loseDisk(_ node: SimulatedNode) {
        die(node, .power)
        node.disk.restore(node.newDisk)
        node.disk.cancelInjections()
        node.isEmptied = true
        noteLoss(of: node)
        // A node that joined got its id from the cluster, which never reuses an id.
        if node.isNewcomer { replace(node) }
    }

    /// Records that the node's disk has lost data.
    func noteLoss(of node: SimulatedNode) {
        node.isInjured = true
        node.isSilentlyInjured = true
        node.lacksVote = true
        node.hasLost = true
        if phase != .safety { strengthenCore() }
    }

    /// Handles a peer state reply. The simulator also evaluates the reply independently, to check the node's
    /// decision.
    func hear(
        _ testimony: Testimony?, question: UInt64, from peer: NodeID, _ node: SimulatedNode, _ own: Instant,
        _ wall: WallTime
    ) {
        guard node.core != nil else { return }
        // A reply about an earlier term than the node's current one is inconclusive.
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
                "I59",
                "n\(node.index + 1) has lost no data, but concluded from the reply of n\(peer) that it has"
            )
        }
    }
}

extension Raft {
    /// Returns whether the acknowledged state is durable again, or has since been superseded on all nodes.
    fileprivate func holds(_ acknowledged: Acknowledged) -> Bool {
        var durable = Acknowledged(of: self)
        durable.last = LogPosition(index: durableIndex, term: self.term(at: durableIndex) ?? .zero)
        // A vote for itself does not matter, because the candidacy ended with the process.
        let isTermKept = term >= acknowledged.term || acknowledged.vote == id
        return isTermKept && durable.reaches(acknowledged.last)
    }
}
