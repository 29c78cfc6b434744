// Memory and disk are looked at ten times a second while anything happens. What is found is told to the
// replica, which refuses writes by it, and to the other nodes.
import API
import Consensus
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL

extension NodeLoop {
    func lookAtRoom() {
        room.nextLook = now + RoomWatch.pause
        room.forget(at: now)
        lookAtMemory()
        // Otherwise they would keep large responses from everyone until the write timeout.
        if !hasSpareResponseMemory { server.dropReaders(stalledFor: .seconds(2), at: now, into: &inbound) }
        lookAtDisk()
        let leader = node.replica.raft.leader
        let leads = leader == roster.own
        let obstacle = room.findObstacle(leader: leader, own: roster.own, members: roster.members.count)
        if (obstacle?.kind == .disk) != (room.obstacle?.kind == .disk) {
            node.noteFullDisks(obstacle?.kind == .disk, at: now, wall: wall)
        }
        room.obstacle = obstacle
        let (own, shared) = (room.ownRoom(state: stateBytes), sharedRoom)
        let bytes = obstacle == nil ? min(own, shared) : 0
        room.earlyLook = obstacle == nil && own < min(shared, 64 << 20) ? now + .milliseconds(5) : .never
        node.allowWrites(bytes: bytes, reserve: room.memoryReserve, at: now, wall: wall)
        tellRoom(obstacle)
        if leads, obstacle?.kind == .memory || room.used >= room.budget.warning { giveUpHistory() }
        if leads { proposeCacheBudget() }
        remark()
    }

    /// Whether everything that was admitted since the last look is in the store, and so in the memory in use.
    /// A small allowance is then renewed early: else a fast client would be refused while there is memory.
    var hasSettledWrites: Bool {
        // `inout`, because reading the property would copy the node.
        func read(_ node: inout Node) -> Bool {
            node.replica.raft.lastIndex == node.replica.keyspace.appliedIndex
        }
        return requests.isEmpty && read(&node)
    }

    /// Why a write was refused for want of room. Where no shortage is known yet, more came since the leader's
    /// last look than there was memory for; all hold the same, so its memory is much like this node's. If
    /// that has plenty, it is the leader's disk.
    var refusalForRoom: (code: ProblemCode, detail: String?) {
        let hasMemory = room.budget.room(using: room.used) > 64 << 20
        guard let shortage = room.obstacle ?? room.ownDisk ?? (hasMemory ? nil : memoryShortage) else {
            if sharedRoom <= 64 << 20 {
                return (.memoryFull, "writes come faster than the node with the least memory can take them")
            }
            return (.storageFull, "the leader has too little free on its disk")
        }
        return (shortage.problem, shortage.words)
    }

    // MARK: Memory

    /// About the bytes that the store holds.
    private var stateBytes: Int { node.replica.keyspace.stateBytes }

    private var sharedRoom: Int {
        room.sharedRoom(
            state: stateBytes, smallestLimit: node.replica.keyspace.coordination.budget.memoryLimit)
    }

    func handOver(_ command: CheckpointCommand) {
        if case .write = command { (room.frozenState, room.usedAtFreeze) = (stateBytes, room.used) }
        if case .receive = command { noteWaitingParts(1) }
        checkpoints.deliver(command)
    }

    /// A checkpoint was written, or will not be.
    func endCheckpoint(hasFailed: Bool) {
        room.frozenState = nil
        if hasFailed, room.ownDisk != nil, room.reserve.release() { room.wantsCheckpoint = true }
        // One more look at what was freed with it.
        room.highState = max(room.highState, stateBytes + 16 << 20)
        guard room.wantsCheckpoint else { return }
        room.wantsCheckpoint = false
        node.wantCheckpoint(at: now, wall: wall)
    }

    private var memoryShortage: Shortage {
        Shortage(kind: .memory, node: configuration.name, present: room.used, bound: room.budget.limit)
    }

    private func lookAtMemory() {
        room.used = Memory.used()
        let state = stateBytes
        if isCheckpointTooCostly(state: state), !room.wantsCheckpoint {
            room.wantsCheckpoint = true
            checkpoints.deliver(.giveUp)
        }
        room.highState = max(room.highState, state)
        room.peakState = max(room.peakState, state)
        room.lowOverhead = min(room.lowOverhead, room.used - state)
        // A state that was replaced by one of the same size shows only as more memory besides the state.
        let isFreed =
            room.highState - state > max(8 << 20, room.highState / 8)
            || room.used - state - room.lowOverhead > room.budget.limit / 8
        if now >= room.nextTrim, isFreed || room.used >= room.budget.full {
            Memory.trim()
            room.used = Memory.used()
            (room.highState, room.lowOverhead) = (state, room.used - state)
            room.nextTrim = now + .seconds(1)
        }
        room.ownMemory = room.ownRoom(state: state) < 1 << 20 ? memoryShortage : nil
        room.responseLimit = room.budget.responseLimit(using: room.used - responseBytes)
    }

    /// The memory of responses that clients have not read yet.
    private var responseBytes: Int { bodies.values.reduce(server.bufferedOutput) { $0 + $1.byteCount } }

    /// Whether output that could also wait may be built. The last quarter is kept for what would be rejected.
    var hasSpareResponseMemory: Bool { responsesFit(room.responseLimit / 4 * 3) }

    private func responsesFit(_ limit: Int) -> Bool {
        // The first test saves the sum over all long bodies.
        server.bufferedOutput < limit && responseBytes < limit
    }

    static var smallOutput: Int { 4 << 10 }

