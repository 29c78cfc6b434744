package import Primitives

// The leader's side of replication: sending entries, handling responses and advancing the commit index.

extension Raft {
    /// Sends each peer as many entries as its flow control allows.
    mutating func replicateToAll(at now: Instant, into effects: inout [Effect]) {
        guard let count = leadership?.peers.count else { return }
        for peerIndex in 0..<count { replicate(to: peerIndex, at: now, into: &effects) }
    }

    /// Thesis, figure 3.1: "If last log index ≥ nextIndex for a follower: send AppendEntries RPC with log
    /// entries starting at nextIndex"; pipelined as in 10.2.1.
    private mutating func replicate(to peerIndex: Int, at now: Instant, into effects: inout [Effect]) {
        while true {
            switch nextStep(for: peerIndex) {
            case .wait: return
            case .snapshot: return sendSnapshot(to: peerIndex, at: now, into: &effects)
            case .probe(let replicate):
                effects.append(.replicate(replicate))
                leadership?.peers[peerIndex].commitSent = min(commit, replicate.range.upperBound.previous)
                leadership?.peers[peerIndex].sentProbe(at: now)
                return
            case .stream(let replicate, let bytes, let sizeIsKnown):
                effects.append(.replicate(replicate))
                let end = replicate.range.upperBound
                leadership?.peers[peerIndex].commitSent = min(commit, end.previous)
                leadership?.peers[peerIndex].sent(upTo: end, bytes: bytes, sizeIsKnown: sizeIsKnown, at: now)
            }
        }
    }

    private enum ReplicationStep {
        case wait
        case snapshot
        case probe(Replicate)
        case stream(Replicate, bytes: Int, sizeIsKnown: Bool)
    }

    /// Decides what to send to the peer at `peerIndex`. This is a separate function, so that its copy of the
    /// peer's `Progress` is released before the caller mutates the original.
    private func nextStep(for peerIndex: Int) -> ReplicationStep {
        guard let peer = leadership?.peers[peerIndex], mayReplicate(to: peer) else { return .wait }
        guard let previousTerm = log.term(at: peer.next.previous) else { return .snapshot }
        var end = min(log.lastIndex.next, peer.next + UInt64(options.maxEntriesPerAppend))
        let sizedEnd = sizes.end(from: peer.next, notBeyond: end, limit: options.maxBytesPerAppend)
        if let sizedEnd { end = sizedEnd }
        let replicate = Replicate(
            to: peer.id, term: term, previous: LogPosition(index: peer.next.previous, term: previousTerm),
            range: peer.next..<end, commit: commit, maxBytes: options.maxBytesPerAppend)
        if peer.state == .probe { return .probe(replicate) }
        let bytes = sizedEnd == nil ? options.maxBytesPerAppend : sizes.bytes(in: replicate.range)
        // A lagging peer's entries also wait for this node's disk, so catching up needs a longer pipeline.
        let limit: Int = options.maxBytesInFlight * (syncLatency.allowance > .zero ? 2 : 1)
        let fitsWindow = peer.window.isEmpty || peer.window.bytes + bytes <= limit
        return fitsWindow ? .stream(replicate, bytes: bytes, sizeIsKnown: sizedEnd != nil) : .wait
    }

    private func mayReplicate(to peer: Progress) -> Bool {
        switch peer.state {
        case .probe: peer.awaitingSince == nil && peer.match < log.lastIndex
        case .replicate:
            peer.next <= log.lastIndex && peer.window.count < options.maxAppendsInFlight
                && !peer.window.hasUnknownSize
        case .snapshot: false
        }
    }

    /// Handles a peer's response to an append or a snapshot reference.
    mutating func receiveAppendResponse(
        _ response: AppendResponse, from node: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard let peerIndex = leadership?.peerIndex(of: node) else { return }
        leadership?.peers[peerIndex].recordContact(at: now)
        switch response.outcome {
        case .matched(let index):
            guard index <= log.lastIndex else {
                // The peer has entries from another leader of this term, and needs a fingerprint to see that.
                if log.lastIndex == leadership?.termStart { append(.noop, payload: []) }
                return
            }
            // Thesis, figure 3.1: "If successful: update nextIndex and matchIndex for follower".
            let isInLog = log.term(at: index) != nil
            let advanced = leadership?.peers[peerIndex].matched(index, isInLog: isInLog, at: now) ?? false
            if advanced && index > commit { leadership?.mayCommit = true }
            if advanced { continueTransfer(with: node, into: &effects) }
        case .rejected(let hint, let last):
            // "If AppendEntries fails because of log inconsistency: decrement nextIndex and retry". Skip all
            // entries that can't match: the follower's hint is the last position that can (paper, section
            // 5.3).
            let retry = log.lastPosition(notAfter: hint).index.next
            if last == AppendResponse.stateLost {
                leadership?.peers[peerIndex].lostState(previous: response.previous.index, retry: retry)
            }
            leadership?.peers[peerIndex].rejected(previous: response.previous.index, retry: retry)
        }
    }

