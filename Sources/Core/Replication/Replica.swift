// Combines Raft and the store. The replica consumes client requests and peer messages as events, and emits
// what to persist, send and respond. It does no I/O and reads no clock.
public import Consensus
public import Primitives
public import Store

/// One node's replica of the cluster's state.
///
/// In each event loop iteration (a turn) the caller steps every pending event, then calls
/// ``endTurn(at:wall:into:)`` once. The iteration's writes share one disk write and one message per peer, and
/// its reads share one read index request.
public struct Replica: Sendable {
    /// A replica's limits and timeouts.
    public struct Limits: Sendable {
        /// The maximum number of pending writes. More are rejected as overloaded.
        public var pendingWrites = 32_768
        /// The maximum bytes of pending writes. More are rejected as overloaded.
        public var pendingBytes = 64 << 20
        /// How many renewals, heartbeats and releases a full queue still accepts.
        public var reservedWrites: Int = 16_384
        /// The maximum bytes of those writes.
        public var reservedBytes: Int = 2 << 20
        /// The uncommitted bytes beyond which ordinary writes wait outside the log.
        public var logWindowBytes: Int = 8 << 20
        /// The maximum number of pending reads. More are rejected as overloaded.
        public var pendingReads = 65_536
        /// The most bytes of applied entries kept in memory for followers that lag.
        public var entryCacheBytes = 8 << 20
        /// The most bytes of entries that the carried shards keep for their backups; 0 without backups.
        package var backupJournalBytes: Int = 0
        /// The maximum bytes of commands in one forward message.
        public var forwardBytes = 1 << 20
        /// The longest time for which a leader collects writes while earlier ones are uncommitted.
        public var batchDelay = Instant.TimeAmount.milliseconds(5)
        /// The maximum number of entries applied per loop iteration.
        public var appliesPerTurn = 8_192
        /// The same for the bytes of entries other than puts, which can have many operations.
        public var applyBytesPerTurn: Int = 16 << 10
        /// A command that changes more keys than this is deferred to the start of the next event loop
        /// iteration. Its changes are then added to the revision history in chunks of this size.
        public var changesPerTurn = 4_096
        /// The pause between two chunks when a large command's changes are added to the revision history. It
        /// leaves most of the time for other work.
        public var historyInterval = Instant.TimeAmount.milliseconds(4)
        /// A checkpoint is due when the log written since the last one is larger than both this number of
        /// bytes and the stored data.
        public var checkpointLogBytes = 64 << 20
        /// By how many percent that log must exceed the stored data.
        public var checkpointMarginPercent = 0
        /// How long a write or read waits for a leader to be found.
        public var leaderWait = Instant.TimeAmount.seconds(2)
        /// The time after which a read index request without a response is retried.
        public var readRetry = Instant.TimeAmount.milliseconds(300)
        /// The delay before retrying after the leader was unreachable.
        public var backOff = Instant.TimeAmount.milliseconds(5)
        /// The maximum number of read index requests in flight, not counting retries. Further reads wait and
        /// share the next request.
        public var readRounds = 4
        /// The maximum number of expired timers that one log entry fires.
        public var timersPerFiring = 64
        /// The maximum number of timers whose remaining time is recorded in one entry.
        public var timersPerRecording = 128
        /// The delay between log entries that record timers' remaining times, when one entry can't hold them
        /// all. It limits this work to a few percent of the node's time.
        public var recordingInterval = Instant.TimeAmount.milliseconds(25)
        /// How long the leader waits for the entry that fires a timer to be applied before it proposes the
        /// firing again.
        public var timerRetry = Instant.TimeAmount.seconds(1)
        /// A joining node is promoted to voter once it lags by at most this many committed entries.
        public var joiningLag: UInt64 = 1_000
        /// How many expired key versions the leader frees at a time.
        public var freeingCount: Int = 4_096
        /// The interval between two proposals of commands that free expired revisions. It leaves most of the
        /// node's time for other work.
        public var freeingInterval = Instant.TimeAmount.milliseconds(10)
        /// Client writes free expired revisions as a side effect. After this delay the leader frees the
        /// remaining ones.
        public var freeingDelay = Instant.TimeAmount.seconds(60)
        /// The shortest time between two scheduled comparisons of the replicas' states; nil turns them off.
        public var digestInterval: Instant.TimeAmount? = .seconds(5)
        /// How long the group must be idle before it quiesces; nil if it never does.
        public var quiescenceDelay: Instant.TimeAmount?

