import API
import Admission
import Consensus
package import Diagnostics
import NodeServices
package import NodeSettings
import Platform
import Primitives
import Replication
import Reservations
import Store
import WAL

/// Checks memory and disk ten times a second while the node is active. It tells the replica how many bytes of
/// writes it may accept, and reports shortages to the peers.
package final class ResourceLimitEnforcer: EnvironmentAccess {
    /// While responses are short of memory, this part of their limit is worth a trim.
    private static let responseWasteDivisor: Int = 8

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let doctor: Doctor
    private let node: any ProcessView
    private let checkpointQueue: WorkQueue<CheckpointCommand>
    private let buffers: ResponseBuffers
    private let ownStore: StoreLimiter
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
    package var namespaceBytes: () -> Int = { 0 }
    /// Called at most once a minute while the process's memory is low.
    package var onLowMemory: ((NodeLogEvent) -> Void)?

    /// What holds memory beside the state.
    struct Consumers {
        let transport: any ClientTransport
        let node: any ProcessView
        let buffers: ResponseBuffers
        let checkpointQueue: WorkQueue<CheckpointCommand>
    }

    /// Measures the memory in use, and returns what is free to the system.
    struct Heap {
        let measureMemory: () -> Int
        let trimMemory: () -> Void
    }

    init(
        core: ReplicaCore, doctor: Doctor, submitter: CommandSubmitter, diskSpace: DiskSpaceMonitor,
        publish: @escaping (ResourcePressure?, ResourcePressure?) -> Void, consumers: Consumers, heap: Heap
    ) {
        environment = core.environment
        self.core = core
        transport = consumers.transport
        self.doctor = doctor
        node = consumers.node
        checkpointQueue = consumers.checkpointQueue
        buffers = consumers.buffers
        ownStore = StoreLimiter(core: core, submitter: submitter)
        self.diskSpace = diskSpace
        self.publish = publish
        // A container's limit includes the sockets' buffers.
        measureMemory = { [sockets = consumers.transport.buffers.sockets] in
            heap.measureMemory() + sockets.used
        }
        trimMemory = heap.trimMemory
        usage = ResourceMonitor(budget: core.environment.memoryBudget)
    }

    func checkIfDue() {
        if usage.nextCheck <= now && !isIdle || usage.earlyCheck <= now && hasSettledWrites || isDepleted {
            check()
        }
    }

    /// Why writes that consume space are rejected; nil if they are not.
    var shortage: ResourcePressure? { usage.clusterPressure }
    package var usedMemory: Int { usage.used }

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

    /// Applies a measurement of the disk. A shortage takes effect at once, not at the next check.
    func recordDiskUsage(_ measurement: DiskUsage?) {
        diskSpace.record(measurement)
        if (diskSpace.shortage == nil) != (usage.diskPressure == nil) { check() }
    }

    /// Passes a checkpoint to its thread. Those of namespaces take turns, so that together they need no more
    /// disk bandwidth and temporary space than a few.
    func beginCheckpoint(_ command: CheckpointCommand) {
        usage.frozenState = stateBytes
        usage.usedAtFreeze = usage.used
        guard policy.sharesBudgets else { return checkpointQueue.deliver(command) }
        ledger.checkpoints.enqueue(for: account) { [checkpointQueue] in checkpointQueue.deliver(command) }
    }

    private var ledger: ResourceLedger { account.ledger }

    /// The node's memory and disk measurements for the diagnostics.
    package func stats() -> [any DiagnosticCheck] {
        let conditions: [ResourceCondition] = ledger.conditions
        let shortage: ResourcePressure? = conditions.compactMap(\.diskShortage).max {
            $0.threshold < $1.threshold
        }
        var disk = DiskStats(directory: configuration.dataDirectory)
        disk.namespaces = ledger.sizes(\.state)
        disk.shortage = shortage.map { ($0.current, $0.threshold) } ?? diskSpace.reserveUse
        disk.hasReserve = shortage == nil && diskSpace.reserveUse != nil
        disk.rejectsWrites = conditions.contains(where: \.areDisksFull)
        disk.isStalled = core.node.replica.isStalled || ledger.isDiskStalled
        let syncs = doctor.recentSyncs(at: now)
        (disk.syncs, disk.slowSyncs, disk.totalSyncTime) = (syncs.count, syncs.slow, syncs.duration)
        var memory = MemoryStats(
            used: usage.used, warning: usage.budget.warning, limit: usage.budget.limit,
            isFull: conditions.contains(where: \.isMemoryFull), categories: memoryBreakdown.categories)
        memory.namespaces = ledger.sizes(\.memory)
        return [memory, disk]
    }

    /// Whether a check can wait, because there is no shortage, new write or unsent response.
    private var isIdle: Bool {
        (now < usage.nextIdleCheck || core.raft.isQuiescent)
            && usage.checkedIndex == core.keyspace.appliedIndex
            && !usage.hasPressure && hasSettledWrites && buffers.memory.unsentBytes == 0
            && usage.checkedDivisor == account.divisor && !ledger.hasConditions
            && core.sharedAllowance?.isDepleted != true
    }

    /// Whether other replicas have used up this one's allowance. The largest namespace waits for its regular
    /// check if a peer has less memory, because only that peer's report can stop it.
    private var isDepleted: Bool {
        core.sharedAllowance?.isDepleted == true && (usage.relativeSize < 1 || clusterAllowance == .max)
    }

    private func updateAccount() {
        if usage.checkedIndex != core.keyspace.appliedIndex || account.usage.replicas == 0 {
            account.usage = ResourceUsage(
                replicas: 1, state: stateBytes, history: core.keyspace.historyBytesInGroup,
                memory: core.keyspace.memoryUsage.total + MemoryBudget.replicaUse,
                preallocation: 2 * configuration.logLimits.segmentBytes)
        }
        usage.rank(account)
        guard usage.checkedDivisor != account.divisor else { return }
        usage.checkedDivisor = account.divisor
        core.node.limitEntryCache(
            to: usage.budget.share(of: Replica.Limits().entryCacheBytes, divisor: account.divisor))
    }

    private func check() {
        updateAccount()
        usage.nextIdleCheck = now + ResourceMonitor.idleCheckInterval
        usage.checkedIndex = core.keyspace.appliedIndex
        usage.nextCheck = now + ResourceMonitor.checkInterval
        usage.expireReports(at: now)
        checkMemory()
        // Disconnect clients that have stopped reading. Until the write timeout they would block all large
        // responses, and an unread export would keep overwritten values in memory.
        if buffers.memory.takeShortage() || usage.memoryPressure != nil {
            transport.dropReaders(stalledFor: .seconds(2))
        }
        diskSpace.check()
        usage.diskPressure = diskSpace.shortage
        let leader = core.raft.leader
        let shortage = usage.findClusterPressure(
            leader: leader, localID: memberList.localID, voters: core.raft.configuration.voters)
        if (shortage?.kind == .disk) != (usage.clusterPressure?.kind == .disk) {
            core.node.setDisksFull(shortage?.kind == .disk, at: now, wall: wall)
        }
        usage.clusterPressure = shortage
        account.condition.areDisksFull = shortage?.kind == .disk
        account.condition.isDiskStalled = core.node.replica.isStalled
        let own: Int = usage.localAllowance(state: ledger.total.state)
        let shared: Int = clusterAllowance
        var bytes: Int = shortage == nil ? min(own, shared) : 0
        if isPlanted(.namespaceIgnoresMemory), policy.sharesBudgets { bytes = usage.budget.limit }
        usage.earlyCheck = shortage == nil && own < min(shared, 64 << 20) ? now + .milliseconds(5) : .never
        core.node.allowWrites(bytes: bytes, reserve: usage.memoryReserve, at: now, wall: wall)
        core.sharedAllowance?.renew(bytes: bytes)
        logChanges(shortage)
        enforceLimits(of: ownStore)
        publish(usage.clusterPressure, usage.memoryPressure ?? usage.diskPressure)
    }

    /// Whether every write admitted since the last check has been applied, and so shows in the memory usage.
    /// If so, a small write allowance is renewed early, so that a fast client is not rejected while memory is
    /// free.
    private var hasSettledWrites: Bool {
        // `inout`, because reading the property would copy the node.
        func read(_ node: inout RaftNode) -> Bool {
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
            if clusterAllowance <= 64 << 20 {
                return (
                    .memoryFull,
                    "writes are arriving faster than the node with the least memory can accept them"
                )
            }
            return (.storageFull, "the leader has too little free disk space")
        }
        return (shortage.problem, shortage.message(in: configuration.namespace))
    }

    /// The approximate size of the store in bytes.
    private var stateBytes: Int { core.keyspace.stateBytes }

    private var clusterAllowance: Int {
        usage.clusterAllowance(
            state: account.namespaceUsage.state,
            smallestLimit: core.keyspace.cacheBudgetOfGroup.memoryLimit)
    }

    /// Called when a checkpoint has been written or has failed.
    func checkpointEnded(hasFailed: Bool) {
        usage.frozenState = nil
        ledger.checkpoints.finish(for: account)
        diskSpace.checkpointEnded(hasFailed: hasFailed)
        // Inflate the recorded peak, so that the next check returns the memory that the checkpoint used to
        // the kernel.
        usage.peakStateSinceTrim = max(usage.peakStateSinceTrim, stateBytes + (16 << 20) / account.divisor)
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
            ledger.checkpoints.expedite(for: account)
            checkpointQueue.deliver(.abort)
        }
        usage.peakStateSinceTrim = max(usage.peakStateSinceTrim, state)
        usage.minOverheadSinceTrim = min(usage.minOverheadSinceTrim, overhead)
        // Decide whether enough memory was freed to return it to the kernel. Check the overhead too: freed
        // responses, and a state that was replaced by one of the same size, show only there.
        let isFreed =
            usage.peakStateSinceTrim - state > max(8 << 20, usage.peakStateSinceTrim / 8)
            || overhead - usage.minOverheadSinceTrim > usage.budget.limit / 8
        // A burst of responses leaves freed copies behind, which lower the limit on responses.
        let blocksResponses: Bool =
            !buffers.hasSpareMemory
            && overhead - usage.minOverheadSinceTrim > buffers.limit / Self.responseWasteDivisor
        // Freed memory must not reject writes or delay responses, so it is returned first.
        let isUrgent: Bool =
            (usage.memoryPressure == nil && isMemoryFull || blocksResponses) && now >= usage.nextUrgentTrim
        if isUrgent || now >= usage.nextTrim && (isFreed || isMemoryFull) { trim(state: state) }
        usage.memoryPressure = isMemoryFull ? memoryShortage : nil
        account.condition.isMemoryFull = usage.memoryPressure != nil
        transport.buffers.setLimits(within: usage.budget, used: usage.used, state: ledger.total.memory)
    }

    private var isMemoryFull: Bool { usage.isFull(state: ledger.total.state) }

    /// The memory in use that neither the stores nor unsent responses account for.
    private var overhead: Int { usage.used - ledger.total.state - buffers.memory.unsentBytes }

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
        guard let frozen = usage.frozenState, frozen > max((16 << 20) / account.divisor, 1 << 20) else {
            return false
        }
        let hasGrown = usage.used - usage.usedAtFreeze > (usage.budget.limit - usage.budget.full) / 4
        return state < frozen / 2 || usage.used >= usage.budget.critical && hasGrown
    }

    /// On the leader, keeps the history and the caches of a store within their budgets.
    func enforceLimits(of store: StoreLimiter) {
        guard core.isLeader else { return }
        store.enforce(usage, among: max(1, core.groupStore.shards.ownedCount))
    }

    /// The memory usage at the last check, by category.
    package var memoryBreakdown: MemoryBreakdown {
        var counted = core.node.replica.memoryUsage
        let inboxes: InboxUsage = node.inboxUsage
        counted[.inboxes] = inboxes.bytes
        counted[.responses] = buffers.memory.unsentBytes
        counted[.namespaces] = namespaceBytes()
        return MemoryBreakdown(
            counted: counted, used: usage.used, caches: core.keyspace.cacheBudgetOfGroup,
            entryCache: core.node.replica.limits.entryCacheBytes, inboxes: inboxes.capacity,
            responses: buffers.limit)
    }

    private func logChanges(_ shortage: ResourcePressure?) {
        let isFull = shortage?.kind == .memory
        if isFull != usage.hasLoggedFull {
            usage.hasLoggedFull = isFull
            usage.nextWarning = now + .seconds(60)
            let message = shortage.map {
                "writes that add data are rejected: \($0.message(in: configuration.namespace))"
            }
            report(.warning(message ?? "memory is available again: writes are accepted"))
        } else if let onLowMemory, usage.used >= usage.budget.warning, now >= usage.nextWarning {
            usage.nextWarning = now + .seconds(60)
            let used = usage.used
            onLowMemory(
                .warning(
                    "memory is running low: \(mebibytes(used)) of "
                        + "\(mebibytes(usage.budget.limit)) are in use; at "
                        + "\(mebibytes(usage.budget.full)), writes that add data are rejected"))
        }
    }
}
