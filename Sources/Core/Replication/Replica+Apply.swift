package import Consensus
package import Primitives
import Store

extension Replica {
    /// Fewer entries are applied faster than a turn is ended again.
    private static let minDeferredEntries: UInt64 = 4
    /// The rest of a larger entry is mostly values, which are only copied.
    private static let maxCountedBytes: Int = 8 << 10
    private static let bytesPerLaggingEntry: Int = 16

    /// Decides whether new entries leave for the disk and the peers before the committed ones are applied,
    /// so that the two overlap. A term's first entry never waits, because its commit makes a leader ready.
    mutating func defersApply() -> Bool {
        hasDeferredApply =
            !hasDeferredApply && raft.lastIndex > max(previousLastIndex, raft.commit)
            && appliedTerm == raft.term
            && raft.commit >= keyspace.appliedIndex + Self.minDeferredEntries
        previousLastIndex = raft.lastIndex
        return hasDeferredApply
    }

    package var unappliedEntries: [Entry] {
        stride(from: keyspace.appliedIndex.next.rawValue, through: raft.lastIndex.rawValue, by: 1)
            .compactMap { cache[LogIndex($0)] }
    }

    /// Applies committed entries, up to the limit per loop iteration, and responds to the waiting clients.
    mutating func applyCommitted(at now: Instant, into effects: inout [ReplicaEffect]) {
        var budget = limits.appliesPerTurn
        // A replica that falls behind spends more of each turn on catching up.
        let lag: Int = Int(raft.commit.rawValue) - Int(keyspace.appliedIndex.rawValue)
        var bytes: Int = limits.applyBytesPerTurn + max(0, lag) * Self.bytesPerLaggingEntry
        var end = raft.commit
        if isPlanted(.appliesUncommitted) { end = raft.lastIndex }
        if isPlanted(.appliesDurable) { end = raft.durableIndex }
        entries: while keyspace.appliedIndex < end, budget > 0, bytes > 0 {
            budget -= 1
            let index = keyspace.appliedIndex.next
            guard var entry = cache[index] else {
                preconditionFailure(
                    "entry \(index) is committed but is not in the entry cache (commit index \(raft.commit))")
            }
            if isPlanted(.appliesByOwnClock) {
                Command.setTime(WallTime(milliseconds: now.nanoseconds / 1_000_000), in: &entry.payload)
            }
            if entry.term > appliedTerm { beginAppliedTerm(entry.term, at: now) }
            switch entry.kind {
            case .command: guard apply(entry, bytes: &bytes, at: now, into: &effects) else { break entries }
            case .noop: keyspace.skip(index: entry.index, term: entry.term)
            case .configuration:
                guard let decoded = try? Configuration(decoding: entry.payload) else {
                    preconditionFailure("committed configuration entry \(entry.index) can't be decoded")
                }
                configuration = decoded
                keyspace.skip(index: entry.index, term: entry.term)
            }
            if journal.isKept { journal.append(entry) }
            if isPlanted(.freezesAtEndOfTurn) { continue }
            if index == freezeAt { freeze(into: &effects) }
        }
        if isPlanted(.freezesAtEndOfTurn), let freezeAt, keyspace.appliedIndex >= freezeAt {
            freeze(into: &effects)
        }
        releaseBarriers(into: &effects)
    }

    /// Applies a command, or returns false if it is deferred. A command that changes a very large number of
    /// keys waits for the next event loop iteration. Pending messages are then sent first, so followers can
    /// apply the command at the same time as the leader.
    private mutating func apply(
        _ entry: Entry, bytes: inout Int, at now: Instant, into effects: inout [ReplicaEffect]
    ) -> Bool {
        let limit = entry.index == deferredIndex ? .max : limits.changesPerTurn
        switch keyspace.applyInGroup(
            encoded: entry.payload, index: entry.index, term: entry.term, limit: limit)
        {
        case .own(let outcome):
            finish(entry, outcome, bytes: &bytes, into: &effects)
            handleStoreEvents(at: now, into: &effects)
        case .shard(let outcome, let slot):
            finish(entry, outcome, bytes: &bytes, into: &effects)
            recordApplied(entry, inSlot: slot, isPut: outcome.isPut, at: now, into: &effects)
        case .changed(let change, let result, let replaced):
            finish(entry, .done(result), bytes: &bytes, into: &effects)
            follow(change, result, replacing: replaced, at: now)
        case .moved:
            if let (id, token) = takeWrite(of: entry) { effects.append(.rejected(token: token, id, .moved)) }
        case .deferred:
            deferredIndex = entry.index
            return false
        }
        return true
    }