        var reserve: ProposalScheduler.Load {
            ProposalScheduler.Load(count: reservedWrites, bytes: reservedBytes)
        }

        /// Creates the default limits.
        public init() {}
    }

    /// The Raft state. Only the replica may modify it.
    public internal(set) var raft: Raft
    /// The state as of the last applied entry.
    public internal(set) var keyspace: Keyspace
    /// The limits and timeouts.
    public internal(set) var limits: Limits
    /// Whether the disk is nearly full. The node then leads only if no other node does, and as leader rejects
    /// writes that consume space.
    public internal(set) var isShortOfSpace = false
    /// Whether so many peers are also low on space that a leadership transfer would not help.
    var areOthersShortOfSpace = false
    /// Whether the disk has been unresponsive for a long time. The node then leads only if no other does.
    public internal(set) var isStalled = false
    /// The last time at which this node had applied everything that its leader reported as committed. Nil
    /// until that first happens after startup.
    ///
    /// The state may be staler than this by a message delay plus an election timeout, because a deposed
    /// leader can take that long to notice.
    public internal(set) var currentAsOf: Instant?
    /// The newest durable checkpoint.
    public internal(set) var checkpoint: SnapshotReference

    /// The members as of the last applied entry.
    public internal(set) var configuration: Configuration

    /// Returns a log entry if it is still in memory.
    package func cachedEntry(at index: LogIndex) -> Entry? { cache[index] }

    var cache = EntryCache()
    var writes = PendingWrites()
    var recentOutcomes: RecentOutcomes = RecentOutcomes()
    var reads = PendingReads()
    var proposals: [QueuedProposal] = []
    var scheduler: ProposalScheduler
    var batching: Batching
    /// The configuration to propose at the end of the loop iteration, after the writes.
    var nextConfiguration: Configuration?
    /// Whether the last ``endTurn(at:wall:into:)`` left committed entries unapplied, so that its new entries
    /// can leave first. The caller should perform the effects and end the turn again.
    package internal(set) var hasDeferredApply: Bool = false
    /// The end of the log at that call.
    var previousLastIndex = LogIndex.zero
    var raftEffects: [Consensus.Effect] = []
    var appliedTerm: Term
    /// The index of a large entry whose application is deferred to the next event loop iteration.
    var deferredIndex: LogIndex?
    /// The log index at which to take an immutable copy of the state, for the consistency check.
    var freezeAt: LogIndex?
    package internal(set) var isCheckpointing = false
    /// Whether a checkpoint is due regardless of the log's size, for example because the newest one is
    /// corrupt.
    var needsCheckpoint = false
    package internal(set) var logBytesSinceCheckpoint = 0
    /// The highest commit index reported by any leader.
    var leaderCommit = LogIndex.zero
    /// When a message from the leader arrived, if one has since entries were last applied.
    var leaderContactAt: Instant?
    /// An earlier commit index of the leader that this node has yet to apply, and when it was received.
    var catchUpTarget: (commit: LogIndex, time: Instant)?
    var preVoteRejections: PreVoteRejections = PreVoteRejections()
    var nextSweep = Instant.never
    var upkeep: StoreUpkeep = StoreUpkeep()
    var outages: OutageDetector
    /// Whether the node does not serve clients yet, so that a grace period would run out unused.
    var delaysGrace: Bool = false
    /// The wall clock in the current turn.
    var wall: WallTime = WallTime(milliseconds: 0)
    /// The latest entries of the own store, while it moves to another group.
    var journal: ShardJournal = ShardJournal()
    /// One for each of the keyspace's shards, in the same order.
    var carried: [ShardState] = []
    /// While their journals are full, the last entry of the group's log that these have seen.
    package internal(set) var journalCursor: LogIndex?
    /// The bytes that the journals may take before their size is checked.
    var journalRoom: Int = 0
    /// When the first of them needs its upkeep.
    var shardsDue: Instant = .never
    var shardReview: (next: Instant, ledTerm: Term?) = (.zero, nil)
    var removedShards: [RemovedShard] = []
    /// Rises whenever a shard's phase may have changed.
    package internal(set) var shardChanges: UInt64 = 0
    var allowance = WriteAllowance()
    var historyProposal = HistoryProposal()
    /// The last term in which this node proposed the oldest level that is served.
    var levelTerm: Term = .zero
    /// A per-process random number, from which the history ID (the cluster's random identity) is taken if the
    /// cluster has none yet.
    public var entropy: UInt64 = 0
    /// The node's own clock, while a restore is pending. The time of log entries can't replace it: until
    /// peers confirm the clock, that stays near the backup's time, so counters based on it would repeat.
    package var restoreClock: WallTime?

