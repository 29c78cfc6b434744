// A whole cluster in one thread: the production node, log and checkpoint code, driven in virtual time. The
// ``Plan`` (faults, clients and limits), which is generated from a seed, determines the entire run.

import Consensus
import DiskSimulator
public import Primitives
import Replication
import Store
import WAL

/// A run of a simulated cluster.
public final class Simulation {
    /// The run's configuration, generated from its seed: faults, clients and limits.
    public let plan: Plan
    /// The simulation's global virtual time since the run began. The nodes' own clocks may differ from it.
    public var now: Instant { Instant(nanoseconds: time) }
    /// The current phase.
    public internal(set) var phase = Phase.safety
    /// The nodes, in order of their ids.
    public internal(set) var nodes: [SimulatedNode] = []
    /// The client operations, in order of invocation.
    public internal(set) var operations: [OperationRecord] = []
    /// The statistics of the run so far.
    public internal(set) var statistics = Statistics()
    /// A checksum of all events so far.
    public internal(set) var hash = TraceHash()
    /// The healthy set: the nodes that must make progress once the faults have ended.
    public internal(set) var healthyNodes: [Int] = []

    var time: Int64 = 0
    var queue = EventQueue<ScheduledEvent>()
    var network: Network
    var clients: [SimulatedClient] = []
    var observers: [any Observer]
    var violation: (Violation, step: UInt64, at: Instant)?
    var isOver = false
    private var stepNumber: UInt64 = 0

    // The events and effects of the current event loop iteration.
    var events: [NodeEvent] = []
    var effects: [NodeEffect] = []

    /// The revisions created by operations that the linearizability check does not record, such as lease
    /// expiry.
    var otherRevisions = ExternalRevisions()

    /// The machines that have tried to join, in order of arrival.
    var joiningNodes: [JoiningNode] = []
    /// The operator's latest membership change, and the version of the member list that it was based on.
    var lastMemberChange: (change: ChangeMembers, version: UInt64)?

    // The state of active faults.
    var activeFaults: [ActiveFault?]
    var loadSpikes: [LoadSpike] = []
    /// The highest format level that all members support.
    var commonLevel: FormatLevel = .newest

    // The state of the liveness phase.
    /// The nodes that were removed but are still running.
    var removedNodes: [Int] = []
    var progress = LivenessProgress()

    /// Builds the cluster.
    ///
    /// - Parameter observers: called after each step, in this order.
    public init(plan: Plan, observers: [any Observer] = []) {
        self.plan = plan
        self.observers = observers
        network = Network(count: plan.machineCount, plan: plan.network, seed: plan.seeds.network)
        activeFaults = [ActiveFault?](repeating: nil, count: plan.faults.count)
        var disks = SeededRandom(seed: plan.seeds.disks)
        var seeds = SeededRandom(seed: plan.seeds.nodes)
        let voters = (1...UInt64(plan.nodeCount)).map { NodeID($0) }
        for index in 0..<plan.machineCount {
            let disk = SimulatedDisk(seed: disks.next(), directories: ["/data"])
            disk.latency = DiskLatency(sync: plan.machines[index].sync)
            var options = plan.knobs.raft
            options.id = NodeID(UInt64(index) + 1)
            // A node that joins the running cluster starts without a configured member list; it reads the
            // list from its data directory.
            let joinsLater = index >= plan.nodeCount
            var settings = RestoreSettings(
                dataDirectory: "/data/n", nodeName: "n\(index + 1)", cluster: Self.cluster,
                voters: joinsLater ? [] : voters, options: options)
            settings.replicaLimits = plan.knobs.replica
            settings.replicaLimits.digestInterval = plan.digestInterval
            if plan.machines[index].checkpointsRarely {
                settings.replicaLimits.checkpointLogBytes = Replica.Limits().checkpointLogBytes
            }
            settings.logLimits = plan.knobs.log
            settings.storeLimits = plan.knobs.store
            nodes.append(
                SimulatedNode(
                    index: index, disk: disk, settings: settings, machine: plan.machines[index],
                    seed: seeds.next()))
        }
        for client in plan.clients {
            let seed = plan.seeds.clients ^ UInt64(client.number + 1) &* 0x9e37_79b9_7f4a_7c15
            clients.append(SimulatedClient(plan: client, coordination: plan.coordination, seed: seed))
        }
        healthyNodes = plan.healthyNodes
    }

    static let cluster = ClusterID(0x5157_0000_0000_0001)

    /// Runs the simulation to its end.
    public func run() -> RunOutcome {
        begin()
        while !isOver, violation == nil, let (at, due) = queue.popFirst() {
            time = at
            statistics.events += 1
            hash.add(at)
            handle(due)
        }
        if violation == nil { finish() }
        if violation == nil { checkHistory() }
        statistics.runs = 1
        statistics.virtualTime = time
        statistics.steps = stepNumber
        return RunOutcome(
            violation: violation?.0, step: violation?.step ?? stepNumber, at: violation?.at ?? now,
            hash: hash,
            statistics: statistics)
    }

    private func begin() {
        emit(.phase(.safety))
        for node in nodes where !node.joinsLater { start(node) }
        for index in plan.faults.indices {
            queue.add(.fault(Int32(index)), at: plan.faults[index].at.nanoseconds)
        }
        for index in clients.indices {
            let delay = clients[index].random.duration(.zero, clients[index].plan.thinkTime + .seconds(1))
            clients[index].nextRequestAt = delay.nanoseconds
            queue.add(.client(Int32(index)), at: delay.nanoseconds)
        }
        queue.add(.heal, at: plan.safety.nanoseconds)
        for change in plan.members.indices {
            queue.add(.membershipChange(Int32(change)), at: plan.members[change].at.nanoseconds)
        }
    }

    private func finish() {
        for observer in observers where violation == nil {
            do throws(Violation) {
                try observer.end(self)
            } catch {
                record(error)
            }
        }
    }

    /// Ends the run with a violation.
    func record(_ newViolation: Violation) {
        if violation == nil { violation = (newViolation, stepNumber, now) }
    }

    func fail(_ invariant: String, _ details: String) {
        record(Violation(invariant: invariant, details: details))
    }

    /// Passes a step to the observers.
    func emit(_ payload: consuming Step.Payload) {
        guard violation == nil else { return }
        stepNumber += 1
        guard !observers.isEmpty else { return }
        let step = Step(number: stepNumber, time: now, payload: payload)
        for observer in observers {
            do throws(Violation) {
                try observer.observe(step, in: self)
            } catch {
                return record(error)
            }
        }
    }

    /// Whether there are observers. Without observers, the simulation can skip emitting steps that only
    /// observers need.
    var isObserved: Bool { !observers.isEmpty }
}

/// The result of a run.
public struct RunOutcome: Sendable {
    /// The violation, or nil if the run passed.
    public let violation: Violation?
    /// The number of the last step.
    public let step: UInt64
    /// The time of the last step.
    public let at: Instant
    /// The checksum of the run.
    public let hash: TraceHash
    /// The statistics of the run.
    public let statistics: Statistics
}
