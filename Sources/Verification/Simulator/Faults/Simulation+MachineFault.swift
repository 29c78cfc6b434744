// Checks that a fault on one machine does not affect the others (invariant V8). After the cluster has
// recovered, one machine gets a fault while clients write through the other nodes.

import DiskSimulator
import Primitives
import Store

/// A fault on one machine of an otherwise healthy cluster.
public struct MachineFault: Sendable, Equatable, CustomStringConvertible {
    /// The kinds of machine faults.
    public enum Kind: String, CaseIterable, Sendable {
        /// The machine loses power, without closing its connections.
        case vanishes
        /// The process is paused.
        case freezes
        /// The disk is full.
        case fullDisk
        /// The disk does not respond.
        case hangingDisk
        /// The machine's bandwidth is below the write rate.
        case thinLine
        /// The machine is out of memory. If it is the leader, it must reject only the writes that need more
        /// memory.
        case noMemory
    }

    /// The kind of fault.
    public var kind: Kind
    /// Whether the fault hits the leader rather than a follower.
    public var affectsLeader: Bool

    /// A short description.
    public var description: String { "fault \(kind) on \(affectsLeader ? "the leader" : "a follower")" }
}

/// A machine fault in progress.
struct ActiveMachineFault {
    struct Writer {
        let node: Int
        /// The operation in flight.
        var operation: Int?
        var sentAt: Int64
        /// When this writer last got an acceptable response.
        var servedAt: Int64
        var count = 0
    }

    let fault: MachineFault
    let victim: Int
    let began: Int64
    var writers: [Writer]
}

extension Simulation {
    private static var machineFaultDuration: Int64 { 4_000_000_000 }
    private static var maxServiceGap: Int64 { 2_000_000_000 }
    private static var writePause: Int64 { 40_000_000 }
    /// The client number of the first writer.
    private static var firstWriter: Int { 1_000 }

    /// Begins a machine fault, unless the other nodes have no quorum.
    func begin(_ fault: MachineFault) {
        guard let leader,
            let victim = healthyNodes.first(where: { ($0 == leader.index) == fault.affectsLeader })
        else { return }
        let others = healthyNodes.filter { $0 != victim }
        guard isQuorum(others.filter { !nodes[$0].lacksVote }) else { return }
        let targets = fault.kind == .noMemory ? healthyNodes : Array(others.prefix(2) + others.suffix(2))
        progress.machineFault = ActiveMachineFault(
            fault: fault, victim: victim, began: time,
            writers: targets.map { ActiveMachineFault.Writer(node: $0, sentAt: time, servedAt: time) })
        statistics.count("ordeal")
        let node = nodes[victim]
        switch fault.kind {
        case .vanishes:
            healthyNodes = others
            terminate(node, .power)
        case .freezes: _ = pause(node)
        case .fullDisk: node.disk.capacity = node.disk.usedBytes
        case .hangingDisk: node.diskStallsUntil = time + Self.machineFaultDuration
        case .thinLine: network.limitBandwidth(of: victim, to: 125_000)
        // Set the limit 1 GiB below current usage, so that deleting keys can't free enough memory.
        case .noMemory: limitMemory(of: node, toMore: -1 << 30)
        }
    }

    /// Checks the writers' responses and sends their next writes.
    func checkProgress(at active: ActiveMachineFault) {
        var active = active
        let isOver = time - active.began >= Self.machineFaultDuration
        for index in active.writers.indices {
            var writer = active.writers[index]
            if let number = writer.operation, operations[number].outcome != nil {
                if isServed(operations[number], in: active) { writer.servedAt = time }
                writer.operation = nil
            }
            guard isOver || time - writer.servedAt <= Self.maxServiceGap else {
                return fail(
                    "V8",
                    "a client of n\(writer.node + 1) was not served for two seconds while "
                        + "n\(active.victim + 1) was faulty (\(active.fault)); node states: \(nodeStates)")
            }
            if !isOver, writer.operation == nil, time - writer.sentAt >= Self.writePause {
                write(&writer, index, in: active.fault.kind)
            }
            active.writers[index] = writer
        }
        progress.machineFault = active
        if isOver, active.writers.allSatisfy({ $0.operation == nil }) { end(active) }
    }

    private func write(_ writer: inout ActiveMachineFault.Writer, _ index: Int, in kind: MachineFault.Kind) {
        let key = SimulatedClient.plainKey(index % max(1, plan.keys.plain))
        let padding = kind == .thinLine || kind == .fullDisk ? 10_000 : 0
        let value = Array("ordeal.\(operations.count)".utf8) + [UInt8](repeating: 46, count: padding)
        let operation: Store.Operation =
            kind == .noMemory && writer.count % 2 == 1
            ? .delete(key: key, guard: nil, returnPrevious: false, mustExist: false)
            : .put(key: key, value: value, guard: nil, returnPrevious: false)
        (writer.operation, writer.sentAt) = (operations.count, time)
        writer.count += 1
        invoke(
            .write(operation, forwards: true), client: Self.firstWriter + index, at: writer.node,
            arrives: .milliseconds(1), clientTimeout: .seconds(4))
    }

    private func isServed(_ operation: OperationRecord, in active: ActiveMachineFault) -> Bool {
        guard case .written? = operation.outcome else { return false }
        let passesVictim = active.fault.affectsLeader || operation.node == active.victim
        if active.fault.kind == .noMemory, passesVictim, case .write(.put, _) = operation.action {
            fail("V8", "n\(active.victim + 1) is out of memory, but accepted operation \(operation.number)")
        }
        return true
    }

    /// Ends the machine fault and repeats the liveness checks.
    private func end(_ active: ActiveMachineFault) {
        progress.machineFault = nil
        if !healthyNodes.contains(active.victim) { include(nodes[active.victim]) }
        heal(nodes[active.victim])
        (progress.probed, progress.settling) = (0, time)
    }
}