    /// A queued proposal, and its origin.
    struct QueuedProposal: Sendable {
        var requestID: RequestID
        /// The term in which the write must be proposed.
        var term: Term
        /// The follower that forwarded the write, or nil for a client of this node.
        var origin: NodeID?
        var payload: [UInt8]
    }

    /// Creates a replica from recovered state.
    ///
    /// - Parameters:
    ///   - raft: the restored Raft state; its commit index must not be below the applied index of `keyspace`.
    ///   - keyspace: the state with every entry up to its applied index.
    ///   - configuration: the members as of that index.
    ///   - tail: the log entries after the keyspace's applied index.
    ///   - checkpoint: the newest durable checkpoint.
    ///   - logBytes: the size of the log after the checkpoint, so that restarts don't delay the next one.
    ///   - now: the time from which this node measures the state's timers.
    public init(
        raft: Raft, keyspace: Keyspace, configuration: Configuration, tail: [Entry],
        checkpoint: SnapshotReference, limits: Limits = Limits(), logBytes: Int = 0, now: Instant
    ) {
        precondition(
            raft.commit >= keyspace.appliedIndex,
            "commit index \(raft.commit) is below the applied index \(keyspace.appliedIndex)")
        precondition(
            tail.first.map { $0.index == keyspace.appliedIndex.next }
                ?? (raft.lastIndex == keyspace.appliedIndex),
            "the unapplied log entries do not begin right after the applied index \(keyspace.appliedIndex)")
        self.raft = raft
        self.keyspace = keyspace
        self.limits = limits
        self.batching = Batching(delay: limits.batchDelay)
        self.scheduler = ProposalScheduler(
            capacity: .init(
                count: raft.options.maxUncommittedEntries, bytes: raft.options.maxUncommittedBytes),
            windowBytes: limits.logWindowBytes, reserve: limits.reserve)
        self.outages = OutageDetector(raft.options, term: raft.term)
        self.checkpoint = checkpoint
        self.configuration = configuration
        self.appliedTerm = keyspace.appliedTerm
        self.logBytesSinceCheckpoint = logBytes
        cache.append(tail)
        restartTimers(at: now)
        if !keyspace.shards.isEmpty { followShards(replacing: [], at: now) }
    }

