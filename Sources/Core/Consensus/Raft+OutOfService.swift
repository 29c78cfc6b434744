public import Primitives

// A node whose state machine can't be trusted must not lead: a leader fires timers and sends snapshots from
// its state. Its log and its promises are unaffected, so it still votes and acknowledges entries.

extension Raft {
    /// Sets ``outOfServicePeers``.
    public mutating func avoid(_ peers: [NodeID]) { outOfServicePeers = peers }

    /// Gives up leadership or a candidacy, and never campaigns again.
    mutating func leaveService(at now: Instant, into effects: inout [Effect]) {
        isOutOfService = true
        switch role {
        case .follower: break
        case .preCandidate: enter(.follower, term, nil, because: .preVoteLost, at: now, into: &effects)
        case .candidate: enter(.follower, term, nil, because: .electionLost, at: now, into: &effects)
        case .leader:
            // It does not wait for the transfer: if the hint is lost, an election timeout does the same.
            if let successor = bestSuccessor(),
                leadership?.peers.first(where: { $0.id == successor })?.match
                    == log.lastIndex
            {
                send(.timeoutNow, to: successor, into: &effects)
            }
            enter(.follower, term, nil, because: .outOfService, at: now, into: &effects)
        }
    }
}
