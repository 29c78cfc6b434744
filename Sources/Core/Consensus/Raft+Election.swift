import Primitives

// Elections: thesis 3.4, with pre-vote (9.6) and leader stickiness (4.2.3).

extension Raft {
    /// Whether the node may campaign. Learners, non-members, abstaining nodes and nodes that lack committed
    /// entries may not.
    var isPromotable: Bool {
        (configuration.isVoter(id) || mayBeNeeded) && !abstains
            && log.last.isAtLeastAsUpToDate(as: commitFloor) && coversLostTail(log.last)
            && (!isOutOfService || mustReplicateLog)
    }

    /// Whether this node may be needed to commit the configuration that removes its vote. Thesis 4.2.2: "a
    /// server that is not part of its own latest configuration should still start new elections, as it might
    /// still be needed until the Cnew entry is committed". It may lead until then, but counts in no quorum.
    private var mayBeNeeded: Bool {
        configurationIndex > commit && configurations.dropLast().last?.configuration.isVoter(id) == true
    }

    /// Whether a candidate whose log ends at `last` is up to date enough for this node's vote.
    private func isUpToDate(_ last: LogPosition) -> Bool {
        last.isAtLeastAsUpToDate(as: log.last) && last.isAtLeastAsUpToDate(as: commitFloor)
            && coversLostTail(last)
    }

    /// Whether the node had contact with a leader so recently that it should reject other candidates.
    func hasRecentLeaderContact(at now: Instant) -> Bool {
        if role == .leader { return true }
        if isPlanted(.forgetsLiveLeader) { return false }
        guard leader != nil, let leaderContact else { return false }
        return now - max(leaderContact, wokeAt) < options.electionTimeout.lowerBound
    }

    /// Thesis, figure 3.1: "If election timeout elapses without receiving AppendEntries RPC from current
    /// leader or granting vote to candidate: convert to candidate". "If election timeout elapses: start new
    /// election".
    mutating func electionTimeout(at now: Instant, into effects: inout [Effect]) {
        if deferCampaign(at: now) { return }
        var reason = Transition.Reason.electionTimeout
        if role != .follower { reason = .electionUndecided }
        if isLeaderDisconnected, let leader { reason = .leaderDisconnected(leader) }
        startPreVote(because: reason, at: now, into: &effects)
    }

    /// Thesis 9.6: "a candidate only increments its term if it first learns from a majority of the cluster
    /// that they would be willing to grant the candidate their votes".
    private mutating func startPreVote(
        because reason: Transition.Reason, at now: Instant, into effects: inout [Effect]
    ) {
        enter(.preCandidate, term, nil, because: reason, at: now, into: &effects)
        electionDeadline = now + generator.next(in: options.campaignTimeout) + syncLatency.allowance
        candidacy = Candidacy(isPreVote: true)
        requestVotes(isPreVote: true, isTransfer: false, into: &effects)
        countVote(true, from: id, at: now, into: &effects)
    }

    /// Thesis, figure 3.1: "On conversion to candidate, start election: increment currentTerm, vote for self,
    /// reset election timer, send RequestVote RPCs to all other servers". The vote is counted, and the
    /// requests are sent, once the vote is durable.
    mutating func startElection(
        because reason: Transition.Reason, isTransfer: Bool, at now: Instant, into effects: inout [Effect]
    ) {
        guard term.next.rawValue < Message.limit else { return }
        predecessor = isTransfer ? leader : nil
        enter(.candidate, term.next, nil, because: reason, at: now, into: &effects)
        vote = id
        // Votes take as long as the heartbeats for which an operator has raised the election timeout.
        let increase: Instant.TimeAmount = max(
            .zero, options.electionTimeout.lowerBound - options.campaignTimeout.upperBound)
        electionDeadline =
            now + generator.next(in: options.campaignTimeout) + increase + syncLatency.allowance * 2
        candidacy = Candidacy(isPreVote: false)
        requestVotes(isPreVote: false, isTransfer: isTransfer, into: &effects)
    }

