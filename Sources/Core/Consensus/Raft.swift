public import Primitives

/// One node's state in the Raft consensus algorithm (Ongaro, "Consensus: Bridging Theory and Practice",
/// 2014).
///
/// A deterministic value type without I/O or a clock: it consumes events and emits effects. In each loop
/// iteration the caller steps all pending events, flushes once, and performs the effects in order.
/// `Consensus.docc/Consensus.md` lists the differences from the thesis.
public struct Raft: Sendable {
    package let options: Options
    var generator: SeededRandom
    private let addressOnly = AddressOnlyMarker()

    /// The node's current role.
    public internal(set) var role = Role.follower
    /// The current term. Never decreases.
    public internal(set) var term: Term
    /// The candidate that the node voted for in this term.
    public internal(set) var vote: NodeID?
    /// The last index known to be committed. Never decreases. Invariant: `snapshot.position.index <= commit
    /// <= lastIndex`.
    public internal(set) var commit: LogIndex
    /// The commit index last reported to the caller.
    var announcedCommit: LogIndex
    /// The leader of this term, if known.
    public internal(set) var leader: NodeID?

    /// The terms of the log's entries. Invariant: the log begins at or before the snapshot's position, and
    /// ends at or after the commit index.
    var log: LogTerms
    var sizes: LogSizes
    var durability: Durability
    /// The newest durable checkpoint.
    public internal(set) var snapshot: SnapshotReference
    /// The configurations in the log, in ascending index order. The first is committed, so log truncation
    /// never removes it.
    var configurations: [IndexedConfiguration]

    /// When to start or retry a pre-vote. Unused by a leader.
    var electionDeadline: Instant
    /// The time of the last contact with the leader, which makes this node reject vote requests for a while.
    /// Nil if there is no such contact to consider.
    var leaderContact: Instant?
    var syncLatency: SyncLatency = SyncLatency()
    /// Whether the node may have lost votes or acknowledged entries; see ``Restored/abstains``.
    public internal(set) var abstains: Bool
    /// The last position that the node may have acknowledged before its final disk write was found
    /// incomplete. It elects no log that ends earlier. Nil once it matches a leader's log that far.
    public internal(set) var lostTail: LogPosition?
    /// A committed index at which a leader's log differs from this one. The caller must stop serving.
    public internal(set) var contradictedAt: LogIndex?
    var fingerprint: TermFingerprint?
    /// Whether the disk is full or unresponsive; see ``Event/storageDegraded(_:)``.
    public internal(set) var isStorageDegraded = false
    /// Whether the node avoids leading because its state machine can't be trusted; see
    /// ``Event/outOfService``.
    public internal(set) var isOutOfService = false
    /// When this out-of-service node, having no leader, began to reject candidates whose logs are behind its
    /// own.
    var blocksElectionsSince: Instant?
    /// Whether this node campaigns although it is out of service, because no other node can win.
    var mustReplicateLog = false
    /// The peers that are known to be out of service, and so would not accept leadership.
    public internal(set) var outOfServicePeers: [NodeID] = []
    /// The end of the cooldown after this node gave up leadership because its network link was saturated.
    /// Until then it neither repeats such a transfer nor campaigns early to regain leadership.
    var saturationCooldownEnd = Instant.zero
    /// The leader that transferred leadership to this node in its last election, if any.
    var predecessor: NodeID?
    /// Whether the node has delayed a campaign since it last knew a leader.
    var hasDeferredCampaign = false
    /// The last index known to match the current leader's log. Maintained only while the node abstains from
    /// quorums after possible data loss, or has a lost tail.
    var leaderMatchIndex = LogIndex.zero
    /// A log position that another node knows to be committed. This node must not lead while its log is
    /// behind that position.
    var commitFloor = LogPosition.origin
    /// The latest vote request of each candidate, with its arrival time, deferred until this node may vote.
    var postponedVoteRequests: [(question: Message, since: Instant)] = []
    /// The last known term, vote and match index of each peer; see ``lastKnownState(of:)``.
    var peerStates: [(node: NodeID, recollection: LastKnownPeerState)] = []
    /// Whether the election deadline was set because the leader's connections have closed.
    var isLeaderDisconnected = false
    /// Whether the timeouts are stretched because the group is idle.
    public internal(set) var isQuiescent = false
    /// When the node last stopped being quiescent.
    var wokeAt = Instant.zero
    /// The checkpoint that is being fetched, and its source.
    var fetch: (reference: SnapshotReference, from: NodeID)?
    /// The reads that this follower forwards to its leader. Invariant: empty unless the node is a follower
    /// that knows its leader.
    var forwardedReads: ForwardedReads
    /// The votes received. Invariant: non-nil only in candidates and pre-candidates.
    var candidacy: Candidacy?
    /// The leader-only state. Invariant: non-nil only in a leader.
    var leadership: Leadership?

