import Consensus
import Primitives
package import Store

// Memory and disk limits. The node that accepts a write enforces them, never the replicated state machine,
// which must behave identically on nodes with different resources.

extension Replica {
    /// The remaining write allowance, and the schedule for freeing history.
    struct Room: Sendable {
        /// The bytes of writes that may be accepted until the caller checks memory again.
        var bytes = Int.max
        /// The same for writes that finish work, which may continue when `bytes` is exhausted.
        var reserve = Int.max
        /// When history is freed next; never if there is none to free.
        var freeAt = Instant.never
    }

    /// Marks storage as degraded if another node would be a better leader.
    mutating func noteHindrance(at now: Instant, into effects: inout [ReplicaEffect]) {
        var isHampered = isStalled || isShortOfSpace && !areOthersShortOfSpace
        if isPlanted(.fullDiskLeads) { isHampered = false }
        stepRaft(.hampered(isHampered), at: now, into: &effects)
    }

    /// Whether an operation exceeds the remaining allowance. If it fits, its size is deducted.
    mutating func lacksRoom(for operation: Store.Operation) -> Bool {
        guard refusesWrites || room.bytes < .max else { return false }
        if isPlanted(.writesWithoutMemory), !refusesWrites { return false }
        if isPlanted(.refusesDeletionsWithoutRoom) { return !takeRoom(operation.storedBytes) }
        guard operation.needsRoom else { return lacksReserve(for: operation) }
        return !takeRoom(operation.storedBytes)
    }

    /// The same for a command that another node has encoded.
    mutating func lacksRoom(forEncoded payload: [UInt8]) -> Bool {
        guard refusesWrites || room.bytes < .max else { return false }
        if isPlanted(.takesForwardsWithoutMemory), !refusesWrites { return false }
        if takeRoom(payload.count) { return false }
        guard let operation = (try? Command(decoding: payload))?.operation else { return true }
        return operation.needsRoom || lacksReserve(for: operation)
    }

    private mutating func lacksReserve(for operation: Store.Operation) -> Bool {
        guard room.reserve < .max, keyspace.usesReserve(operation) else { return false }
        let count = operation.storedBytes
        guard room.reserve >= count else { return true }
        room.reserve -= count
        return false
    }

    /// Sets how many bytes of writes that finish work are admitted until the next call.
    public mutating func allowReserve(bytes: Int) { room.reserve = bytes }

    /// The memory that the state, the entry cache and pending writes use.
    package var memoryUsage: MemoryUsage {
        var usage = keyspace.memoryUsage
        usage[.entryCache] = cache.bytes
        usage[.pendingWrites] = writes.bytes
        return usage
    }

    private mutating func takeRoom(_ count: Int) -> Bool {
        guard !refusesWrites, room.bytes >= count else { return false }
        room.bytes -= count
        return true
    }

    /// Whether this node may propose its own commands.
    private var isInCharge: Bool {
        raft.role == .leader && keyspace.appliedTerm == raft.term && raft.transferTarget == nil
    }

    /// On the leader, frees expired history when there are no writes. Each command frees a few changes, so
    /// many no-op commands (compactions to revision zero) are proposed.
    mutating func driveFreeing(at now: Instant, wall: WallTime) {
        guard room.freeAt <= now else { return }
        room.freeAt = now + limits.freeingPause
        let waiting = raft.lastIndex.rawValue - keyspace.appliedIndex.rawValue
        guard isInCharge, waiting < limits.freeingCommands else { return }
        propose(nothings: limits.freeingCommands, wall: wall)
    }

    /// Schedules the freeing of history. History that has only just aged out is left to regular writes for a
    /// while.
    mutating func noteFreeing(at now: Instant, wall: WallTime) {
        let time = WallTime(milliseconds: wall.milliseconds - limits.freeingDelay.milliseconds)
        if !isInCharge || !keyspace.hasHistoryToFree(at: time) {
            room.freeAt = .never
        } else if room.freeAt == .never {
            room.freeAt = now + limits.freeingPause
        }
    }

    /// Drops the state to free memory for a snapshot, which must be loaded before any other event.
    public mutating func dropState() { keyspace = Keyspace(limits: keyspace.limits) }

    /// Releases all memory. The replica is unusable afterwards.
    public mutating func clear() {
        dropState()
        cache.removeAll()
    }

    /// Requests a checkpoint to shorten the log. If nothing was applied since the last one, a no-op is
    /// proposed first.
    mutating func wantCheckpoint(wall: WallTime) {
        if keyspace.appliedIndex > checkpoint.position.index {
            owesCheckpoint = !isCheckpointing
        } else if isInCharge {
            propose(nothings: 1, wall: wall)
        }
    }

    private mutating func propose(nothings count: Int, wall: WallTime) {
        let command = Command(requestID: .none, time: wall, operation: .compact(.zero))
        let proposal = QueuedProposal(
            requestID: .none, term: raft.term, origin: nil, payload: command.encode())
        proposals.append(contentsOf: repeatElement(proposal, count: count))
    }
}
