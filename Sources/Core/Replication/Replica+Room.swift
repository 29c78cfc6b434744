import Consensus
import Primitives
package import Store

// Memory and disk have an end. Whoever takes a write decides whether there is room for it, never the
// replicated state, which must be the same on nodes that have more and on those that have less.

extension Replica {
    /// What room there is, and when some is made.
    struct Room: Sendable {
        /// Bytes of writes that may be taken until the owner has looked at its memory again.
        var bytes = Int.max
        /// Likewise for writes that finish work, which may go on when there is no other room.
        var reserve = Int.max
        /// When history is freed next; never if there is none to free.
        var freeAt = Instant.never
    }

    /// The disk keeps the node from leading if another one could do better.
    mutating func noteHindrance(at now: Instant, into effects: inout [ReplicaEffect]) {
        var isHampered = isStalled || isShortOfSpace && !areOthersShortOfSpace
        if isPlanted(.fullDiskLeads) { isHampered = false }
        stepRaft(.hampered(isHampered), at: now, into: &effects)
    }

    /// Whether there is no room for what an operation adds. What there is room for counts from now on.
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

    /// Whether this node may propose commands of its own.
    private var isInCharge: Bool {
        raft.role == .leader && keyspace.appliedTerm == raft.term && raft.transferTarget == nil
    }

    /// As leader, frees history that is due while nobody writes: each command frees a few changes, so there
    /// are many that do nothing else. Nothing is ever compacted up to revision zero.
    mutating func driveFreeing(at now: Instant, wall: WallTime) {
        guard room.freeAt <= now else { return }
        room.freeAt = now + limits.freeingPause
        let waiting = raft.lastIndex.rawValue - keyspace.appliedIndex.rawValue
        guard isInCharge, waiting < limits.freeingCommands else { return }
        propose(nothings: limits.freeingCommands, wall: wall)
    }

    /// Notes whether there is history to free. What has only grown old is left to the next writes for a
    /// while.
    mutating func noteFreeing(at now: Instant, wall: WallTime) {
        let time = WallTime(milliseconds: wall.milliseconds - limits.freeingDelay.milliseconds)
        if !isInCharge || !keyspace.hasHistoryToFree(at: time) {
            room.freeAt = .never
        } else if room.freeAt == .never {
            room.freeAt = now + limits.freeingPause
        }
    }

    /// Gives up the state to make room for that of a snapshot, which must follow before anything else
    /// happens.
    public mutating func dropState() { keyspace = Keyspace(limits: keyspace.limits) }

    /// Gives up everything that takes memory: the replica is of no use any more.
    public mutating func clear() {
        dropState()
        cache.removeAll()
    }

    /// Another checkpoint is wanted, which would make the log shorter. If nothing has happened since the last
    /// one, something has to.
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
