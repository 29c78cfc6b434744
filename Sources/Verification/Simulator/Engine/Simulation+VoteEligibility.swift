// Nodes whose disk was lost or restored from an older copy rejoin under the same rules as in production.

import Consensus
import DiskSimulator
import Primitives
import Replication
import WAL

extension Simulation {
    /// Runs one step of the check that decides whether a node may vote. Returns false if the process ended
    /// during that step.
    func advanceVoteEligibility(of node: SimulatedNode, _ localTime: Instant, _ wall: WallTime) -> Bool {
        guard node.isCheckingEligibility, node.core != nil else { return true }
        for (peer, number) in node.voteEligibility?.dueQueries(at: localTime) ?? [] {
            requestPeerState(peer, number, from: node)
        }
        let hadVote = !node.core!.replica.raft.abstains
        let event = node.voteEligibility?.progress(
            &node.core!, at: localTime, wall: wall, directory: node.settings.dataDirectory, on: node.disk)
        node.isCheckingEligibility = node.voteEligibility?.isSettled == false
        _ = node.disk.takeConsumed()
        if node.disk.isDead {
            terminate(node, node.diskCrashCause)
            return false
        }
        guard !hadVote, !node.core!.replica.raft.abstains else { return true }
        node.lacksVote = false
        guard let lostState = node.lostState else { return true }
        node.lostState = nil
        guard event == .rejoined else { return handleUndetectedLoss(node, lostState) }
        statistics.rejoined += 1
        let raft = node.core!.replica.raft
        if !raft.hasRecovered(lostState) {
            fail(
                "I59",
                """
                a node may vote again although it has not recovered the state that it lost (\(lostState)); \
                its Raft state is \(raft)
                """
            )
        }
        return true
    }

    /// Handles a node that is about to vote although it has lost data. If the node knew of the loss, this is
    /// a violation. Otherwise the node could not have known, and the simulated operator replaces its disk.
    /// Returns false if the process ended.
    private func handleUndetectedLoss(_ node: SimulatedNode, _ lostState: AcknowledgedState) -> Bool {
        if node.hasDetectedLoss || node.lossReporter != nil {
            let source =
                node.lossReporter.map { "learned of the loss from n\($0)" } ?? "detected the loss itself"
            fail(
                "I59",
                """
                n\(node.index + 1) can still vote, although it lost acknowledged state (\(lostState)) and \
                \(source)
                """
            )
            return true
        }
        // End this event loop iteration here, because the calls below may run the event loops of other nodes.
        events.removeAll()
        statistics.silentLosses += 1
        emit(.failedToStart(node: node.index, reason: "its disk has silently lost durable data"))
        node.lostState = lostState
        loseDisk(node)
        scheduleStart(node, after: .milliseconds(100))
        return false
    }

    /// Replaces the node's disk with an empty one.
    func loseDisk(_ node: SimulatedNode) {
        terminate(node, .power)
        node.disk.restore(node.newDisk)
        node.disk.cancelInjections()
        node.isDiskReplaced = true
        recordDataLoss(of: node)
        // A node that joined the running cluster can't reuse its assigned id after losing its disk, so it
        // must be replaced by a new member.
        if node.joinsLater { replace(node) }
    }

    /// Records that the node's disk has lost data.
    func recordDataLoss(of node: SimulatedNode) {
        node.hasDiskDamage = true
        node.hasUndetectableDamage = true
        node.lacksVote = true
        node.hasLostData = true
        if phase != .safety { restoreHealthyQuorum() }
    }

    /// Handles a peer's reply about this node's last known Raft state. The simulator also decides for itself
    /// whether the reply reveals a data loss, to check the node's decision.
    func handlePeerStateReply(
        _ reply: PeerStateReply?, requestNumber: UInt64, from peer: NodeID, _ node: SimulatedNode,
        _ localTime: Instant,
        _ wall: WallTime
    ) {
        guard node.core != nil else { return }
        // The reply reveals a data loss if the peer knew this node to have a later term, or a longer log in
        // the same term. A reply about an earlier term proves nothing.
        let (term, last) = (node.core!.replica.raft.term, node.core!.replica.raft.lastIndex)
        if node.lostState != nil, let known = reply?.lastKnownState,
            known.term > term || (known.term == term && known.matchIndex > last)
        {
            node.lossReporter = peer
        }
        let event = node.voteEligibility?.handle(
            reply, to: requestNumber, from: peer, &node.core!, at: localTime, wall: wall)
        if event == .rejoins(isOldCopy: true), !node.hasLostData, !node.hasDiskDamage {
            fail(
                "I59",
                "n\(node.index + 1) wrongly concluded from the reply of n\(peer) that it had lost data"
            )
        }
    }
}

extension Raft {
    /// Returns whether the node has made up for a data loss: its term and durable log have caught up with
    /// `acknowledged`.
    fileprivate func hasRecovered(_ acknowledged: AcknowledgedState) -> Bool {
        var durable = AcknowledgedState(of: self)
        durable.last = LogPosition(index: durableIndex, term: self.term(at: durableIndex) ?? .zero)
        // A node's vote for itself may safely be lost, because its candidacy ended when the process did.
        let isTermKept = term >= acknowledged.term || acknowledged.vote == id
        return isTermKept && durable.reaches(acknowledged.last)
    }
}
