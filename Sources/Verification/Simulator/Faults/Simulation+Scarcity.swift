// Machines with little memory, and with each other's disks.

import NodeCore
import Primitives
import Replication
import Store

extension Simulation {
    /// A machine has memory for so many bytes beyond its present state; nil: for any number.
    func limitMemory(of node: SimulatedNode, toMore bytes: Int?) {
        guard bytes != nil || node.memory != nil else { return }
        node.memory = bytes.map { node.stateBytes + $0 }
        node.looksAtMemoryAt = time
    }

    /// Tells the node what room it has, ten times a second as in production.
    func lookAtMemory(of node: SimulatedNode, _ own: Instant, _ wall: WallTime) {
        let room = node.memory.map { max(0, $0 - node.stateBytes) }
        node.core?.allowWrites(bytes: room ?? .max, at: own, wall: wall)
        node.looksAtMemoryAt = room == nil ? .max : time + 100_000_000
    }

    /// A machine that is down is started with the disk of another one. It would vote a second time with it,
    /// and has to refuse (I63).
    func start(_ node: SimulatedNode, withDiskOf other: SimulatedNode) {
        guard node !== other, other.hasBegun, !other.isInjured else { return }
        let disk = SimulatedDisk(seed: 0)
        disk.restore(other.disk.snapshot())
        do throws(RestoreError) {
            _ = try restore(node.settings, disk: disk, seed: 0, now: node.clock.now(time))
            fail("I63", "n\(node.index + 1) starts with the disk of n\(other.index + 1)")
        } catch {
            statistics.refusals += 1
        }
    }
}

extension SimulatedNode {
    /// About what its store holds.
    fileprivate var stateBytes: Int {
        core?.replica.keyspace.stateBytes ?? 0
    }
}
