import Primitives

// Handing over leadership (thesis 3.10).

extension Raft {
    /// Begins to hand leadership to `target`, or to the voter that holds most of the log.
    mutating func transferLeadership(
        to target: NodeID?, isHurried: Bool = false, at now: Instant, into effects: inout [Effect]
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
            target: target, deadline: deadline, isHurried: isHurried)
        resumeTransfer(into: &effects)
    }

    /// The voter that holds most of the log; of several, the one heard last; of those, the one with the
    /// lowest number.
    func bestSuccessor(among isFit: (Progress) -> Bool = { _ in true }) -> NodeID? {
        var best: Progress?
        for peer in leadership?.peers ?? [] where configuration.voters.contains(peer.id) && isFit(peer) {
            if outOfServicePeers.contains(peer.id) { continue }
            guard let leading = best else {
                best = peer
                continue
            }
            if (peer.match, peer.lastContact ?? .zero) > (leading.match, leading.lastContact ?? .zero) {
                best = peer
            }
        }
        return best?.id
    }

    /// `node` holds more than it did: if it is the target, it may be ready.
    mutating func continueTransfer(with node: NodeID, into effects: inout [Effect]) {
        if leadership?.transfer?.target == node { resumeTransfer(into: &effects) }
    }

    /// "The prior leader fully updates the target server's log to match its own […]. The prior leader sends a
    /// TimeoutNow request to the target server." Repeated with the heartbeats, since it may get lost.
    mutating func resumeTransfer(into effects: inout [Effect]) {
        guard let leadership, let transfer = leadership.transfer,
            let place = leadership.place(of: transfer.target),
            leadership.peers[place].match >= (transfer.isHurried ? commit : log.lastIndex)
        else { return }
        send(.timeoutNow, to: transfer.target, into: &effects)
    }

    /// Gives up a transfer whose time is over.
    mutating func expireTransfer(at now: Instant, into effects: inout [Effect]) {
        guard let transfer = leadership?.transfer, now >= transfer.deadline else { return }
        leadership?.transfer = nil
        if isHampered || transfer.isHurried { leadership?.passedOver.append(transfer.target) }
        effects.append(.transferEnded(target: transfer.target, .timedOut))
    }

    /// The leader hands over to this node: "the target server starts a new election", without a pre-vote,
    /// since it is meant to replace a living leader. One that should not lead lets that time out.
    mutating func receiveTimeoutNow(from node: NodeID, at now: Instant, into effects: inout [Effect]) {
        guard role == .follower, node == leader, isPromotable, !isHampered else { return }
        startElection(because: .transfer(from: node), isTransfer: true, at: now, into: &effects)
    }
}
