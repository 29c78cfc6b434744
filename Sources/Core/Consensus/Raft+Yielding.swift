import Primitives

// A node whose disk has no room, or does not answer, can follow as far as that goes, but should not lead: so
// it hands over to the others in turn, and lets them stand first. It leads all the same if none of them does.
// A leader whose line can't carry what is written hands over, too.

extension Raft {
    /// The disk keeps the node from its part, or does so no longer.
    mutating func hampered(_ isHampered: Bool, at now: Instant, into effects: inout [Effect]) {
        guard isHampered != self.isHampered else { return }
        self.isHampered = isHampered
        hasGivenWay = false
        leadership?.passedOver = []
        leadership?.isLastResort = false
        leadership?.yieldsAt = now
        yieldOffice(at: now, into: &effects)
    }

    /// Begins to hand over to the next peer that may take it, if this node should not lead.
    mutating func yieldOffice(at now: Instant, into effects: inout [Effect]) {
        guard isHampered, let leadership, leadership.transfer == nil, now >= leadership.yieldsAt else {
            return
        }
        let heir = bestSuccessor { peer in
            peer.match >= commit && isHeard(peer, at: now) && !leadership.passedOver.contains(peer.id)
        }
        if let heir { return transferLeadership(to: heir, at: now, into: &effects) }
        // All have had their turn, or can't be reached.
        let nextTry = now + options.electionTimeout.upperBound * 10
        self.leadership?.isLastResort = true
        self.leadership?.passedOver = []
        self.leadership?.yieldsAt = nextTry
    }

    private func isHeard(_ peer: Progress, at now: Instant) -> Bool {
        peer.lastContact.map { now - $0 < options.electionTimeout.upperBound } ?? false
    }

    /// Whether the node lets the others stand for election first. It does so once for each leader it loses.
    mutating func givesWay(at now: Instant) -> Bool {
        guard isHampered, !hasGivenWay, configuration.voters != [id] else { return false }
        hasGivenWay = true
        electionDeadline = now + options.electionTimeout.upperBound * 2
        return true
    }

    /// The leader's line can't carry what is written: if the others can do without this node, one of them
    /// takes over; the one that handed over to it, perhaps for the same reason, only if no other holds what
    /// is committed. It may be no better off: so that leadership doesn't go to and fro where all lines are
    /// thin, a node does this once in a long time.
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