    /// Starts a node as a follower from its durable state. `seed` must differ between nodes and between
    /// starts.
    ///
    /// Traps if `restored` is inconsistent; see ``Restored``.
    public init(options: Options, restored: Restored, seed: UInt64, now: Instant) {
        options.validate()
        let base = restored.snapshot.position
        let log = restored.log
        precondition(
            log.contains(base),
            "the log \(log.base)...\(log.last) does not contain the snapshot position \(base)")
        precondition(
            restored.hardState.commit <= log.lastIndex,
            "the log ends at \(log.last), before the commit index \(restored.hardState.commit)")
        self.options = options
        self.log = log
        generator = SeededRandom(seed: seed)
        snapshot = restored.snapshot
        abstains = restored.abstains
        lostTail = restored.lostTail
        fingerprint = restored.fingerprint
        durability = Durability(hardState: restored.hardState, lastIndex: log.lastIndex)
        // The log can have a later term than the hard state, if a snapshot became durable before its term was
        // written. The node can't have voted in that later term, because a vote is sent only after its term
        // is durable.
        term = max(restored.hardState.term, log.last.term)
        vote = term == restored.hardState.term ? restored.hardState.vote : nil
        commit = max(restored.hardState.commit, base.index)
        announcedCommit = base.index
        sizes = LogSizes(after: log.lastIndex)
        configurations =
            [IndexedConfiguration(index: base.index, configuration: restored.snapshot.configuration)]
            + restored.configurations.filter { $0.index > base.index && $0.index <= log.lastIndex }
        forwardedReads = ForwardedReads(numbersAfter: generator.next())
        electionDeadline = now
        if term != restored.hardState.term { durability.markHardStateDirty() }
        if configuration.voters != [id] {
            // A restarted node uses the shorter campaign timeout, to elect a leader quickly after a restart
            // of the whole cluster. If a leader exists, the early pre-vote does not disrupt it.
            let wait = term == .zero ? options.electionTimeout : options.campaignTimeout
            electionDeadline = now + generator.next(in: wait)
        }
        if isPlanted(.restartsAsleep), term > .zero { electionDeadline = .never }
    }

    /// Handles one event and appends the resulting effects to `effects`. Call ``flush(at:into:)`` before
    /// waiting for more events.
    public mutating func step(_ event: Event, at now: Instant, into effects: inout [Effect]) {
        switch event {
        case .timeout: timeout(at: now, into: &effects)
        case .received(let message): receive(message, at: now, into: &effects)
        case .propose(let proposals): propose(proposals, into: &effects)
        case .persisted(let sequence): persisted(sequence, at: now, into: &effects)
        case .read(let token): read(token, into: &effects)
        case .transferLeadership(let target): transferLeadership(to: target, at: now, into: &effects)
        case .peerDisconnected(let node): peerDisconnected(node, at: now)
        case .peerUnreachable(let node): peerUnreachable(node)
        case .compacted(let reference, let firstIndex): compacted(reference, firstIndex: firstIndex)
        case .snapshotInstalled(let reference): snapshotInstalled(reference, into: &effects)
        case .snapshotFailed(let reference): snapshotFailed(reference)
        case .becameEligible: becomeEligible(at: now, into: &effects)
        case .stateLost(let peer): handleStateLost(reportedBy: peer, at: now, into: &effects)
        case .committedElsewhere(let position):
            if position.isAtLeastAsUpToDate(as: commitFloor) { commitFloor = position }
        case .peerLogsEnd(let position): limitLostTail(to: position)
        case .storageDegraded(let isStorageDegraded):
            setStorageDegraded(isStorageDegraded, at: now, into: &effects)
        case .linkSaturated: handleLinkSaturated(at: now, into: &effects)
        case .outOfService: leaveService(at: now, into: &effects)
        }
        assertInvariants()
    }

    /// Makes the next flush write the commit index, even if nothing else has changed.
    public mutating func persistCommit() { durability.markHardStateDirty() }

    /// Ends an event loop iteration and emits the batched effects: one disk write for all new entries,
    /// appends to peers, a heartbeat round for pending reads, and commit index updates. A caller that holds
    /// the updates back should flush again soon, or they wait for the next append or heartbeat.
    public mutating func flush(
        at now: Instant, holdsCommitUpdates: Bool = false, into effects: inout [Effect]
    ) {
        advanceLeaderCommit(at: now, into: &effects)
        if isOutOfService, role == .leader { transferOnceReplicated(at: now, into: &effects) }
        let state = HardState(term: term, vote: vote, commit: commit)
        if let persist = durability.takePersist(state, lastIndex: log.lastIndex) {
            effects.append(.persist(persist))
        }
        replicateToAll(at: now, into: &effects)
        beginReads(at: now, into: &effects)
        if !holdsCommitUpdates { sendCommitUpdates(into: &effects) }
        if commit > announcedCommit {
            announcedCommit = commit
            effects.append(.committed(commit))
        }
        assertInvariants()
    }

