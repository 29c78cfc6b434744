import Consensus
import DiskIO
import NodeCore
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store
import WAL
import Workers

/// Applies a replica's ``DiskBudget``. When any replica of the node is low on space, it frees what this one
/// has preallocated or no longer needs.
package final class DiskSpaceMonitor: EnvironmentAccess {
    private static let minReclaimInterval: Instant.TimeAmount = .milliseconds(300)
    private static let maxReclaimInterval: Instant.TimeAmount = .seconds(5)

    /// What the result of reclaiming depends on.
    private struct Attempt: Equatable {
        let index: LogIndex
        let logBytes: Int
        let level: DiskBudget.Level
    }

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let queues: ReplicaQueues
    /// Whether the log failed to allocate its next segment.
    var isLogShort: Bool = false
    /// Returns the last entry in the incremental backups; nil if there are none.
    var backedUpIndex: () -> LogIndex? = { nil }
    /// Called while the disk has room for the node's `DiskReserve`.
    package var onSpareSpace: () -> Void = {}
    /// The free and the desired disk space, while the node relies on the space that it had preallocated.
    private(set) var reserveUse: (free: Int, needed: Int)?
    /// Since when the log uses small segments.
    private var shrunkAt: Instant?
    private var lastAttempt: Attempt?
    private var hasCheckpointFailed: Bool = false
    private var nextReclaim: Instant = .zero
    private var reclaimInterval: Instant.TimeAmount = DiskSpaceMonitor.minReclaimInterval

    init(services: RequestServices, queues: ReplicaQueues) {
        environment = services.environment
        core = services.core
        metrics = services.metrics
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
        if shortage != nil { ledger.reserve.release() }
    }

    func check() {
        guard let disk = FileSystemSpace(of: configuration.dataDirectory) else { return }
        let budget: DiskBudget = DiskBudget(
            checkpoint: core.keyspace.checkpointBytes, largestNamespace: ledger.largest(\.state),
            relativeSize: account.relativeSize(\.state), node: ledger.total)
        assess(budget, free: disk.free)
        let level: DiskBudget.Level = ledger.diskLevel
        ledger.checkpoints.setCapacity(level == .ample ? ResourceLedger.concurrentCheckpoints : 1)
        if level > .ample {
            // Only a replica's own shortage justifies a gap in its backups.
            let mayDropLog: Bool = shortage != nil || isBackedUp(core.keyspace.appliedIndex)
            if now >= nextReclaim { reclaim(budget, free: disk.free, at: mayDropLog ? level : .low) }
        } else if shrunkAt != nil, budget.allowsPreallocation(of: ledger.total.preallocation, free: disk.free)
        {
            shrunkAt = nil
            queues.disk.deliver(.resize(segmentBytes: segment))
            queues.checkpoints.deliver(.throttle(true))
        }
        if !budget.isShort(free: disk.free - DiskReserve.bytes, wasShort: true) { onSpareSpace() }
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

    private func assess(_ budget: DiskBudget, free: Int) {
        let usable: Int = budget.level(free: free) == .ample ? free : free + heldBytes()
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
    private func heldBytes() -> Int {
        let written: Int =
            core.node.replica.isCheckpointing ? configuration.checkpointStore.unfinishedBytes(from: .own) : 0
        guard shrunkAt == nil, !hasCheckpointFailed else { return written }
        let names: [String] = (try? PosixDisk().list(configuration.dataDirectory + "/log")) ?? []
        return written + (names.contains { $0.hasSuffix(".spare") || $0 == "spare.tmp" } ? segment : 0)
    }

    private func reclaim(_ budget: DiskBudget, free: Int, at level: DiskBudget.Level) {
        nextReclaim = now + reclaimInterval
        let small: Int = DiskBudget.smallSegment(usual: segment)
        guard shrunkAt != nil else {
            shrunkAt = now
            // Otherwise a fast writer fills the disk before a checkpoint can free the log.
            queues.checkpoints.deliver(.throttle(false))
            return queues.disk.deliver(.resize(segmentBytes: small))
        }
        // Deletions may be queued behind a write that waits for space.
        if isLogShort, core.node.replica.isStalled { ledger.reserve.release() }
        let attempt: Attempt = Attempt(
            index: core.keyspace.appliedIndex, logBytes: metrics.logBytes, level: level)
        guard attempt != lastAttempt, attempt.index > .zero, !core.node.replica.isCheckpointing else {
            return
        }
        guard level == .critical || canAdvanceLog else { return }
        let kept: [Checkpoint] = (try? configuration.checkpointStore.list()) ?? []
        let stored: Int = kept.reduce(metrics.logBytes - small) { $0 + $1.bytes }
        guard budget.isWorthReclaiming(stored: stored, at: level) else {
            lastAttempt = attempt
            return
        }
        if level == .critical {
            queues.checkpoints.deliver(.dropFallback(newest: core.node.replica.checkpoint.position))
        }
        // A checkpoint that can't be completed would take the last space from all logs.
        let missing: Int = budget.checkpoint + 2 * small - free
        guard
            missing <= 0
                || missing <= DiskReserve.partBytes
                    && ledger.reserve.release(forCheckpointOf: budget.checkpoint)
                || budget.checkpoint < free
        else { return }
        lastAttempt = isLogShort ? nil : attempt
        // The first attempt may have had no space to end a large segment.
        queues.disk.deliver(.resize(segmentBytes: small))
        core.node.forceCheckpoint()
    }
}

extension NodeConfiguration {
    var checkpointStore: CheckpointStore<PosixDisk> {
        CheckpointStore(disk: PosixDisk(), directory: dataDirectory + "/checkpoints")
    }
}