    /// When ``ReplicaEvent/timeout`` is due.
    public var deadline: Instant {
        if keyspace.appliedIndex < raft.commit { return .zero }
        guard isServing else { return min(raft.deadline, nextSweep) }
        var deadline = min(
            raft.deadline, nextSweep, shardsDue,
            upkeep.deadline(isHistoryComplete: keyspace.isHistoryComplete))
        deadline = min(
            deadline, proposals.isEmpty ? .never : batching.proposeAt, batching.commitUpdateAt ?? .never)
        if keyspace.history.id == nil { deadline = min(deadline, identityDeadline) }
        if canSubmit && !writes.waiting.isEmpty { deadline = min(deadline, writes.retryAt) }
        if raft.leader != nil { deadline = min(deadline, reads.nextRequest(limit: limits.readRounds)) }
        return deadline
    }

    /// Handles one event.
    public mutating func step(
        _ event: ReplicaEvent, at now: Instant, wall: WallTime, into effects: inout [ReplicaEffect]
    ) {
        switch event {
        case .timeout:
            stepRaft(.timeout, at: now, into: &effects)
            sweep(at: now, into: &effects)
        case .received(let message, let peer):
            receive(message, from: peer, at: now, wall: wall, into: &effects)
        case .write(let write):
            handle(write, at: now, wall: wall, into: &effects)
        case .read(let token, let deadline):
            handle(read: token, until: deadline, at: now, into: &effects)
        case .persisted(let sequence):
            stepRaft(.persisted(sequence: sequence), at: now, into: &effects)
        case .undelivered(let requests):
            writes.retryAt = now + limits.backOff
            for request in requests { writes.recordLost(request, until: now + limits.leaderWait) }
        case .peerUnreachable(let peer):
            stepRaft(.peerUnreachable(peer), at: now, into: &effects)
            if peer == raft.leader { reads.resend(at: now + limits.backOff) }
        case .peerDisconnected(let peer):
            stepRaft(.peerDisconnected(peer), at: now, into: &effects)
        case .transferLeadership(let target):
            stepRaft(.transferLeadership(to: target), at: now, into: &effects)
        case .checkpointWritten(let reference, let firstIndex):
            isCheckpointing = false
            // Keep the newer checkpoint: a snapshot from the leader may have been installed while this one
            // was being written.
            if reference.position.index > checkpoint.position.index { checkpoint = reference }
            stepRaft(.compacted(reference, firstIndex: firstIndex), at: now, into: &effects)
        case .checkpointFailed:
            isCheckpointing = false
            logBytesSinceCheckpoint = 0
        case .checkpointDamaged(let position):
            needsCheckpoint = !isCheckpointing && position.index >= checkpoint.position.index
        case .snapshotLoaded(let loaded, let reference):
            install(loaded, reference, at: now, into: &effects)
        case .snapshotFailed(let reference):
            stepRaft(.snapshotFailed(reference), at: now, into: &effects)
        case .storage(let isShort):
            isShortOfSpace = isShort
            updateStorageDegraded(at: now, into: &effects)
        case .othersShortOfSpace(let areShort):
            areOthersShortOfSpace = areShort
            updateStorageDegraded(at: now, into: &effects)
        case .memory(let bytes):
            allowance.bytes = bytes
        case .checkpointRequested:
            requestCheckpoint(wall: wall)
        case .stalled(let isStalled):
            self.isStalled = isStalled
            updateStorageDegraded(at: now, into: &effects)
        case .changeMembers(let configuration):
            nextConfiguration = configuration
        case .becameEligible:
            stepRaft(.becameEligible, at: now, into: &effects)
        case .linkSaturated:
            stepRaft(.linkSaturated, at: now, into: &effects)
        case .committedElsewhere(let position):
            stepRaft(.committedElsewhere(position), at: now, into: &effects)
        case .peerLogsEnd(let position):
            stepRaft(.peerLogsEnd(position), at: now, into: &effects)
        case .stateLost(let peer):
            stepRaft(.stateLost(peer), at: now, into: &effects)
        case .removed(let peer):
            stepRaft(.stateLost(peer), at: now, into: &effects)
            sweep(at: .never, into: &effects)
        case .outOfService:
            stepRaft(.outOfService, at: now, into: &effects)
        }
    }

