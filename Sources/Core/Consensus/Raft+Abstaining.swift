import Primitives

// A node abstains if it may have lost votes or acknowledged entries, because its disk was replaced or it is
// new. It follows the leader and stores the log, but does not count towards any quorum.
// `Consensus.docc/Consensus.md` explains why that is safe.

extension Raft {
    /// Stops abstaining.
    mutating func becomeEligible(at now: Instant, into effects: inout [Effect]) {
        guard abstains else { return }
        abstains = false
        // Send the acknowledgement that this node withheld while abstaining, so that the leader does not
        // resend those entries.
        if role == .follower, let leader, leaderMatchIndex > commit,
            let matchedTerm = log.term(at: leaderMatchIndex)
        {
            let position = LogPosition(index: leaderMatchIndex, term: matchedTerm)
            acknowledge(upTo: leaderMatchIndex, position, to: leader, into: &effects)
        }
        // The election deadline may have passed while the node abstained.
        if electionDeadline <= now { electionDeadline = now + generator.next(in: options.campaignTimeout) }
        let requests = postponedVoteRequests
        postponedVoteRequests = []
        for (request, since) in requests
        where leader == nil && now - since < options.electionTimeout.lowerBound {
            receive(request, at: now, into: &effects)
        }
    }

    /// Defers a vote request that this node would grant if it were not abstaining. A node that has just
    /// started can usually vote soon, so deferring is faster than rejecting and waiting for the candidate to
    /// retry.
    mutating func postpone(_ request: Message, at now: Instant) {
        postponedVoteRequests.removeAll { $0.question.from == request.from }
        postponedVoteRequests.append((request, now))
    }

    /// Steps down and starts abstaining, after a peer has shown that this node lost state.
    mutating func handleStateLost(reportedBy peer: NodeID, at now: Instant, into effects: inout [Effect]) {
        abstains = true
        leaderMatchIndex = .zero
        guard role != .follower else { return }
        let reason: Transition.Reason = role == .preCandidate ? .preVoteLost : .laterTerm(from: peer)
        enter(.follower, term, nil, because: reason, at: now, into: &effects)
    }

    /// Records a vote for this term's leader, unless a vote is already recorded. A node that lost its disk
    /// may have forgotten a vote in this term, and must not vote for another candidate. The recorded vote is
    /// harmless, because the leader has already won.
    mutating func recordVote(for leader: NodeID) {
        guard vote == nil else { return }
        vote = leader
        durability.markHardStateDirty()
    }

    /// Advances the commit index to the leader's, as far as this node's log matches. Acknowledges only
    /// committed entries, so that an abstaining node never helps to commit a new entry.
    mutating func acknowledgeCommitted(
        _ known: LogIndex, to leader: NodeID, into effects: inout [Effect]
    ) {
        commit = max(commit, min(known, leaderMatchIndex))
        let position = LogPosition(index: commit, term: log.term(at: commit) ?? .zero)
        acknowledge(upTo: commit, position, to: leader, into: &effects)
    }
}