    /// Counts an applied command against the turn's limit, and responds to its client.
    private mutating func finish(
        _ entry: Entry, _ outcome: Outcome, bytes: inout Int, into effects: inout [ReplicaEffect]
    ) {
        if !outcome.isPut { bytes -= min(entry.payload.count, Self.maxCountedBytes) }
        if Command.stamp(of: entry.payload) != nil { recordRelayedWrite(entry.payload, outcome) }
        if let (id, token) = takeWrite(of: entry) { effects.append(.applied(token: token, id, outcome)) }
    }

    /// Removes the pending write that an entry has come from. Another replica may have submitted a copy.
    private mutating func takeWrite(of entry: Entry) -> (id: RequestID, token: UInt64)? {
        guard !writes.isEmpty, let id = Command.scopedID(of: entry.payload) else { return nil }
        if let stamp = Command.stamp(of: entry.payload),
            writes[id].flatMap({ Command.stamp(of: $0.payload) }) != stamp
        {
            return nil
        }
        return writes.remove(id).map { ($0.requestID, $0.token) }
    }

    /// Resends pending writes from earlier terms when the first entry of `term` is applied. This is safe:
    /// terms never decrease along the log, so an earlier term's write that is not applied by now can never be
    /// committed.
    private mutating func beginAppliedTerm(_ term: Term, at now: Instant) {
        appliedTerm = term
        guard !writes.isEmpty else { return }
        var fence = term
        if isPlanted(.resendsWithoutFence) { fence = term.next }
        for id in writes.sent(before: fence) { writes.markUnsent(id, until: now + limits.leaderWait) }
    }

    /// Records the leader's commit index. Messages can be reordered, so the maximum is kept.
    mutating func recordLeaderCommit(of message: Message, at now: Instant) {
        guard message.from == raft.leader, message.term == raft.term else { return }
        switch message.body {
        case .append(let append): leaderCommit = max(leaderCommit, append.commit)
        case .heartbeat(let heartbeat): leaderCommit = max(leaderCommit, heartbeat.leaderCommit)
        case .installSnapshot(let reference): leaderCommit = max(leaderCommit, reference.position.index)
        default: return
        }
        leaderContactAt = now
    }

    /// Records when this node was last up to date with its leader. Nothing is recorded until the leader has
    /// committed an entry of its term, because until then its commit index may be stale.
    mutating func recordFreshness(at now: Instant) {
        let isCurrent =
            raft.role == .leader
            ? raft.isReady && keyspace.appliedIndex >= raft.commit
            : keyspace.appliedIndex >= leaderCommit && keyspace.appliedTerm == raft.term
        if isCurrent, let time = raft.role == .leader ? now : leaderContactAt {
            currentAsOf = time
            catchUpTarget = nil
        } else if currentAsOf != nil {
            recordTrailing()
        }
        if isCurrent, raft.role == .follower, leaderContactAt != nil {
            outages.recordFollowing(
                in: raft.term, hasVoted: raft.vote != nil, at: now, isQuiescent: raft.isQuiescent)
            // An earlier outage can't have affected timers that start later.
            if outages.suspectsOutage, !hasTimers { outages.endSuspicion() }
        }
        leaderContactAt = nil
    }