    /// Ends a loop iteration: proposes or forwards the queued writes, starts the queued reads, and applies
    /// committed entries, unless it sets ``hasDeferredApply``.
    public mutating func endTurn(at now: Instant, wall: WallTime, into effects: inout [ReplicaEffect]) {
        // Whether queued writes still have to wait depends on the new commit index. They never wait beside a
        // membership change, whose quorum then decides what this turn commits.
        if nextConfiguration == nil { raft.advanceLeaderCommit(at: now, into: &raftEffects) }
        performRaftEffects(at: now, into: &effects)
        batching.recordCommit(raft.commit, at: now)
        recordWallClock(wall)
        let lacksIdentity = keyspace.history.id == nil
        if isServing {
            submitWaiting(at: now, into: &effects)
            driveUpkeep(at: now)
            if lacksIdentity { identifyHistory(at: now, wall: wall) }
            propose(at: now, into: &effects)
            forward(into: &effects)
            startReadRound(at: now, into: &effects)
        } else {
            proposeLevel(at: now, wall: wall, into: &effects)
        }
        flushRaft(at: now, into: &effects)
        if defersApply() { return }
        applyCommitted(at: now, into: &effects)
        if deferredIndex == keyspace.appliedIndex.next {
            // The followers should apply the large command at the same time as this node.
            batching.releaseCommitUpdate()
            flushRaft(at: now, into: &effects)
        }
        if lacksIdentity, keyspace.history.id != nil {
            // The history ID (the cluster's random identity) was just applied. Write the commit index to disk
            // now, so that a restart replays that entry.
            raft.persistCommit()
            flushRaft(at: now, into: &effects)
        }
        scheduleUpkeep(at: now)
        if isServing { recordFreshness(at: now) }
        if raft.role == .leader {
            cache.trimApplied(to: limits.entryCacheBytes, applied: keyspace.appliedIndex)
        } else {
            cache.trim(to: limits.entryCacheBytes, applied: keyspace.appliedIndex)
        }
        if cache.bytes > EntryCache.spareBytes {
            cache.trim(to: EntryCache.spareBytes, applied: min(keyspace.appliedIndex, raft.replicatedIndex))
        }
        considerCheckpoint(into: &effects)
        nextSweep = min(writes.earliestDeadline, reads.earliestDeadline)
    }

    private mutating func flushRaft(at now: Instant, into effects: inout [ReplicaEffect]) {
        raft.flush(at: now, holdsCommitUpdates: batching.commitUpdateAt != nil, into: &raftEffects)
        performRaftEffects(at: now, into: &effects)
    }

    /// Steps Raft and performs its effects.
    mutating func stepRaft(
        _ event: Consensus.Event, at now: Instant, into effects: inout [ReplicaEffect]
    ) {
        raft.step(event, at: now, into: &raftEffects)
        performRaftEffects(at: now, into: &effects)
    }

    private mutating func receive(
        _ message: PeerMessage, from peer: NodeID, at now: Instant, wall: WallTime,
        into effects: inout [ReplicaEffect]
    ) {
        switch message {
        case .consensus(let message):
            guard message.from == peer, message.to == raft.id else { return }
            stepRaft(.received(message), at: now, into: &effects)
            recordLeaderCommit(of: message, at: now)
            if raft.leader != nil {
                preVoteRejections.recordLeader()
            } else if case .voteResponse(let vote) = message.body, vote.isPreVote, !vote.granted {
                preVoteRejections.record(at: now, electionTimeout: raft.options.electionTimeout.upperBound)
            }
            if case .readIndexRequest = message.body { batching.recordFollowerRequest(at: now) }
        case .forward(let forward):
            batching.recordFollowerRequest(at: now)
            handle(forward, from: peer, wall: wall, into: &effects)
        case .forwardRejected(let rejection):
            handle(rejection, from: peer, at: now, into: &effects)
        case .transfer(let target):
            stepRaft(.transferLeadership(to: target), at: now, into: &effects)
        case .inbox(let note):
            effects.append(.deliver(note))
        // `RaftNode` handles these itself.
        case .digest, .quiesce, .wake, .checkHeartbeats, .checkReport, .probe, .padding, .linkFailures: break
        }
    }

