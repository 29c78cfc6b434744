public import Primitives

// An idle group stretches its timeouts, so that a node can host many groups. The timers never stop, so a lost
// wake-up only delays an election. Safety does not depend on timing, because reads use no leases.

extension Raft {
    /// Stretches the timeouts. A follower must repeat this after each heartbeat from its quiescent leader.
    public mutating func quiesce(at now: Instant) {
        guard leader != nil else { return }
        isQuiescent = true
        if role == .follower { electionDeadline = now + generator.next(in: options.quiescentElectionTimeout) }
    }

    /// Restores the usual timeouts. They count from now, because the peers' silence so far was expected.
    public mutating func wake(at now: Instant) {
        guard isQuiescent else { return }
        (isQuiescent, wokeAt) = (false, now)
        leadership?.nextHeartbeat = now
        if isPlanted(.wakeKeepsLongTimeout) { return }
        electionDeadline = min(electionDeadline, now + generator.next(in: options.electionTimeout))
    }

    /// Whether the node's view of the leadership may be older than the usual timeouts allow: it is quiescent,
    /// or has not heard from its leader, or as leader from a quorum, since it woke.
    public func isUnconfirmed(at now: Instant) -> Bool {
        if isQuiescent { return true }
        guard wokeAt > .zero, now - wokeAt < options.electionTimeout.upperBound * 2, leader != nil else {
            return false
        }
        guard let leadership else { return leaderContact.map { $0 < wokeAt } ?? true }
        return !configuration.quorum.isReached { node in
            node == id
                || leadership.peerIndex(of: node).flatMap { leadership.peers[$0].lastContact } ?? .zero
                    >= wokeAt
        }
    }
}
