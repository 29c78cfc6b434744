import Primitives

// Linearizable reads without entries in the log (thesis 6.4).

extension Raft {
    /// Starts a local read.
    mutating func read(_ token: UInt64, into effects: inout [Effect]) {
        if role == .leader { return addRead(ReadRounds.Request(from: nil, token: token), into: &effects) }
        // The leader takes a read index request as proof that the sender has seen no newer leader. An
        // abstaining node may have forgotten a newer leader, so it must not send the request.
        guard role == .follower, leader != nil, !abstains, forwardedReads.count < options.maxPendingReads
        else {
            return effects.append(.readFailed(token: token))
        }
        forwardedReads.add(token)
    }

    /// Handles a follower's read index request.
    mutating func receiveReadIndexRequest(_ token: UInt64, from node: NodeID, into effects: inout [Effect]) {
        guard role == .leader else {
            return send(.readIndexResponse(token: token, index: nil), to: node, into: &effects)
        }
        // The request shows that the follower was still in this term after its reads began. If the follower
        // and this leader form a quorum, no newer leader had been elected by then, so this leader's commit
        // index covers every acknowledged write. No heartbeat round is needed.
        var formQuorum = configuration.quorum.isReached { $0 == id || $0 == node }
        if isPlanted(.answersQuestionAlone) { formQuorum = true }
        if isReady, formQuorum {
            return send(.readIndexResponse(token: token, index: commit), to: node, into: &effects)
        }
        addRead(ReadRounds.Request(from: node, token: token), into: &effects)
    }

    private mutating func addRead(_ request: ReadRounds.Request, into effects: inout [Effect]) {
        guard let count = leadership?.reads.count, count < options.maxPendingReads else {
            return respond(request, nil, into: &effects)
        }
        leadership?.reads.add(request)
    }

    /// Called on flush: a leader starts a heartbeat round for the waiting reads, and a follower forwards them
    /// to its leader.
    mutating func beginReads(at now: Instant, into effects: inout [Effect]) {
        if let leader,
            let number = forwardedReads.takeGroup(deadline: now + options.electionTimeout.upperBound)
        {
            return send(.readIndexRequest(token: number), to: leader, into: &effects)
        }
        guard let count = leadership?.reads.count, count > 0 else { return }
        // Thesis 6.4: "If the leader has not yet marked an entry from its current term committed, it waits
        // until it has done so. […] The leader saves its current commit index in a local variable readIndex."
        // A membership change may have shrunk the quorum enough to confirm the current round.
        finishReads(into: &effects)
        var hasCommittedInTerm = isReady
        if isPlanted(.readsBeforeNoop) { hasCommittedInTerm = true }
        guard hasCommittedInTerm, leadership?.reads.canBegin == true else { return }
        leadership?.reads.begin(at: commit)
        // "The leader needs to make sure it hasn't been superseded by a newer leader of which it is unaware.
        // It issues a new round of heartbeats and waits for their acknowledgments from a majority of the
        // cluster."
        sendHeartbeats(isPeriodic: false, into: &effects)
        finishReads(into: &effects)
    }

    /// Completes the reads that wait for the current heartbeat round, if a quorum has acknowledged that
    /// round.
    mutating func finishReads(into effects: inout [Effect]) {
        guard isRoundConfirmed, let index = leadership?.reads.index else { return }
        for request in leadership?.reads.takeInFlight() ?? [] { respond(request, index, into: &effects) }
    }

    private var isRoundConfirmed: Bool {
        guard let leadership, leadership.reads.isInFlight else { return false }
        var round = leadership.reads.number
        if isPlanted(.oldRoundCounts) { round -= 1 }
        if isPlanted(.readsWithoutRound) { return true }
        if isPlanted(.oneAnswerConfirmsRound) { return leadership.peers.contains { $0.round >= round } }
        return configuration.quorum.isReached { node in
            if node == id { return true }
            guard let peerIndex = leadership.peerIndex(of: node) else { return false }
            return leadership.peers[peerIndex].round >= round
        }
    }

    private mutating func respond(
        _ request: ReadRounds.Request, _ index: LogIndex?, into effects: inout [Effect]
    ) {
        if let node = request.from {
            send(.readIndexResponse(token: request.token, index: index), to: node, into: &effects)
        } else if let index {
            effects.append(.readReady(token: request.token, index: index))
        } else {
            effects.append(.readFailed(token: request.token))
        }
    }

    /// Handles the leader's read index response. No term check is needed, because a term change fails all
    /// forwarded reads.
    mutating func receiveReadIndexResponse(
        _ number: UInt64, _ index: LogIndex?, from node: NodeID, into effects: inout [Effect]
    ) {
        guard role == .follower, node == leader, let tokens = forwardedReads.remove(number) else { return }
        for token in tokens {
            effects.append(index.map { .readReady(token: token, index: $0) } ?? .readFailed(token: token))
        }
    }
}
