import Primitives

// Leadership transfer (thesis 3.10).

extension Raft {
    /// Starts a leadership transfer to `target`, or to the most up-to-date voter.
    mutating func transferLeadership(
        to target: NodeID?, isUrgent: Bool = false, at now: Instant, into effects: inout [Effect]
    ) {
        guard let leadership else { return effects.append(.transferEnded(target: target, .notLeader)) }
        if target == id { return effects.append(.transferEnded(target: target, .alreadyLeader)) }
        guard let target = target ?? bestSuccessor(), configuration.voters.contains(target),
            !outOfServicePeers.contains(target)
        else {
            return effects.append(.transferEnded(target: target, .noSuchVoter))
        }
        if let old = leadership.transfer {
            effects.append(.transferEnded(target: old.target, .superseded))
        }
        // "If leadership transfer does not complete after about an election timeout, the prior leader aborts
        // the transfer and resumes accepting client requests."
        let deadline = now + options.electionTimeout.upperBound
        self.leadership?.transfer = Leadership.Transfer(
            target: target, deadline: deadline, isUrgent: isUrgent)
        resumeTransfer(into: &effects)
    }

    /// Returns the voter with the highest match index. Ties go to the most recent contact, then to the lowest
    /// ID.
    func bestSuccessor(among isEligible: (Progress) -> Bool = { _ in true }) -> NodeID? {
        var best: Progress?
        for peer in leadership?.peers ?? [] where configuration.voters.contains(peer.id) && isEligible(peer) {
            if outOfServicePeers.contains(peer.id) { continue }
            guard let current = best else {
                best = peer
                continue
            }
            if (peer.match, peer.lastContact ?? .zero) > (current.match, current.lastContact ?? .zero) {
                best = peer
            }
        }
        return best?.id
    }

    /// Resumes the transfer if `node`, whose match index has advanced, is its target.
    mutating func continueTransfer(with node: NodeID, into effects: inout [Effect]) {
        if leadership?.transfer?.target == node { resumeTransfer(into: &effects) }
    }

    /// Sends TimeoutNow to the transfer target once its log has caught up (thesis 3.10). Repeated with each
    /// heartbeat, because the message may be lost.
    mutating func resumeTransfer(into effects: inout [Effect]) {
        guard let leadership, let transfer = leadership.transfer,
            let peerIndex = leadership.peerIndex(of: transfer.target),
            leadership.peers[peerIndex].match >= (transfer.isUrgent ? commit : log.lastIndex)
        else { return }
        send(.timeoutNow, to: transfer.target, into: &effects)
    }

    /// Aborts a transfer that has timed out.
    mutating func expireTransfer(at now: Instant, into effects: inout [Effect]) {
        guard let transfer = leadership?.transfer, now >= transfer.deadline else { return }
        leadership?.transfer = nil
        if isStorageDegraded || transfer.isUrgent { leadership?.failedTransferees.append(transfer.target) }
        effects.append(.transferEnded(target: transfer.target, .timedOut))
    }

    /// Handles a transfer to this node: "the target server starts a new election", without a pre-vote,
    /// because it replaces a live leader. A node that should not lead lets the transfer time out.
    mutating func receiveTimeoutNow(from node: NodeID, at now: Instant, into effects: inout [Effect]) {
        guard role == .follower, node == leader, isPromotable, !isStorageDegraded else { return }
        startElection(because: .transfer(from: node), isTransfer: true, at: now, into: &effects)
    }
}
