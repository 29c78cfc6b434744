import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store
import WAL

/// Applies a replica's ``DiskBudget``. When any replica of the node is low on space, it frees what this one
/// has preallocated or no longer needs. A worker measures the disk.
final class DiskSpaceMonitor: EnvironmentAccess {
    private static let minReclaimInterval: Instant.TimeAmount = .milliseconds(300)
    private static let maxReclaimInterval: Instant.TimeAmount = .seconds(5)
    /// While space is ample, the replicas share a measurement for this long.
    private static let measurementLifetime: Instant.TimeAmount = .milliseconds(50)

    /// What the result of reclaiming depends on.
    private struct Attempt: Equatable {
        let index: LogIndex
        let logBytes: Int
        let level: DiskBudget.Level
    }

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let queues: ReplicaQueues
    private let pool: WorkerPool
    private var isMeasuring: Bool = false
    /// Whether the log failed to allocate its next segment.
    var isLogShort: Bool = false
    /// Returns the last entry in the incremental backups; nil if there are none.
    var backedUpIndex: () -> LogIndex? = { nil }
    /// The free and the desired disk space, while the node relies on the space that it had preallocated.
    private(set) var reserveUse: (free: Int, needed: Int)?
    /// Since when the log uses small segments.
    private var shrunkAt: Instant?
    private var lastAttempt: Attempt?
    /// The attempt whose checkpoint ``beginCheckpoint()`` starts.
    private var plannedAttempt: Attempt?
    private var hasCheckpointFailed: Bool = false
    private var nextReclaim: Instant = .zero
    private var reclaimInterval: Instant.TimeAmount = DiskSpaceMonitor.minReclaimInterval

    init(core: ReplicaCore, metrics: NodeMetrics, logWorkers: WorkerPool, queues: ReplicaQueues) {
        environment = core.environment
        self.core = core
        self.metrics = metrics
        pool = logWorkers
        self.queues = queues
    }

    /// Set while the disk has too little free space for this replica's writes.
    var shortage: ResourcePressure? { account.condition.diskShortage }
    private var ledger: ResourceLedger { account.ledger }
    private var segment: Int { configuration.logLimits.segmentBytes }

    func checkpointEnded(hasFailed: Bool) {
        hasCheckpointFailed = hasFailed
        reclaimInterval =
            hasFailed ? min(reclaimInterval * 2, Self.maxReclaimInterval) : Self.minReclaimInterval
        guard hasFailed else { return }
        lastAttempt = nil
        if shortage != nil { releaseReserve() }
    }

    /// Applies a recent measurement, or starts one that arrives at ``record(_:)``.
    func check() {
        guard !isMeasuring else { return }
        let budget: DiskBudget = DiskBudget(
            checkpoint: core.keyspace.checkpointBytes, largestNamespace: ledger.largest(\.state),
            relativeSize: account.relativeSize(\.state), node: ledger.total)
        let isNodeLow: Bool = isLogShort || ledger.diskLevel > .ample
        if !isNodeLow, let (space, time) = ledger.disk, now < time + Self.measurementLifetime,
            budget.level(free: space.free) == .ample
        {
            return apply(DiskUsage(space: space, budget: budget))
        }
        isMeasuring = true
        pool.run { [directory = configuration.dataDirectory, mailbox = queues.mailbox] in
            mailbox.deliver(
                .diskMeasured(DiskUsage(measuring: directory, budget: budget, isNodeLow: isNodeLow)))
        }
    }

    func record(_ usage: DiskUsage?) {
        isMeasuring = false
        guard let usage else { return }
        ledger.disk = (usage.space, now)
        apply(usage)
    }

    private func apply(_ usage: DiskUsage) {
        let disk: FileSystemSpace = usage.space
        let budget: DiskBudget = usage.budget
        assess(usage)
        let level: DiskBudget.Level = ledger.diskLevel
        ledger.checkpoints.setCapacity(level == .ample ? ResourceLedger.concurrentCheckpoints : 1)
        if level > .ample {
            // Only a replica's own shortage justifies a gap in its backups.
            let mayDropLog: Bool = shortage != nil || isBackedUp(core.keyspace.appliedIndex)
            if now >= nextReclaim, let contents = usage.contents {
                reclaim(budget, free: disk.free, contents: contents, at: mayDropLog ? level : .low)
            }
        } else if shrunkAt != nil, budget.allowsPreallocation(of: ledger.total.preallocation, free: disk.free)
        {
            shrunkAt = nil
            queues.disk.deliver(.resize(segmentBytes: segment))
            queues.checkpoints.deliver(.throttle(true))
        }
        // The root replica keeps the node's reserve.
        if !policy.sharesBudgets, !ledger.reserve.isAllocated,
            !budget.isShort(free: disk.free - DiskReserve.bytes, wasShort: true)
        {
            pool.run { [reserve = ledger.reserve] in reserve.allocate() }
        }
        if policy.sharesBudgets, disk.free > budget.checkpoint {
            let limit: Int = budget.logLimit(
                usual: configuration.checkpointLogBytes, volume: disk.total,
                replicas: ledger.total.replicas - 1)
            if core.node.replica.logBytesSinceCheckpoint > limit, canAdvanceLog {
                core.node.forceCheckpoint()
            }
        }
    }

