import Consensus
import Primitives

// Terms and votes (thesis 3.4, 3.6.1, 9.6).

extension ModelChecker.Invariants {
    static let monotonicity = StepInvariant(
        name: "never back",
        summary: "Term and commit index never decrease while a node runs, and a crash reverts them only to "
            + "their values on disk; a vote never changes within a term."
    ) { turn in
        let after = turn.member.raft
        let isCrash = turn.action.kind == .crash
        let before = isCrash ? turn.before.disk.hardState : turn.before.raft.hardState
        if after.term < before.term {
            return "a node's term decreased from \(before.term); its state is now \(after)"
        }
        if after.commit < before.commit {
            return "a node's commit index decreased from \(before.commit); its state is now \(after)"
        }
        if after.term == before.term, let vote = before.vote, after.vote != vote {
            return "a node changed its vote for \(vote) within term \(after.term); its state is now \(after)"
        }
        return nil
    }

    static let leaderDoesNotVote = MessageInvariant(
        name: "leader votes for itself",
        summary: "A leader does not vote for another candidate in the term it leads."
    ) { message, member in
        guard case .voteResponse(let response) = message.body, response.granted, !response.isPreVote,
            member.raft.role == .leader, member.raft.term == message.term
        else { return nil }
        return "the leader of a term granted its vote to another candidate in that term: \(message)"
    }

    static let electionRestriction = StepInvariant(
        name: "up-to-date vote",
        summary: "A node grants a vote or pre-vote only to a candidate whose log is at least as up to date "
            + "as its own: the last entry has a later term, or the same term and at least the same "
            + "index."
    ) { turn in
        guard let message = turn.message, case .voteRequest(let request) = message.body else { return nil }
        let own = turn.before.raft.lastPosition
        let isUpToDate =
            request.last.term > own.term
            || (request.last.term == own.term && request.last.index >= own.index)
        if isUpToDate { return nil }
        // The candidate's log is behind, so it must not get a new vote or a pre-vote. Repeating an earlier
        // vote for it is allowed.
        let isNewVote = turn.member.raft.vote == message.from && turn.before.raft.vote != message.from
        let isPreVoteGrant = turn.producedMessages.contains { reply in
            if case .voteResponse(let response) = reply.body {
                return response.isPreVote && response.granted
            }
            return false
        }
        guard isNewVote && turn.member.raft.term == message.term || isPreVoteGrant else { return nil }
        return "\(message) is granted although the voter's log ends at \(own)"
    }

    static let preVoteChangesNothing = StepInvariant(
        name: "pre-vote without effect",
        summary: "A pre-vote request changes no term, vote, leader or log, writes nothing, and changes no "
            + "role except to follower."
    ) { turn in
        guard let message = turn.message, case .voteRequest(let request) = message.body, request.isPreVote,
            !turn.before.isMidTurn
        else { return nil }
        let (before, after) = (turn.before.raft, turn.member.raft)
        let isSame =
            before.hardState == after.hardState && before.leader == after.leader
            && before.lastPosition == after.lastPosition && before.durableIndex == after.durableIndex
        let mayBeRole = before.role == after.role || (before.role == .preCandidate && after.role == .follower)
        return isSame && mayBeRole && !turn.hasWrittenState
            ? nil
            : """
            the pre-vote request \(message) caused a disk write or a state change: the receiver went from \
            \(before) to \(after)
            """
    }

    static let electedByQuorum = StateInvariant(
        name: "elected by a quorum",
        summary:
            """
            For every leader, a majority of nodes have on disk either a vote for that leader in its term, or \
            a later term.
            """
    ) { nodes, changed, _ in
        let leader = nodes[changed]
        guard leader.role == .leader else { return nil }
        var votes = 0
        for node in nodes
        where node.durableTerm > leader.term
            || (node.durableTerm == leader.term && node.durableVote == changed + 1)
        {
            votes += 1
        }
        if votes > nodes.count / 2 { return nil }
        return
            """
            node \(changed + 1) leads in term \(leader.term) with votes from only \(votes) of \(nodes.count) \
            nodes
            """
    }
}