    /// Handles a heartbeat response. It shows that the peer is alive, so appends that have been
    /// unacknowledged for too long are treated as lost.
    mutating func receiveHeartbeatResponse(
        round: UInt64, from node: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard let peerIndex = leadership?.peerIndex(of: node), let latestRound = leadership?.reads.number
        else { return }
        leadership?.peers[peerIndex].recordContact(at: now)
        // An append may wait for a read from this node's log, and then for the peer's sync.
        let timeout = options.heartbeatInterval * 2 + syncLatency.allowance * 2
        leadership?.peers[peerIndex].retryIfTimedOut(timeout, at: now)
        // Cap the round number, because a peer can't acknowledge a heartbeat round that has not begun.
        leadership?.peers[peerIndex].acknowledged(round: min(round, latestRound))
        finishReads(into: &effects)
    }

    /// Thesis, figure 3.1: "If there exists an N such that N > commitIndex, a majority of matchIndex[i] ≥ N,
    /// and log[N].term == currentTerm: set commitIndex = N". The leader's own match index is its durable
    /// index.
    package mutating func advanceLeaderCommit(at now: Instant, into effects: inout [Effect]) {
        guard let leadership, leadership.mayCommit else { return }
        self.leadership?.mayCommit = false
        let quorumIndex = configuration.quorum.greatest { node in
            if isPlanted(.leaderCountsUnsynced), node == id { return log.lastIndex }
            if node == id { return durability.index }
            guard let peerIndex = leadership.peerIndex(of: node) else { return LogIndex.zero }
            if isPlanted(.commitsWithoutQuorum) { return log.lastIndex }
            return leadership.peers[peerIndex].match
        }
        guard let quorumIndex, quorumIndex > commit else { return }
        var isOfCurrentTerm = log.term(at: quorumIndex) == term
        if isPlanted(.commitsOldTerm) { isOfCurrentTerm = true }
        guard isOfCurrentTerm else { return }
        commit = quorumIndex
        // Thesis 4.2.2: "a leader that is removed from the configuration steps down once the Cnew entry is
        // committed".
        if configurationIndex <= commit && !configuration.isVoter(id) {
            enter(.follower, term, nil, because: .removed, at: now, into: &effects)
        }
    }

    /// Sends the new commit index to each peer that has the entries but has not been sent that index.
    mutating func sendCommitUpdates(into effects: inout [Effect]) {
        guard let count = leadership?.peers.count else { return }
        for peerIndex in 0..<count {
            guard let peer = leadership?.peers[peerIndex], peer.commitSent < min(peer.match, commit) else {
                continue
            }
            sendHeartbeat(to: peerIndex, into: &effects)
        }
    }

    private mutating func sendHeartbeat(to peerIndex: Int, into effects: inout [Effect]) {
        guard let peer = leadership?.peers[peerIndex], let round = leadership?.reads.number else { return }
        var known = min(peer.match, commit)
        if isPlanted(.heartbeatTellsAll) { known = commit }
        leadership?.peers[peerIndex].commitSent = max(peer.commitSent, known)
        let heartbeat = Heartbeat(commit: known, round: round, leaderCommit: commit)
        send(.heartbeat(heartbeat), to: peer.id, into: &effects)
    }

    /// Sends the peers a heartbeat that carries the latest ReadIndex round number. In a large cluster, a
    /// learner gets only every few periodic ones, which is still once per election timeout.
    mutating func sendHeartbeats(isPeriodic: Bool, into effects: inout [Effect]) {
        guard let count = leadership?.peers.count else { return }
        guard count > options.maxPeersWithAllHeartbeats else {
            for peerIndex in 0..<count { sendHeartbeat(to: peerIndex, into: &effects) }
            return
        }
        let ratio = options.electionTimeout.lowerBound.nanoseconds / options.heartbeatInterval.nanoseconds
        if isPeriodic { leadership?.heartbeatCount += 1 }
        let isLearnersTurn = isPeriodic && (leadership?.heartbeatCount ?? 0) % max(1, ratio - 1) == 0
        for peerIndex in 0..<count where isLearnersTurn || leadership?.peers[peerIndex].isLearner == false {
            sendHeartbeat(to: peerIndex, into: &effects)
        }
    }

    /// Handles the leader's deadline.
    mutating func leaderTimeout(at now: Instant, into effects: inout [Effect]) {
        expireTransfer(at: now, into: &effects)
        transferIfDegraded(at: now, into: &effects)
        guard let due = leadership?.nextHeartbeat, now >= due else { return }
        // Thesis 6.2: "a leader in Raft steps down if an election timeout elapses without a successful round
        // of heartbeats to a majority of its cluster".
        var hasQuorum = hasQuorumContact(at: now)
        if isPlanted(.leadsWithoutQuorum) { hasQuorum = true }
        guard hasQuorum else {
            return enter(.follower, term, nil, because: .quorumLost, at: now, into: &effects)
        }
        let nextHeartbeat =
            now + (isQuiescent ? options.quiescentHeartbeatInterval : options.heartbeatInterval)
        leadership?.nextHeartbeat = nextHeartbeat
        sendHeartbeats(isPeriodic: true, into: &effects)
        resumeTransfer(into: &effects)
    }

    private func hasQuorumContact(at now: Instant) -> Bool {
        guard let leadership else { return false }
        let timeout = isQuiescent ? options.quiescentElectionTimeout : options.electionTimeout
        return configuration.quorum.isReached { node in
            if node == id { return true }
            guard let peerIndex = leadership.peerIndex(of: node) else { return false }
            let contact = leadership.peers[peerIndex].lastContact ?? leadership.since
            return now - max(contact, wokeAt) < timeout.upperBound
        }
    }
}