    private mutating func requestVotes(isPreVote: Bool, isTransfer: Bool, into effects: inout [Effect]) {
        let request = VoteRequest(last: log.last, isPreVote: isPreVote, isTransfer: isTransfer)
        for node in configuration.members where node != id && configuration.isVoter(node) {
            if isPreVote {
                send(.voteRequest(request), to: node, term: term.next, into: &effects)
            } else {
                sendWhenDurable(.voteRequest(request), to: node)
            }
        }
    }

    /// Counts a granted or rejected vote, including the node's own.
    mutating func countVote(_ granted: Bool, from node: NodeID, at now: Instant, into effects: inout [Effect])
    {
        guard candidacy != nil, configuration.isVoter(node) else { return }
        candidacy?.record(granted, from: node)
        guard let candidacy else { return }
        if !candidacy.isPreVote, node != id {
            recordPeerState(node, LastKnownPeerState(term: term, hasVoted: granted))
        }
        let quorum = configuration.quorum
        if candidacy.isWon(quorum) {
            if candidacy.isPreVote {
                startElection(because: .preVoteWon, isTransfer: false, at: now, into: &effects)
            } else {
                // Thesis, figure 3.1: "If votes received from majority of servers: become leader".
                becomeLeader(at: now, into: &effects)
            }
        } else if candidacy.isLost(quorum) {
            let reason: Transition.Reason = candidacy.isPreVote ? .preVoteLost : .electionLost
            enter(.follower, term, nil, because: reason, at: now, into: &effects)
        }
    }

    /// Handles a granted pre-vote.
    mutating func receivePreVoteGrant(_ message: Message, at now: Instant, into effects: inout [Effect]) {
        guard candidacy?.isPreVote == true, message.term == term.next else { return }
        countVote(true, from: message.from, at: now, into: &effects)
    }

    /// Responds to a pre-vote request without changing the term or the vote.
    mutating func receivePreVoteRequest(
        _ request: VoteRequest, _ message: Message, at now: Instant, into effects: inout [Effect]
    ) {
        let granted = message.term > term && !hasRecentLeaderContact(at: now) && isUpToDate(request.last)
        if isOutOfService, !hasRecentLeaderContact(at: now), !isUpToDate(request.last) {
            recordBlockedElection(at: now)
        }
        if granted && abstains { return postpone(message, at: now) }
        let body = Message.Body.voteResponse(VoteResponse(granted: granted, isPreVote: true))
        guard granted else { return send(body, to: message.from, into: &effects) }
        if isPlanted(.preVoteTakesVote) { vote = message.from }
        // If two nodes run a pre-vote for the same term, one of them withdraws, so that they don't split the
        // vote.
        if role == .preCandidate && message.term == term.next
            && (request.last != log.last || message.from > id)
        {
            enter(.follower, term, nil, because: .preVoteLost, at: now, into: &effects)
            electionDeadline = now + generator.next(in: options.campaignTimeout) + syncLatency.allowance
        }
        // A follower delays its own campaign after it grants a pre-vote.
        if role == .follower {
            electionDeadline = max(electionDeadline, now + options.disconnectDelay.upperBound)
        }
        send(body, to: message.from, term: message.term, into: &effects)
    }

