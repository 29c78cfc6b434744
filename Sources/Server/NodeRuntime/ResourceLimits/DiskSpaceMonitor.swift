import API
import Consensus
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL

/// Monitors the free disk space of the data directory. When space is low, it requests checkpoints so that the
/// log can be compacted.
final class DiskSpaceMonitor: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    /// Whether the log failed to allocate its next segment.
    var isLogShort = false
    /// Set while the disk has too little free space.
    private(set) var shortage: ResourcePressure?
    /// The free and the required disk space. Set only while the disk is so full that the node relies on its
    /// preallocated files (the reserve and the spare log segment).
    private(set) var reserveUse: (free: Int, needed: Int)?
    /// When to request the next checkpoint to free disk space, and the backoff after that.
    private var nextReclaim = Instant.zero
    private var reclaimInterval = DiskSpaceMonitor.minReclaimInterval
    private static let minReclaimInterval = Instant.TimeAmount.milliseconds(300)
    private var reserve: DiskReserve

    init(environment: NodeEnvironment, core: ReplicaCore, metrics: NodeMetrics) {
        self.environment = environment
        self.core = core
        self.metrics = metrics
        reserve = DiskReserve(in: environment.configuration.dataDirectory)
    }

    /// Deletes the reserve file if the disk is full. Returns whether that freed space.
    func releaseReserve() -> Bool { shortage != nil && reserve.release() }

    /// The approximate size of the next checkpoint.
    private var checkpointBytes: Int { core.node.replica.keyspace.checkpointBytes }

    /// Checks the free disk space. There must always be space for the log's next segment and for a
    /// checkpoint, because the log can't be compacted without a checkpoint.
    func check() {
        let segment = configuration.logLimits.segmentBytes
        guard var disk = FileSystemSpace(of: configuration.dataDirectory) else { return }
        let needed = checkpointBytes + segment
        let free = disk.free
        if disk.free < needed + segment {
            // Count the node's preallocated files as free space. They are looked up only when space is low.
            disk.free += (reserve.isAllocated ? DiskReserve.bytes : 0) + (hasSpareSegment ? segment : 0)
        } else if environment.isRoot {
            reserve.allocate()
        }
        // Hysteresis: once writes are rejected, extra space must be free before they resume.
        let margin = shortage == nil ? 0 : segment / 8
        let isShort = isLogShort || disk.free < needed + margin
        let wasShort = shortage != nil
        reserveUse = free < needed && !isShort ? (free, needed) : nil
        shortage =
            isShort
            ? ResourcePressure(kind: .disk, node: configuration.name, current: disk.free, threshold: needed)
            : nil
        if isShort != wasShort {
            core.step(.log(.storage(isShortOfSpace: isShort)))
            report(
                .warning(
                    isShort
                        ? """
                        the disk is full: this node becomes leader only if no other node can, and then \
                        rejects writes
                        """
                        : "the disk has free space again"))
            reclaimInterval = Self.minReclaimInterval
        }
        if isShort, now >= nextReclaim { reclaimSpace(segment: segment) }
    }

    private var hasSpareSegment: Bool {
        let names = try? PosixDisk().list(configuration.dataDirectory + "/log")
        return names?.contains { $0.hasSuffix(".spare") } ?? false
    }

    /// Requests another checkpoint if that would shrink the log or replace larger checkpoints. It takes two
    /// consecutive checkpoints to free the space of all deleted data.
    private func reclaimSpace(segment: Int) {
        nextReclaim = now + reclaimInterval
        let kept = ((try? configuration.checkpointStore.list()) ?? []).reduce(0) { $0 + $1.bytes }
        let next = checkpointBytes
        guard metrics.logBytes > 2 * segment || kept > 2 * next + next / 2 + 8 << 20 else { return }
        reclaimInterval = min(reclaimInterval * 2, .seconds(60))
        core.node.requestCheckpoint(at: now, wall: wall)
    }
}

extension NodeConfiguration {
    var checkpointStore: CheckpointStore<PosixDisk> {
        CheckpointStore(disk: PosixDisk(), directory: dataDirectory + "/checkpoints")
    }
}
