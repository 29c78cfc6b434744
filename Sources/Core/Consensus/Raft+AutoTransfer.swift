package import Primitives

// A node whose disk is full or unresponsive should not lead. It tries to transfer leadership to each peer in
// turn, and lets its peers campaign first. It still leads if none of them does. A leader whose link is
// saturated also transfers leadership.

extension Raft {
    /// Records whether storage is degraded.
    mutating func setStorageDegraded(_ isStorageDegraded: Bool, at now: Instant, into effects: inout [Effect])
    {
        guard isStorageDegraded != self.isStorageDegraded else { return }
        self.isStorageDegraded = isStorageDegraded
        hasDeferredCampaign = false
        leadership?.failedTransferees = []
        leadership?.isLastResort = false
        leadership?.nextAutoTransfer = now
        transferIfDegraded(at: now, into: &effects)
    }

    /// Starts a transfer to the next eligible peer if this leader's storage is degraded.
    mutating func transferIfDegraded(at now: Instant, into effects: inout [Effect]) {
        guard isStorageDegraded, let leadership, leadership.transfer == nil,
            now >= leadership.nextAutoTransfer
        else {
            return
        }
        let transferee = bestSuccessor { peer in
            peer.match >= commit && hasRecentContact(peer, at: now)
                && !leadership.failedTransferees.contains(peer.id)
        }
        if let transferee { return transferLeadership(to: transferee, at: now, into: &effects) }
        // Every peer has been tried or is unreachable.
        let nextTry = now + options.electionTimeout.upperBound * 10
        self.leadership?.isLastResort = true
        self.leadership?.failedTransferees = []
        self.leadership?.nextAutoTransfer = nextTry
    }

    private func hasRecentContact(_ peer: Progress, at now: Instant) -> Bool {
        peer.lastContact.map { now - $0 < options.electionTimeout.upperBound } ?? false
    }

    /// Delays the campaign of a node with degraded storage, so that other nodes campaign first. This happens
    /// once each time the leader is lost. Returns whether the campaign was delayed.
    mutating func deferCampaign(at now: Instant) -> Bool {
        guard isStorageDegraded, !hasDeferredCampaign, configuration.voters != [id] else { return false }
        hasDeferredCampaign = true
        electionDeadline = now + options.electionTimeout.upperBound * 2
        return true
    }

    /// Transfers leadership because this leader's network link is saturated, if the peers form a quorum
    /// without this node. The previous leader may have had the same problem, so it is chosen only if no other
    /// peer has all committed entries. A cooldown prevents flapping when all links are slow.
    mutating func handleLinkSaturated(at now: Instant, into effects: inout [Effect]) {
        guard now >= saturationCooldownEnd else { return }
        // With slow disks, the election would interrupt service for longer than the link does.
        guard syncLatency.allowance < options.electionTimeout.lowerBound else { return }
        transferUrgently(at: now, into: &effects)
    }

    /// The same for a leader that its followers can't use. The caller limits the attempts. Returns whether a
    /// transfer has begun.
    package mutating func handOver(at now: Instant, into effects: inout [Effect]) -> Bool {
        if transferUrgently(at: now, into: &effects) { return true }
        leadership?.failedTransferees = []
        return false
    }

    @discardableResult private mutating func transferUrgently(at now: Instant, into effects: inout [Effect])
        -> Bool
    {
        guard let leadership, leadership.transfer == nil else { return false }
        let peersFormQuorum = configuration.quorum.isReached { node in
            leadership.peerIndex(of: node).map { hasRecentContact(leadership.peers[$0], at: now) } ?? false
        }
        func isEligible(_ peer: Progress) -> Bool {
            peer.match >= commit && hasRecentContact(peer, at: now)
                && !leadership.failedTransferees.contains(peer.id)
        }
        let transferee =
            bestSuccessor { isEligible($0) && $0.id != predecessor } ?? bestSuccessor(among: isEligible)
        guard peersFormQuorum, let transferee else { return false }
        transferLeadership(to: transferee, isUrgent: true, at: now, into: &effects)
        return true
    }
}
