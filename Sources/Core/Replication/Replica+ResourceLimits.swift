import Consensus
package import Primitives
package import Store

// Memory and disk limits. The node that accepts a write enforces them, never the replicated state machine,
// which must behave identically on nodes with different resources.

extension Replica {
    /// The remaining memory budget for writes.
    struct WriteAllowance: Sendable {
        /// The bytes of writes that may be accepted until the caller checks memory again.
        var bytes = Int.max
        /// A separate byte budget for writes that finish work already in progress. Such writes are accepted
        /// even when `bytes` is exhausted.
        var reserve = Int.max
    }

    /// Tells Raft whether storage is degraded: the disk has stalled, or is low on space while another member
    /// could take over.
    mutating func updateStorageDegraded(at now: Instant, into effects: inout [ReplicaEffect]) {
        var isDegraded = isStalled || isShortOfSpace && !areOthersShortOfSpace
        if isPlanted(.fullDiskLeads) { isDegraded = false }
        stepRaft(.storageDegraded(isDegraded), at: now, into: &effects)
    }

    /// Tells Raft how long the disk took for a write.
    package mutating func recordSync(taking duration: Instant.TimeAmount) {
        raft.recordSync(taking: duration)
    }

    /// Whether an operation must be rejected for lack of memory or disk space. If not, its size is deducted
    /// from the write budget.
    mutating func exceedsAllowance(for operation: Store.Operation, in shard: ShardID?) -> Bool {
        guard rejectsWrites || allowance.bytes < .max else { return false }
        if isPlanted(.writesWithoutMemory), !rejectsWrites { return false }
        if isPlanted(.refusesDeletionsWithoutRoom) { return !consumeAllowance(operation.storedBytes) }
        guard operation.consumesSpace else { return exceedsReserve(for: operation, in: shard) }
        return !consumeAllowance(operation.storedBytes)
    }

    /// Whether a command forwarded by another node must be rejected for lack of memory or disk space. If not,
    /// its size is deducted from the write budget.
    mutating func exceedsAllowance(forEncoded payload: [UInt8]) -> Bool {
        guard rejectsWrites || allowance.bytes < .max else { return false }
        if isPlanted(.takesForwardsWithoutMemory), !rejectsWrites { return false }
        if consumeAllowance(payload.count) { return false }
        guard let operation = (try? Command(decoding: payload))?.operation else { return true }
        return operation.consumesSpace || exceedsReserve(for: operation, in: Command.address(of: payload))
    }

    private mutating func exceedsReserve(for operation: Store.Operation, in shard: ShardID?) -> Bool {
        guard allowance.reserve < .max, store(shard).usesReserve(operation) else { return false }
        let count = operation.storedBytes
        guard allowance.reserve >= count else { return true }
        allowance.reserve -= count
        return false
    }

    /// Sets the byte budget, until the next call, for writes that finish work already in progress.
    public mutating func allowReserve(bytes: Int) { allowance.reserve = bytes }

    /// The bytes of writes that may still be accepted.
    package var remainingAllowance: Int { allowance.bytes }
    /// The bytes of this node's writes that have no outcome yet.
    package var pendingWriteBytes: Int { writes.bytes }
    package var pendingClientWrites: Int { writes.clientCount }

    /// Deducts the writes that the node's other replicas have accepted, and limits the pending writes to
    /// what those replicas leave.
    package mutating func shareAllowance(spent: Int, pendingBytes: Int) {
        allowance.bytes = max(0, allowance.bytes - spent)
        limits.pendingBytes = pendingBytes
    }

    package mutating func limitEntryCache(to bytes: Int) { limits.entryCacheBytes = bytes }

    package mutating func setBatchInterval(_ interval: Instant.TimeAmount) { batching.minInterval = interval }

    /// Starts a checkpoint at the end of the turn, even if nothing was applied since the last one.
    package mutating func forceCheckpoint() { needsCheckpoint = !isCheckpointing }

    /// The memory that the state, the entry cache and pending writes use.
    package var memoryUsage: MemoryUsage {
        var usage = keyspace.memoryUsage
        usage[.entryCache] = carried.reduce(cache.bytes + journal.bytes) { $0 + $1.journal.bytes }
        usage[.pendingWrites] = writes.bytes + scheduler.backlogLoad.bytes
        for proposal in proposals where proposal.origin != nil {
            usage[.pendingWrites] += proposal.payload.count
        }
        return usage
    }

    private mutating func consumeAllowance(_ count: Int) -> Bool {
        guard !rejectsWrites, allowance.bytes >= count else { return false }
        allowance.bytes -= count
        return true
    }

    /// Releases all memory. The replica is unusable afterwards.
    public mutating func clear() {
        keyspace = Keyspace(limits: keyspace.limits, level: .first)
        carried = []
        cache.removeAll()
    }

    /// Requests a checkpoint to shorten the log. If nothing was applied since the last one, a no-op is
    /// proposed first.
    mutating func requestCheckpoint(wall: WallTime) {
        if keyspace.appliedIndex > checkpoint.position.index {
            needsCheckpoint = !isCheckpointing
        } else if isActiveLeader {
            let command: Command = Command(requestID: .none, time: wall, operation: .compact(.zero))
            proposals.append(
                QueuedProposal(requestID: .none, term: raft.term, origin: nil, payload: command.encode()))
        }
    }
}