    /// The time at which the caller must deliver the `.timeout` event. Each step may move it earlier or
    /// later.
    public var deadline: Instant {
        if let leadership {
            return min(leadership.nextHeartbeat, leadership.transfer?.deadline ?? .never)
        }
        return min(isPromotable ? electionDeadline : .never, forwardedReads.deadline)
    }

    private mutating func timeout(at now: Instant, into effects: inout [Effect]) {
        if role == .leader { return leaderTimeout(at: now, into: &effects) }
        while let tokens = forwardedReads.removeExpired(at: now) {
            for token in tokens { effects.append(.readFailed(token: token)) }
        }
        if isPromotable && now >= electionDeadline { electionTimeout(at: now, into: &effects) }
    }

    /// Handles a completed disk write. A node counts its own vote and entries only once they are durable
    /// (thesis 10.2.1: "the leader may even commit an entry before it has been written to its own disk").
    private mutating func persisted(_ sequence: UInt64, at now: Instant, into effects: inout [Effect]) {
        durability.persisted(sequence)
        leadership?.mayCommit = true
        if role == .candidate && durability.term == term && durability.vote == vote {
            countVote(true, from: id, at: now, into: &effects)
        }
    }
}

// MARK: Messages

extension Raft {
    mutating func receive(_ message: Message, at now: Instant, into effects: inout [Effect]) {
        guard message.to == id, message.isWellFormed else { return }
        // A pre-vote carries a future term that the candidate has not started, so it must not change this
        // node's term.
        switch message.body {
        case .voteRequest(let request) where request.isPreVote:
            return receivePreVoteRequest(request, message, at: now, into: &effects)
        case .voteResponse(let response) where response.isPreVote && response.granted:
            return receivePreVoteGrant(message, at: now, into: &effects)
        default: break
        }
        if isPlanted(.heedsOldTerms), message.term < term {
            return dispatch(message, at: now, into: &effects)
        }
        if message.term < term { return receiveStale(message, into: &effects) }
        if message.term > term && !adoptTerm(of: message, at: now, into: &effects) { return }
        if role != .leader, isContradicted(by: message.body) { return }
        dispatch(message, at: now, into: &effects)
    }

    /// Dispatches a message of the current term to its handler.
    private mutating func dispatch(_ message: Message, at now: Instant, into effects: inout [Effect]) {
        switch message.body {
        case .append(let append): receiveAppend(append, from: message.from, at: now, into: &effects)
        case .appendResponse(let response):
            receiveAppendResponse(response, from: message.from, at: now, into: &effects)
        case .heartbeat(let heartbeat):
            receiveHeartbeat(heartbeat, from: message.from, at: now, into: &effects)
        case .heartbeatResponse(let round):
            receiveHeartbeatResponse(round: round, from: message.from, at: now, into: &effects)
        case .voteRequest(let request):
            receiveVoteRequest(request, from: message.from, at: now, into: &effects)
        case .voteResponse(let response):
            guard candidacy?.isPreVote == response.isPreVote else { return }
            countVote(response.granted, from: message.from, at: now, into: &effects)
        case .installSnapshot(let reference):
            receiveInstallSnapshot(reference, from: message.from, at: now, into: &effects)
        case .timeoutNow: receiveTimeoutNow(from: message.from, at: now, into: &effects)
        case .readIndexRequest(let token): receiveReadIndexRequest(token, from: message.from, into: &effects)
        case .readIndexResponse(let token, let index):
            receiveReadIndexResponse(token, index, from: message.from, into: &effects)
        }
    }

    /// Thesis, figure 3.1: "If RPC request or response contains term T > currentTerm: set currentTerm = T,
    /// convert to follower". Returns false if the message is to be ignored instead.
    private mutating func adoptTerm(
        of message: Message, at now: Instant, into effects: inout [Effect]
    ) -> Bool {
        switch message.body {
        case .voteRequest(let request):
            // Thesis 4.2.3: "if a server receives a RequestVote request within the minimum election timeout
            // of hearing from a current leader, it does not update its term or grant its vote."
            if !request.isTransfer && hasRecentLeaderContact(at: now) { return false }
            if isPlanted(.refusesTransferredVote), hasRecentLeaderContact(at: now) { return false }
            enter(
                .follower, message.term, nil, because: .laterTerm(from: message.from), at: now, into: &effects
            )
        case .append, .heartbeat, .installSnapshot:
            enter(
                .follower, message.term, message.from, because: .leaderFound(message.from), at: now,
                into: &effects)
        default:
            enter(
                .follower, message.term, nil, because: .laterTerm(from: message.from), at: now, into: &effects
            )
        }
        return true
    }