    /// Whether a connection may get more output. A little is always allowed, so that small reads go on.
    func mayBuffer(_ count: Int, on connection: ConnectionID) -> Bool {
        server.outputCount(of: connection) + count <= Self.smallOutput || responsesFit(room.responseLimit)
    }

    /// A checkpoint keeps its state in memory until it is on disk. That costs too much if most of that state
    /// was deleted, or if it is overwritten by writes that can't be refused, as on a follower catching up.
    private func isCheckpointTooCostly(state: Int) -> Bool {
        guard let frozen = room.frozenState, frozen > 16 << 20 else { return false }
        let hasGrown = room.used - room.usedAtFreeze > (room.budget.limit - room.budget.full) / 4
        return state < frozen / 2 || room.used >= room.budget.critical && hasGrown
    }

    /// Before writes are refused, the older half of the history goes; then half of what is left.
    private func giveUpHistory() {
        let keyspace = node.replica.keyspace
        // The member that is short may have far less memory than this one.
        let limit = room.obstacle.flatMap { $0.kind == .memory ? $0.bound : nil } ?? room.budget.limit
        guard now >= room.compactsAt, keyspace.historyBytes > min(limit, room.budget.limit) / 64,
            let revision = keyspace.middleOfHistory
        else { return }
        room.compactsAt = now + .seconds(1)
        submit(
            .compact(revision), token: requests.insert(.unattended), id: requestIDs.next(at: wall),
            deadline: now + .seconds(1), on: nil)
    }

    private func proposeCacheBudget() {
        let proposal = room.planner.proposal(
            for: node.replica.keyspace, peers: roster.peers.map(\.id),
            isMemoryFull: room.obstacle?.kind == .memory, at: now)
        guard let proposal else { return }
        submit(
            .act(SetCacheBudget { $0.budget = proposal }), token: requests.insert(.unattended),
            id: requestIDs.next(at: wall), deadline: now + .seconds(1), on: nil)
    }

    /// What the memory in use at the last look is used for.
    var memoryBreakdown: MemoryBreakdown {
        var counted = node.replica.memoryUsage
        (counted[.inboxes], counted[.responses]) = (inboxes.byteCount, responseBytes)
        return MemoryBreakdown(
            counted: counted, used: room.used, caches: node.replica.keyspace.coordination.budget,
            entryCache: node.replica.limits.entryCacheBytes, inboxes: inboxes.capacity,
            responses: room.responseLimit)
    }

    var checkpointStore: CheckpointStore<PosixDisk> {
        CheckpointStore(disk: PosixDisk(), directory: configuration.dataDirectory + "/checkpoints")
    }

    // MARK: Disk

    /// About the size of the next checkpoint.
    private var checkpointBytes: Int { node.replica.keyspace.checkpointBytes }

    /// There must always be room for the log's next segment, and for a checkpoint, without which the log
    /// would never get shorter again.
    private func lookAtDisk() {
        let segment = WAL.Limits().segmentBytes
        guard var disk = FileSystemRoom(of: configuration.dataDirectory) else { return }
        let needed = checkpointBytes + segment
        let free = disk.free
        if disk.free < needed + segment {
            // What is held already counts; it is asked for only when that matters.
            disk.free += (room.reserve.isThere ? DiskReserve.bytes : 0) + (hasSpareSegment ? segment : 0)
        } else {
            room.reserve.take()
        }
        // Once writes are refused some more has to be free, so that they don't come and go.
        let margin = room.ownDisk == nil ? 0 : segment / 8
        let isShort = room.isLogShort || disk.free < needed + margin
        let wasShort = room.ownDisk != nil
        room.lastRoom = free < needed && !isShort ? (free, needed) : nil
        room.ownDisk =
            isShort ? Shortage(kind: .disk, node: configuration.name, present: disk.free, bound: needed) : nil
        if isShort != wasShort {
            step(.log(.storage(isShortOfSpace: isShort)))
            report(
                .warning(
                    isShort
                        ? "the disk is full: this node leads, and refuses writes, only if no other can lead"
                        : "the disk has room again"))
            room.tidyPause = RoomWatch.leastTidyPause
        }
        if isShort, now >= room.tidiesAt { tidyDisk(segment: segment) }
    }

    private var hasSpareSegment: Bool {
        let names = try? PosixDisk().list(configuration.dataDirectory + "/log")
        return names?.contains { $0.hasSuffix(".spare") } ?? false
    }

    /// Asks for another checkpoint if the log or the older checkpoints would get shorter by it: two of them,
    /// one after the other, take away all that was deleted.
    private func tidyDisk(segment: Int) {
        room.tidiesAt = now + room.tidyPause
        let kept = ((try? checkpointStore.list()) ?? []).reduce(0) { $0 + $1.bytes }
        let next = checkpointBytes
        guard metrics.logBytes > 2 * segment || kept > 2 * next + next / 2 + 8 << 20 else { return }
        room.tidyPause = min(room.tidyPause * 2, .seconds(60))
        node.wantCheckpoint(at: now, wall: wall)
    }

    // MARK: People

    private func tellRoom(_ obstacle: Shortage?) {
        let isFull = obstacle?.kind == .memory
        if isFull != room.hasToldFull {
            room.hasToldFull = isFull
            room.warnsAt = now + .seconds(60)
            let words = obstacle.map { "writes that need room are refused: \($0.words)" }
            report(.warning(words ?? "there is memory again: writes are taken"))
        } else if room.used >= room.budget.warning, now >= room.warnsAt {
            room.warnsAt = now + .seconds(60)
            report(
                .warning(
                    "memory runs out: \(mebibytes(room.used)) of \(mebibytes(room.budget.limit)) are in use; "
                        + "from \(mebibytes(room.budget.full)) on writes that need room are refused"))
        }
    }
}
