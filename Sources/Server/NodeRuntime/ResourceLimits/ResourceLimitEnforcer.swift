import API
import Consensus
import Diagnostics
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL

/// Checks memory and disk ten times a second while the node is active. It tells the replica how many bytes of
/// writes it may accept, and reports shortages to the peers.
final class ResourceLimitEnforcer: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let doctor: Doctor
    private let inboxes: Inboxes
    private let checkpointQueue: Mailbox<CheckpointCommand>
    private let buffers: ResponseBuffers
    private let submitter: CommandSubmitter
    private let diskSpace: DiskSpaceMonitor
    /// Sends the peers the cluster's memory or disk shortage (first argument) and this node's own (second
    /// argument).
    private let publish: (ResourcePressure?, ResourcePressure?) -> Void
    /// Measures the process's memory in bytes.
    private let measureMemory: () -> Int
    /// Returns freed memory to the kernel.
    private let trimMemory: () -> Void
    /// Monitors free memory and disk space.
    private var usage: ResourceMonitor
    /// Returns the memory that the node's namespace replicas use.
    var namespaceBytes: () -> Int = { 0 }

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport, doctor: Doctor,
        inboxes: Inboxes, checkpointQueue: Mailbox<CheckpointCommand>, buffers: ResponseBuffers,
        submitter: CommandSubmitter, diskSpace: DiskSpaceMonitor,
        publish: @escaping (ResourcePressure?, ResourcePressure?) -> Void, measureMemory: @escaping () -> Int,
        trimMemory: @escaping () -> Void
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.doctor = doctor
        self.inboxes = inboxes
        self.checkpointQueue = checkpointQueue
        self.buffers = buffers
        self.submitter = submitter
        self.diskSpace = diskSpace
        self.publish = publish
        self.measureMemory = measureMemory
        self.trimMemory = trimMemory
        usage = ResourceMonitor(budget: environment.memoryBudget)
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.on(.wake) { [self] in
            if usage.nextCheck <= now && !isIdle || usage.earlyCheck <= now && hasSettledWrites { check() }
        }
    }

    /// Why writes that consume space are rejected; nil if they are not.
    var shortage: ResourcePressure? { usage.clusterPressure }
    var usedMemory: Int { usage.used }

    func recordPeerStatus(_ query: [UInt8], from peer: NodeID) {
        usage.recordReport(query, from: peer, at: now)
    }
    func recordMemoryLimit(_ header: String?, of peer: NodeID) {
        usage.planner.record(limit: header, of: peer)
    }

    func recordLogSpace(isShort: Bool) {
        // Only record the flag and trigger a resource check, which reports the shortage together with the
        // free space.
        diskSpace.isLogShort = isShort
        (usage.nextCheck, usage.nextIdleCheck) = (.zero, .zero)
    }

    func checkpointBegan() { (usage.frozenState, usage.usedAtFreeze) = (stateBytes, usage.used) }

    /// The memory and disk measurements for the diagnostics.
    func stats() -> [any DiagnosticCheck] {
        var disk = DiskStats(directory: configuration.dataDirectory)
        disk.shortage = diskSpace.shortage.map { ($0.current, $0.threshold) } ?? diskSpace.reserveUse
        disk.hasReserve = diskSpace.reserveUse != nil
        disk.rejectsWrites = usage.clusterPressure?.kind == .disk
        disk.isStalled = core.node.replica.isStalled
        let syncs = doctor.recentSyncs(at: now)
        (disk.syncs, disk.slowSyncs, disk.totalSyncTime) = (syncs.count, syncs.slow, syncs.duration)
        let memory = MemoryStats(
            used: usage.used, warning: usage.budget.warning, limit: usage.budget.limit,
            isFull: usage.memoryPressure != nil, categories: memoryBreakdown.categories)
        return [memory, disk]
    }

    /// Whether a check can wait, because there is no shortage, new write or unsent response.
    private var isIdle: Bool {
        (now < usage.nextIdleCheck || core.node.replica.raft.isQuiescent)
            && usage.checkedIndex == core.node.replica.keyspace.appliedIndex
            && !usage.hasPressure && hasSettledWrites && buffers.byteCount == 0
    }

    private func check() {
        usage.nextIdleCheck = now + ResourceMonitor.idleCheckInterval
        usage.checkedIndex = core.node.replica.keyspace.appliedIndex
        usage.nextCheck = now + ResourceMonitor.checkInterval
        usage.expireReports(at: now)
        checkMemory()
        // Disconnect clients that have stopped reading. Until the write timeout they would block all large
        // responses, and an unread export would keep overwritten values in memory.
        if !buffers.hasSpareMemory || usage.memoryPressure != nil {
            transport.dropReaders(stalledFor: .seconds(2))
        }
        diskSpace.check()
        usage.diskPressure = diskSpace.shortage
        let leader = core.node.replica.raft.leader
        let isLeader = leader == memberList.localID
        let shortage = usage.findClusterPressure(
            leader: leader, localID: memberList.localID, members: memberList.members.count)
        if (shortage?.kind == .disk) != (usage.clusterPressure?.kind == .disk) {
            core.node.setDisksFull(shortage?.kind == .disk, at: now, wall: wall)
        }
        usage.clusterPressure = shortage
        let (own, shared) = (share(of: usage.localAllowance(state: stateBytes)), sharedAllowance)
        let bytes = shortage == nil ? min(own, shared) : 0
        usage.earlyCheck = shortage == nil && own < min(shared, 64 << 20) ? now + .milliseconds(5) : .never
        core.node.allowWrites(bytes: bytes, reserve: usage.memoryReserve, at: now, wall: wall)
        logChanges(shortage)
        if isLeader, shortage?.kind == .memory || usage.used >= usage.budget.warning { compactHistory() }
        if isLeader { proposeCacheBudget() }
        publish(usage.clusterPressure, usage.memoryPressure ?? usage.diskPressure)
    }

    /// Divides an allowance among the replicas of the process, but leaves each enough for the largest write.
    private func share(of allowance: Int) -> Int {
        max(allowance / environment.replicaCount, min(allowance, 2 << 20))
    }

    /// Whether every write admitted since the last check has been applied, and so shows in the memory usage.
    /// If so, a small write allowance is renewed early, so that a fast client is not rejected while memory is
    /// free.
    private var hasSettledWrites: Bool {
        // `inout`, because reading the property would copy the node.
        func read(_ node: inout Node) -> Bool {
            node.replica.raft.lastIndex == node.replica.keyspace.appliedIndex
        }
        return core.pending.isEmpty && read(&core.node)
    }

    /// The error for a write that was rejected for lack of memory or disk space.
    ///
    /// If no shortage has been reported yet, the cause is inferred. The leader stores the same state as this
    /// node, so if this node has plenty of free memory, the leader's disk must be the cause.
    var rejectionReason: (code: ProblemCode, detail: String?) {
        let hasMemory = usage.budget.writeAllowance(using: usage.used) > 64 << 20
        guard let shortage = usage.clusterPressure ?? usage.diskPressure ?? (hasMemory ? nil : memoryShortage)
        else {
            if sharedAllowance <= 64 << 20 {
                return (
                    .memoryFull,
                    "writes are arriving faster than the node with the least memory can accept them"
                )
            }
            return (.storageFull, "the leader has too little free disk space")
        }
        return (shortage.problem, shortage.message)
    }

    /// The approximate size of the store in bytes.
    private var stateBytes: Int { core.node.replica.keyspace.stateBytes }

    private var sharedAllowance: Int {
        usage.clusterAllowance(
            state: stateBytes, smallestLimit: core.node.replica.keyspace.coordination.budget.memoryLimit)
    }

    /// Called when a checkpoint has been written or has failed.
    func checkpointEnded(hasFailed: Bool) {
        usage.frozenState = nil
        if hasFailed, diskSpace.releaseReserve() { usage.wantsCheckpoint = true }
        // Inflate the recorded peak, so that the next check returns the memory that the checkpoint used to
        // the kernel.
        usage.peakStateSinceTrim = max(usage.peakStateSinceTrim, stateBytes + 16 << 20)
        guard usage.wantsCheckpoint else { return }
        usage.wantsCheckpoint = false
        core.node.requestCheckpoint(at: now, wall: wall)
    }

    private var memoryShortage: ResourcePressure {
        ResourcePressure(
            kind: .memory, node: configuration.name, current: usage.used, threshold: usage.budget.limit)
    }

    private func checkMemory() {
        usage.used = measureMemory()
        let state = stateBytes
        if isCheckpointTooCostly(state: state), !usage.wantsCheckpoint {
            usage.wantsCheckpoint = true
            checkpointQueue.deliver(.abort)
        }
        usage.peakStateSinceTrim = max(usage.peakStateSinceTrim, state)
        usage.peakState = max(usage.peakState, state)
        usage.minOverheadSinceTrim = min(usage.minOverheadSinceTrim, overhead)
        // Decide whether enough memory was freed to return it to the kernel. Check the overhead too: freed
        // responses, and a state that was replaced by one of the same size, show only there.
        let isFreed =
            usage.peakStateSinceTrim - state > max(8 << 20, usage.peakStateSinceTrim / 8)
            || overhead - usage.minOverheadSinceTrim > usage.budget.limit / 8
        // Freed memory must not cause writes to be rejected, so it is returned first.
        let isUrgent =
            usage.memoryPressure == nil && usage.isFull(state: state) && now >= usage.nextUrgentTrim
        if isUrgent || now >= usage.nextTrim && (isFreed || usage.isFull(state: state)) { trim(state: state) }
        usage.memoryPressure = usage.isFull(state: state) ? memoryShortage : nil
        buffers.limit = usage.budget.responseLimit(using: usage.used - buffers.byteCount)
    }

    /// The memory in use that neither the store nor unsent responses account for.
    private var overhead: Int { usage.used - stateBytes - buffers.byteCount }

    private func trim(state: Int) {
        let start = Clock.now()
        trimMemory()
        usage.used = measureMemory()
        (usage.peakStateSinceTrim, usage.minOverheadSinceTrim) = (state, overhead)
        usage.nextTrim = now + .seconds(1)
        // Trimming a large heap is slow, so it may take only a tenth of the event loop's time.
        usage.nextUrgentTrim = now + (Clock.now() - start) * 10
    }

    /// Whether the checkpoint in progress uses too much memory. A checkpoint retains a copy of the state
    /// until it is on disk. The copy is costly if most of its data has since been deleted, or is being
    /// overwritten by writes that can't be rejected, as on a follower that is catching up.
    private func isCheckpointTooCostly(state: Int) -> Bool {
        guard let frozen = usage.frozenState, frozen > 16 << 20 else { return false }
        let hasGrown = usage.used - usage.usedAtFreeze > (usage.budget.limit - usage.budget.full) / 4
        return state < frozen / 2 || usage.used >= usage.budget.critical && hasGrown
    }

    /// Compacts the older half of the revision history, to free memory before writes have to be rejected.
    /// Each further call halves what is left.
    private func compactHistory() {
        let keyspace = core.node.replica.keyspace
        // Use the memory limit of the member that is low on memory, which may be far smaller than this
        // node's.
        let limit =
            usage.clusterPressure.flatMap { $0.kind == .memory ? $0.threshold : nil } ?? usage.budget.limit
        guard now >= usage.nextCompaction, keyspace.historyBytes > min(limit, usage.budget.limit) / 64,
            let revision = keyspace.middleOfHistory
        else { return }
        usage.nextCompaction = now + .seconds(1)
        submitter.submit(
            .compact(revision), token: core.pending.insert(.background), id: core.nextRequestID(),
            deadline: now + .seconds(1), on: nil)
    }

    private func proposeCacheBudget() {
        let proposal = usage.planner.proposal(
            for: core.node.replica.keyspace, peers: memberList.peers.map(\.id),
            isMemoryFull: usage.clusterPressure?.kind == .memory, at: now)
        guard let proposal else { return }
        submitter.submit(
            .act(SetCacheBudget { $0.budget = proposal }), token: core.pending.insert(.background),
            id: core.nextRequestID(), deadline: now + .seconds(1), on: nil)
    }

    /// The memory usage at the last check, by category.
    var memoryBreakdown: MemoryBreakdown {
        var counted = core.node.replica.memoryUsage
        (counted[.inboxes], counted[.responses]) = (inboxes.byteCount, buffers.byteCount)
        counted[.namespaces] = namespaceBytes()
        return MemoryBreakdown(
            counted: counted, used: usage.used, caches: core.node.replica.keyspace.coordination.budget,
            entryCache: core.node.replica.limits.entryCacheBytes, inboxes: inboxes.capacity,
            responses: buffers.limit)
    }

    private func logChanges(_ shortage: ResourcePressure?) {
        let isFull = shortage?.kind == .memory
        if isFull != usage.hasLoggedFull {
            usage.hasLoggedFull = isFull
            usage.nextWarning = now + .seconds(60)
            let message = shortage.map { "writes that add data are rejected: \($0.message)" }
            report(.warning(message ?? "memory is available again: writes are accepted"))
        } else if environment.isRoot, usage.used >= usage.budget.warning, now >= usage.nextWarning {
            usage.nextWarning = now + .seconds(60)
            let used = usage.used
            report(
                .warning(
                    "memory is running low: \(mebibytes(used)) of "
                        + "\(mebibytes(usage.budget.limit)) are in use; at "
                        + "\(mebibytes(usage.budget.full)), writes that add data are rejected"))
        }
    }
}
