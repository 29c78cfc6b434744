import Primitives

// A node whose disk is full or unresponsive should not lead. It tries to transfer leadership to each peer in
// turn, and lets its peers campaign first. It still leads if none of them does. A leader whose link is
// saturated also transfers leadership.

extension Raft {
    /// Records whether storage is degraded.
    mutating func hampered(_ isHampered: Bool, at now: Instant, into effects: inout [Effect]) {
        guard isHampered != self.isHampered else { return }
        self.isHampered = isHampered
        hasGivenWay = false
        leadership?.passedOver = []
        leadership?.isLastResort = false
        leadership?.yieldsAt = now
        yieldOffice(at: now, into: &effects)
    }

    /// Starts a transfer to the next eligible peer if this leader's storage is degraded.
    mutating func yieldOffice(at now: Instant, into effects: inout [Effect]) {
        guard isHampered, let leadership, leadership.transfer == nil, now >= leadership.yieldsAt else {
            return
        }
        let heir = bestSuccessor { peer in
            peer.match >= commit && isHeard(peer, at: now) && !leadership.passedOver.contains(peer.id)
        }
        if let heir { return transferLeadership(to: heir, at: now, into: &effects) }
        // Every peer has been tried or is unreachable.
        let nextTry = now + options.electionTimeout.upperBound * 10
        self.leadership?.isLastResort = true
        self.leadership?.passedOver = []
        self.leadership?.yieldsAt = nextTry
    }

    private func isHeard(_ peer: Progress, at now: Instant) -> Bool {
        peer.lastContact.map { now - $0 < options.electionTimeout.upperBound } ?? false
    }

    /// Delays this node's campaign so that others go first, once per lost leader. Returns whether it did.
    mutating func givesWay(at now: Instant) -> Bool {
        guard isHampered, !hasGivenWay, configuration.voters != [id] else { return false }
        hasGivenWay = true
        electionDeadline = now + options.electionTimeout.upperBound * 2
        return true
    }

    /// Transfers leadership because this leader's link is saturated, provided that the peers form a quorum
    /// without it. The previous leader, which may have had the same problem, is chosen only if no other peer
    /// has all committed entries. A cooldown keeps leadership from flapping when all links are slow.
    mutating func overtaken(at now: Instant, into effects: inout [Effect]) {
        guard let leadership, leadership.transfer == nil, now >= staysUntil else { return }
        let canDoWithout = configuration.quorum.isReached { node in
            leadership.place(of: node).map { isHeard(leadership.peers[$0], at: now) } ?? false
        }
        func isAble(_ peer: Progress) -> Bool {
            peer.match >= commit && isHeard(peer, at: now) && !leadership.passedOver.contains(peer.id)
        }
        let heir = bestSuccessor { isAble($0) && $0.id != predecessor } ?? bestSuccessor(among: isAble)
        guard canDoWithout, let heir else { return }
        transferLeadership(to: heir, isHurried: true, at: now, into: &effects)
    }
}
