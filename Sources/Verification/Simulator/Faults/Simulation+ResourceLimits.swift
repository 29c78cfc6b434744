// Faults that limit a machine's memory or swap two machines' disks.

import DiskSimulator
import Primitives
import Replication
import Store

extension Simulation {
    /// Limits a machine's memory to the current size of the node's store plus `bytes`; nil removes the limit.
    func limitMemory(of node: SimulatedNode, toMore bytes: Int?) {
        guard bytes != nil || node.memory != nil else { return }
        node.memory = bytes.map { node.stateBytes + $0 }
        node.nextMemoryCheck = time
    }

    /// Reports the free memory to the node, ten times per second as in production.
    func reportFreeMemory(of node: SimulatedNode, _ localTime: Instant, _ wall: WallTime) {
        let freeBytes = node.memory.map { max(0, $0 - node.stateBytes) }
        node.core?.allowWrites(bytes: freeBytes ?? .max, at: localTime, wall: wall)
        node.nextMemoryCheck = freeBytes == nil ? .max : time + 100_000_000
    }

    /// Tries to start a stopped node with another node's disk. The start must fail, because the node could
    /// otherwise vote twice in one term (invariant I63).
    func start(_ node: SimulatedNode, withDiskOf other: SimulatedNode) {
        guard node !== other, other.hasStartedBefore, !other.hasDiskDamage else { return }
        let disk = SimulatedDisk(seed: 0)
        disk.restore(other.disk.snapshot())
        do throws(RestoreError) {
            _ = try restore(node.settings, disk: disk, seed: 0, now: node.clock.now(time))
            fail("I63", "n\(node.index + 1) started with the disk of n\(other.index + 1)")
        } catch {
            statistics.failedStarts += 1
        }
    }
}

extension SimulatedNode {
    /// The approximate size of the node's store.
    fileprivate var stateBytes: Int {
        core?.replica.keyspace.stateBytes ?? 0
    }
}