    /// Thesis, figure 3.1: "Reply false if term < currentTerm". The response informs an old leader or
    /// candidate of the new term. Other stale messages are dropped.
    private mutating func receiveStale(_ message: Message, into effects: inout [Effect]) {
        switch message.body {
        case .append, .heartbeat, .installSnapshot:
            send(.heartbeatResponse(round: 0), to: message.from, into: &effects)
        case .voteRequest:
            send(
                .voteResponse(VoteResponse(granted: false, isPreVote: false)), to: message.from,
                into: &effects)
        case .readIndexRequest(let token):
            send(.readIndexResponse(token: token, index: nil), to: message.from, into: &effects)
        default: break
        }
    }

    /// Sends a message as soon as the current term is durable, without waiting for pending log writes.
    mutating func send(
        _ body: Message.Body, to node: NodeID, term other: Term? = nil, into effects: inout [Effect]
    ) {
        let message = Message(from: id, to: node, term: other ?? term, body: body)
        var canSendNow = durability.term == term
        if isPlanted(.tellsTermTooEarly) { canSendNow = true }
        if canSendNow { effects.append(.send(message)) } else { durability.append(message) }
    }

    /// Sends a message once all pending writes are durable.
    mutating func sendWhenDurable(_ body: Message.Body, to node: NodeID) {
        durability.append(Message(from: id, to: node, term: term, body: body))
    }
}

// MARK: Roles

extension Raft {
    /// The only function that changes the role, term or leader. Clears the old role's state and the old
    /// term's queued messages.
    mutating func enter(
        _ newRole: Role, _ newTerm: Term, _ newLeader: NodeID?, because reason: Transition.Reason,
        at now: Instant,
        into effects: inout [Effect]
    ) {
        precondition(newTerm >= term, "the term must not decrease: new term \(newTerm), current term \(term)")
        let oldRole = role
        let changed = newRole != role || newTerm != term || newLeader != leader
        if changed { recordCurrentPeerStates() }
        if oldRole == .leader && newRole != .leader {
            abandonLeadership(newTerm: newTerm, at: now, into: &effects)
        }
        if changed {
            for token in forwardedReads.removeAll() { effects.append(.readFailed(token: token)) }
            leaderContact = nil
            (isLeaderDisconnected, isQuiescent) = (false, false)
            leaderMatchIndex = .zero
        }
        if newTerm > term {
            term = newTerm
            vote = nil
            durability.discardMessages()
            durability.markHardStateDirty()
        }
        role = newRole
        leader = newLeader
        if newLeader != nil { hasDeferredCampaign = false }
        candidacy = nil
        // Don't report a transition for each retry of a candidate.
        if changed {
            invariant(
                reason.cause.leads(from: oldRole, to: newRole),
                "the transition from \(oldRole) to \(newRole) is not specified for the reason: \(reason)")
            let transition = Transition(
                at: now, from: oldRole, to: newRole, term: term, reason: reason, leader: newLeader)
            effects.append(.transition(transition))
        }
        if oldRole == .leader { electionDeadline = now + generator.next(in: options.electionTimeout) }
    }

    private mutating func abandonLeadership(newTerm: Term, at now: Instant, into effects: inout [Effect]) {
        guard let leadership else { return }
        leadership.reads.abandon { request in
            if request.from == nil { effects.append(.readFailed(token: request.token)) }
        }
        if let transfer = leadership.transfer {
            if transfer.isUrgent, newTerm > term { saturationCooldownEnd = now + options.saturationCooldown }
            let outcome = newTerm > term ? TransferOutcome.newTerm(newTerm) : .steppedDown
            effects.append(.transferEnded(target: transfer.target, outcome))
        }
        self.leadership = nil
    }

    /// Follows `node`, which sent a message that only this term's leader sends. Returns false if a different
    /// leader is known, which can't happen among correct nodes.
    mutating func follow(_ node: NodeID, at now: Instant, into effects: inout [Effect]) -> Bool {
        guard role != .leader, leader == nil || leader == node else { return false }
        // Thesis, figure 3.1: "If AppendEntries RPC received from new leader: convert to follower".
        if role != .follower || leader == nil {
            enter(.follower, term, node, because: .leaderFound(node), at: now, into: &effects)
        }
        leaderContact = now
        if isOutOfService { (blocksElectionsSince, mustReplicateLog) = (nil, false) }
        isLeaderDisconnected = false
        electionDeadline = now + generator.next(in: options.electionTimeout)
        if abstains { recordVote(for: node) }
        return true
    }
}