    /// Starts a transfer because the followers can't use this leader. Returns false if none can take over.
    package mutating func handOver(at now: Instant, into effects: inout [ReplicaEffect]) -> Bool {
        defer { performRaftEffects(at: now, into: &effects) }
        return raft.handOver(at: now, into: &raftEffects)
    }

    /// Makes the next flush write the commit index.
    package mutating func persistCommit() { raft.persistCommit() }

    /// Converts Raft's effects into the replica's.
    private mutating func performRaftEffects(at now: Instant, into effects: inout [ReplicaEffect]) {
        guard !raftEffects.isEmpty else { return }
        // The indices stay valid, because performing an effect does not modify `raftEffects`.
        for position in raftEffects.indices {
            switch raftEffects[position] {
            case .persist(let persist):
                if persist.resetTo != nil { cache.removeAll() }
                cache.append(persist.entries)
                for entry in persist.entries { logBytesSinceCheckpoint += entry.payload.count + 40 }
                effects.append(.persist(persist))
            case .send(let message):
                effects.append(.send(.consensus(message), to: message.to))
            case .replicate(let replicate):
                self.replicate(replicate, into: &effects)
            case .proposed, .committed:
                break  // Entries are applied at the end of the loop iteration.
            case .transferEnded(let target, let outcome):
                effects.append(.transferEnded(target: target, outcome))
            case .proposalRejected(let count, let reason):
                rejectProposals(count, reason, at: now, into: &effects)
            case .readReady(let token, let index):
                finishRound(token, at: index, into: &effects)
            case .readFailed(let token):
                failRound(token, at: now)
            case .fetchSnapshot(let reference, let source):
                effects.append(.fetchSnapshot(reference, from: source))
            case .transition(let transition):
                if transition.reason == .quorumLost { outages.suspectOutage() }
                if transition.leader != nil {
                    writes.retryAt = .zero
                    reads.retryAt = .zero
                }
                effects.append(.transition(transition))
            }
        }
        raftEffects.removeAll(keepingCapacity: true)
    }

    private func replicate(_ replicate: Replicate, into effects: inout [ReplicaEffect]) {
        guard let entries = cache.entries(in: replicate.range, maxBytes: replicate.maxBytes) else {
            effects.append(.readLog(replicate))
            return
        }
        effects.append(
            .send(.consensus(replicate.message(from: raft.id, carrying: entries)), to: replicate.to))
    }

    /// Fails requests that have timed out.
    private mutating func sweep(at now: Instant, into effects: inout [ReplicaEffect]) {
        guard now >= nextSweep else { return }
        for expired in writes.removeExpired(at: now) {
            if isPlanted(.leavesClientsWaiting) { continue }
            var rejection: WriteRejection = expired.write.isInNoLog ? .noLeader : .unknown
            if isPlanted(.callsUnknownDefinite) { rejection = .noLeader }
            effects.append(.rejected(token: expired.write.token, expired.write.requestID, rejection))
        }
        for token in reads.removeExpired(at: now) {
            effects.append(.readRejected(token: token, raft.leader == nil ? .noLeader : .noQuorum))
        }
    }
}

extension Replicate {
    /// The append that carries these entries.
    public func message(from leader: NodeID, carrying entries: [Entry]) -> Message {
        Message(
            from: leader, to: to, term: term,
            body: .append(Append(previous: previous, entries: entries, commit: commit)))
    }
}
