public import Primitives

// A node whose state machine can't be trusted must not lead, because a leader fires timers and sends
// snapshots from its state. Its log and hard state are unaffected, so it still votes and acknowledges
// entries. If it alone has the newest entries, it leads just long enough to replicate them.

extension Raft {
    /// Sets ``outOfServicePeers``.
    public mutating func setOutOfServicePeers(_ peers: [NodeID]) { outOfServicePeers = peers }

    /// Records that this out-of-service node rejected a candidate with an older log. If such rejections
    /// continue for twice the longest election timeout, this node assumes that no healthy node can win.
    mutating func recordBlockedElection(at now: Instant) {
        let since = blocksElectionsSince ?? now
        blocksElectionsSince = since
        if now - since >= options.electionTimeout.upperBound * 2 { mustReplicateLog = true }
    }

    /// Transfers leadership from an out-of-service leader once a successor has the whole log.
    mutating func transferOnceReplicated(at now: Instant, into effects: inout [Effect]) {
        guard bestSuccessor(among: { [last = log.lastIndex] in $0.match == last }) != nil else { return }
        leaveService(at: now, into: &effects)
    }

    /// Marks this node as out of service, and gives up its leadership or candidacy.
    mutating func leaveService(at now: Instant, into effects: inout [Effect]) {
        isOutOfService = true
        (blocksElectionsSince, mustReplicateLog) = (nil, false)
        switch role {
        case .follower: break
        case .preCandidate: enter(.follower, term, nil, because: .preVoteLost, at: now, into: &effects)
        case .candidate: enter(.follower, term, nil, because: .electionLost, at: now, into: &effects)
        case .leader:
            // Don't wait for the transfer to finish. If the TimeoutNow message is lost, the peers elect a new
            // leader after an election timeout anyway.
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