    /// Whether the group makes progress without this replica, which can't reach the leader or has a stalled
    /// disk. A fault that stops the whole group does not count, because no other replica would do better.
    /// Mutating only because a nonmutating call would copy the replica.
    package mutating func isLeftBehind(at now: Instant) -> Bool {
        guard raft.leader != nil else { return preVoteRejections.areRepeated(at: now) }
        return isStalled && raft.role == .follower && keyspace.appliedIndex < leaderCommit
    }

    /// Under continuous writes, a slow follower never reaches the latest commit index. It is as recent as the
    /// last one that it has reached.
    private mutating func recordTrailing() {
        if let target = catchUpTarget, keyspace.appliedIndex >= target.commit,
            keyspace.appliedTerm == raft.term
        {
            currentAsOf = target.time
            catchUpTarget = nil
        }
        if catchUpTarget == nil, let time = leaderContactAt { catchUpTarget = (leaderCommit, time) }
    }

    /// Requests a checkpoint when the log written since the last one is larger than the data, which keeps
    /// checkpoint I/O proportional to log I/O. A corrupt checkpoint is replaced even without new entries,
    /// because a follower needed for the quorum may be waiting to fetch it.
    mutating func considerCheckpoint(into effects: inout [ReplicaEffect]) {
        let isDue =
            logBytesSinceCheckpoint > limits.checkpointLogBytes
            && logBytesSinceCheckpoint * 100 > keyspace.logicalBytesInGroup
                * (100 + limits.checkpointMarginPercent)
            && keyspace.appliedIndex > checkpoint.position.index
        guard !isCheckpointing, isDue || needsCheckpoint else { return }
        isCheckpointing = true
        needsCheckpoint = false
        logBytesSinceCheckpoint = 0
        var position = LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm)
        if isPlanted(.misnamesCheckpoint) { position = raft.lastPosition }
        var members = configuration
        if isPlanted(.checkpointKeepsMembers) { members = checkpoint.configuration }
        let reference = SnapshotReference(position: position, configuration: members)
        effects.append(.checkpoint(keyspace, reference))
    }

    private mutating func replaceKeyspace(with loaded: Keyspace, at now: Instant) {
        let old: [CarriedShard] = keyspace.shards.all
        keyspace = loaded
        for slot in carried.indices { carried[slot].awaitsRefill = false }
        followShards(replacing: old, at: now)
        if isPlanted(.installForgetsTimers) { return }
        restartTimers(at: now)
    }

    /// Replaces the state with the leader's snapshot.
    mutating func install(
        _ loaded: Keyspace, _ reference: SnapshotReference, at now: Instant,
        into effects: inout [ReplicaEffect]
    ) {
        let position = reference.position
        if position.index > checkpoint.position.index { checkpoint = reference }
        var isNewer = position.index > keyspace.appliedIndex
        if isPlanted(.installsOlderSnapshot) { isNewer = true }
        if isNewer {
            replaceKeyspace(with: loaded, at: now)
            effects.append(.replaced)
            appliedTerm = max(appliedTerm, position.term)
            configuration = reference.configuration
            logBytesSinceCheckpoint = 0
            // The snapshot may already include any pending write sent in or before its last term, and it does
            // not list its commands. Resend such a write only if the leader rejected it; otherwise report its
            // outcome as unknown.
            for id in writes.sent(before: position.term.next) {
                var mayResend = writes[id]?.isRejected == true
                if isPlanted(.resendsAfterInstall) { mayResend = true }
                if mayResend {
                    writes.markUnsent(id, until: now + limits.leaderWait)
                } else if let pending = writes.remove(id) {
                    effects.append(.rejected(token: pending.token, pending.requestID, .unknown))
                }
            }
        }
        // The entry cache needs no clearing here. If Raft resets the log, the resulting disk write also
        // clears the cache. Otherwise the cache still holds the unapplied entries after the snapshot.
        stepRaft(.snapshotInstalled(reference), at: now, into: &effects)
        releaseBarriers(into: &effects)
    }
}

extension Outcome {
    fileprivate var isPut: Bool { if case .put = self { true } else { false } }
}