    /// Thesis, figure 3.1: "If votedFor is null or candidateId, and candidate's log is at least as up-to-date
    /// as receiver's log, grant vote".
    mutating func receiveVoteRequest(
        _ request: VoteRequest, from candidate: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        recordPeerState(candidate, LastKnownPeerState(term: term))
        var canVote = vote == candidate || (vote == nil && leader == nil)
        if isPlanted(.votesTwice) { canVote = true }
        var mayGrant = canVote && isUpToDate(request.last)
        if abstains && mayGrant {
            let query = Message(from: candidate, to: id, term: term, body: .voteRequest(request))
            return postpone(query, at: now)
        }
        if isPlanted(.leaderVotes), role == .leader { mayGrant = true }
        guard mayGrant else {
            let rejection = VoteResponse(granted: false, isPreVote: false)
            send(.voteResponse(rejection), to: candidate, into: &effects)
            if request.isTransfer && canVote {
                campaignInsteadOfTransferee(candidate, at: now, into: &effects)
            }
            return
        }
        if role == .preCandidate {
            enter(.follower, term, nil, because: .preVoteLost, at: now, into: &effects)
        }
        if vote == nil {
            vote = candidate
            durability.markHardStateDirty()
        }
        electionDeadline = now + generator.next(in: options.electionTimeout) + syncLatency.allowance
        // Thesis, figure 3.1: currentTerm and votedFor are "updated on stable storage before responding to
        // RPCs".
        let grant = Message.Body.voteResponse(VoteResponse(granted: true, isPreVote: false))
        if isPlanted(.voteNotAwaited), durability.term == term {
            return send(grant, to: candidate, into: &effects)
        }
        if durability.term == term && durability.vote == vote {
            send(grant, to: candidate, into: &effects)
        } else {
            sendWhenDurable(grant, to: candidate)
        }
    }

    /// Starts an election now, in place of `transferee`. A leader with a saturated link chose `transferee` as
    /// its successor, but that node's log is behind this node's. If it lost, the old leader could be
    /// re-elected.
    private mutating func campaignInsteadOfTransferee(
        _ transferee: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard role == .follower, isPromotable, !isStorageDegraded, now >= saturationCooldownEnd else {
            return
        }
        startPreVote(because: .transfereeBehind(transferee), at: now, into: &effects)
    }

    private mutating func becomeLeader(at now: Instant, into effects: inout [Effect]) {
        enter(.leader, term, id, because: .electionWon, at: now, into: &effects)
        (fetch, lostTail) = (nil, nil)
        // Thesis, figure 3.1: "nextIndex[]: initialized to leader last log index + 1", "matchIndex[]:
        // initialized to 0".
        let next = log.lastIndex.next
        leadership = Leadership(
            since: now, termStart: next, peers: [], nextHeartbeat: now + options.heartbeatInterval)
        trackPeers(next: next)
        // Thesis 6.4: "Raft handles this by having each leader commit a blank no-op entry into the log at the
        // start of its term." The append that carries the no-op also serves as the initial heartbeat of
        // figure 3.1.
        append(.noop, payload: [])
    }

    /// Updates the tracked peers to match the configuration.
    mutating func trackPeers(next: LogIndex) {
        guard let old = leadership?.peers else { return }
        var peers: [Progress] = []
        for node in configuration.members where node != id {
            let isLearner = !configuration.isVoter(node)
            var peer = old.first { $0.id == node } ?? Progress(id: node, isLearner: isLearner, next: next)
            peer.isLearner = isLearner
            peers.append(peer)
        }
        if isPlanted(.leadsRemovedMembers) {
            peers += old.filter { peer in !peers.contains { $0.id == peer.id } }
            peers.sort { $0.id < $1.id }
        }
        leadership?.peers = peers
        leadership?.mayCommit = true
    }

    /// Handles the closing of the connections to `node`. If `node` is the leader, it has probably stopped, so
    /// this node campaigns early and stops rejecting other candidates. If the leader is still running, the
    /// pre-vote is harmless.
    mutating func peerDisconnected(_ node: NodeID, at now: Instant) {
        peerUnreachable(node)
        guard role == .follower, node == leader, isPromotable, !isLeaderDisconnected else { return }
        leaderContact = nil
        isLeaderDisconnected = true
        electionDeadline = min(electionDeadline, now + generator.next(in: options.disconnectDelay))
    }

    /// Records that a message to `node` was lost.
    mutating func peerUnreachable(_ node: NodeID) {
        guard let peerIndex = leadership?.peerIndex(of: node) else { return }
        leadership?.peers[peerIndex].unreachable()
    }
}
