// V8: a fault on one machine must not affect the others. After the cluster has recovered, one machine gets a
// fault while clients write through the others.

import Primitives
import Store

/// A fault on one machine of an otherwise healthy cluster.
public struct Ordeal: Sendable, Equatable, CustomStringConvertible {
    /// The kinds of machine faults.
    public enum Trouble: String, CaseIterable, Sendable {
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
        /// The machine is out of memory. As leader it must reject only the writes that need more.
        case noMemory
    }

    /// The kind of fault.
    public var trouble: Trouble
    /// Whether the fault hits the leader rather than a follower.
    public var befallsLeader: Bool

    /// A short description.
    public var description: String { "\(trouble) for \(befallsLeader ? "the leader" : "a follower")" }
}

/// A machine fault in progress.
struct RunningOrdeal {
    struct Writer {
        let node: Int
        /// The operation in flight.
        var operation: Int?
        var askedAt: Int64
        /// The time of the last expected response.
        var servedAt: Int64
        var count = 0
    }

    let ordeal: Ordeal
    let victim: Int
    let began: Int64
    var writers: [Writer]
}

extension Simulation {
    private static var ordealLasts: Int64 { 4_000_000_000 }
    private static var longestGap: Int64 { 2_000_000_000 }
    private static var writePause: Int64 { 40_000_000 }
    /// The client number of the first writer.
    private static var firstWriter: Int { 1_000 }

    /// Begins a machine fault, unless the other nodes have no quorum.
    func begin(_ ordeal: Ordeal) {
        guard let leader, let victim = core.first(where: { ($0 == leader.index) == ordeal.befallsLeader })
        else { return }
        let others = core.filter { $0 != victim }
        guard isQuorum(others.filter { !nodes[$0].lacksVote }) else { return }
        let asked = ordeal.trouble == .noMemory ? core : Array(others.prefix(2) + others.suffix(2))
        progress.ordeal = RunningOrdeal(
            ordeal: ordeal, victim: victim, began: time,
            writers: asked.map { RunningOrdeal.Writer(node: $0, askedAt: time, servedAt: time) })
        statistics.count("ordeal")
        let node = nodes[victim]
        switch ordeal.trouble {
        case .vanishes:
            core = others
            die(node, .power)
        case .freezes: _ = pause(node)
        case .fullDisk: node.disk.capacity = node.disk.usedBytes
        case .hangingDisk: node.diskStallsUntil = time + Self.ordealLasts
        case .thinLine: network.limitLine(of: victim, to: 125_000)
        // Negative, so that deletions cannot free enough memory either.
        case .noMemory: limitMemory(of: node, toMore: -1 << 30)
        }
    }

    /// Checks the writers' responses and sends their next writes.
    func look(at running: RunningOrdeal) {
        var running = running
        let isOver = time - running.began >= Self.ordealLasts
        for place in running.writers.indices {
            var writer = running.writers[place]
            if let number = writer.operation, operations[number].outcome != nil {
                if isServed(operations[number], in: running) { writer.servedAt = time }
                writer.operation = nil
            }
            guard isOver || time - writer.servedAt <= Self.longestGap else {
                return fail(
                    "V8",
                    "\(running.ordeal), n\(running.victim + 1): a client of n\(writer.node + 1) was not "
                        + "served for two seconds: \(states)")
            }
            if !isOver, writer.operation == nil, time - writer.askedAt >= Self.writePause {
                write(&writer, place, in: running.ordeal.trouble)
            }
            running.writers[place] = writer
        }
        progress.ordeal = running
        if isOver, running.writers.allSatisfy({ $0.operation == nil }) { end(running) }
    }

    private func write(_ writer: inout RunningOrdeal.Writer, _ place: Int, in trouble: Ordeal.Trouble) {
        let key = SimulatedClient.plainKey(place % max(1, plan.keys.plain))
        let filling = trouble == .thinLine || trouble == .fullDisk ? 10_000 : 0
        let value = Array("ordeal.\(operations.count)".utf8) + [UInt8](repeating: 46, count: filling)
        let operation: Store.Operation =
            trouble == .noMemory && writer.count % 2 == 1
            ? .delete(key: key, guard: nil, returnPrevious: false, mustExist: false)
            : .put(key: key, value: value, guard: nil, returnPrevious: false)
        (writer.operation, writer.askedAt) = (operations.count, time)
        writer.count += 1
        invoke(
            .write(operation, forwards: true), client: Self.firstWriter + place, at: writer.node,
            arrives: .milliseconds(1), givesUp: .seconds(4))
    }

    private func isServed(_ operation: OperationRecord, in running: RunningOrdeal) -> Bool {
        guard case .written? = operation.outcome else { return false }
        let passesVictim = running.ordeal.befallsLeader || operation.node == running.victim
        if running.ordeal.trouble == .noMemory, passesVictim, case .write(.put, _) = operation.action {
            fail("V8", "n\(running.victim + 1) is out of memory, but accepted operation \(operation.number)")
        }
        return true
    }

    /// Ends the machine fault and repeats the liveness checks.
    private func end(_ running: RunningOrdeal) {
        progress.ordeal = nil
        if !core.contains(running.victim) { include(nodes[running.victim]) }
        heal(nodes[running.victim])
        (progress.probed, progress.settling) = (0, time)
    }
}