    /// Whether an ordinary checkpoint would advance the log, without removing entries that backups need.
    private var canAdvanceLog: Bool {
        let newest: LogIndex = core.node.replica.checkpoint.position.index
        return core.keyspace.appliedIndex > newest && isBackedUp(newest)
    }

    private func isBackedUp(_ index: LogIndex) -> Bool { backedUpIndex().map { $0 >= index } ?? true }

    private func assess(_ usage: DiskUsage) {
        let budget: DiskBudget = usage.budget
        let free: Int = usage.space.free
        let usable: Int = budget.level(free: free) == .ample ? free : free + heldBytes(in: usage.contents)
        // A log that lacks space for a large segment first gets time to try a small one.
        let isLogFull: Bool = isLogShort && shrunkAt.map { now >= $0 + Self.minReclaimInterval } ?? false
        let wasShort: Bool = shortage != nil
        let isShort: Bool = isLogFull || budget.isShort(free: usable, wasShort: wasShort)
        let desired: Int = budget.needed + (shrunkAt == nil ? segment : 2 * segment)
        reserveUse = free < desired && !isShort ? (free, desired) : nil
        account.condition.diskLevel = isLogShort ? .critical : budget.level(free: usable)
        account.condition.diskShortage =
            isShort
            ? ResourcePressure(
                kind: .disk, node: configuration.name, current: usable, threshold: budget.needed)
            : nil
        guard isShort != wasShort else { return }
        core.step(.log(.storage(isShortOfSpace: isShort)))
        let full: String =
            "the disk is full: this node becomes leader only if no other node can, and then rejects writes"
        report(.warning(isShort ? full : "the disk has free space again"))
    }

    /// Returns the space that the replica already holds for its next segment and its next checkpoint.
    private func heldBytes(in contents: DiskUsage.Contents?) -> Int {
        guard let contents else { return 0 }
        let written: Int = core.node.replica.isCheckpointing ? contents.unfinishedCheckpointBytes : 0
        return written + (shrunkAt == nil && !hasCheckpointFailed && contents.hasSpareSegment ? segment : 0)
    }

    private func reclaim(
        _ budget: DiskBudget, free: Int, contents: DiskUsage.Contents, at level: DiskBudget.Level
    ) {
        nextReclaim = now + reclaimInterval
        let small: Int = DiskBudget.smallSegment(usual: segment)
        guard shrunkAt != nil else {
            shrunkAt = now
            // Otherwise a fast writer fills the disk before a checkpoint can free the log.
            queues.checkpoints.deliver(.throttle(false))
            return queues.disk.deliver(.resize(segmentBytes: small))
        }
        // Deletions may be queued behind a write that waits for space.
        if isLogShort, core.node.replica.isStalled { releaseReserve() }
        let attempt: Attempt = Attempt(
            index: core.keyspace.appliedIndex, logBytes: metrics.logBytes, level: level)
        guard attempt != lastAttempt, attempt.index > .zero, !core.node.replica.isCheckpointing else {
            return
        }
        guard level == .critical || canAdvanceLog else { return }
        let stored: Int = metrics.logBytes - small + contents.checkpointBytes
        guard budget.isWorthReclaiming(stored: stored, at: level) else {
            lastAttempt = attempt
            return
        }
        if level == .critical {
            queues.checkpoints.deliver(.dropFallback(newest: core.node.replica.checkpoint.position))
        }
        // A checkpoint that can't be completed would take the last space from all logs.
        let missing: Int = budget.checkpoint + 2 * small - free
        let fits: Bool = budget.checkpoint < free
        plannedAttempt = attempt
        if missing > 0, missing <= DiskReserve.partBytes {
            pool.run { [reserve = ledger.reserve, mailbox = queues.mailbox] in
                guard reserve.release(forCheckpointOf: budget.checkpoint) || fits else { return }
                mailbox.deliver(.checkpointFits)
            }
        } else if fits {
            beginCheckpoint()
        }
    }

    /// Starts the checkpoint that frees space.
    func beginCheckpoint() {
        guard let attempt = plannedAttempt.take(), shrunkAt != nil else { return }
        lastAttempt = isLogShort ? nil : attempt
        // The first attempt may have had no space to end a large segment.
        queues.disk.deliver(.resize(segmentBytes: DiskBudget.smallSegment(usual: segment)))
        core.node.forceCheckpoint()
    }

    private func releaseReserve() { pool.run { [reserve = ledger.reserve] in reserve.release() } }
}
