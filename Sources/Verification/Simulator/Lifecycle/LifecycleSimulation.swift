public import Primitives

/// One run of the `lifecycle` profile: five machines go through bootstraps, joins, replacements, lost disks
/// and restores. Each bootstrap or restore begins a separate log history, so several unrelated Raft logs can
/// exist at once under one cluster id.
///
/// ``Simulation`` can't do this, because its checkers assume a single log.
public final class LifecycleSimulation {
    /// The result of a run.
    public struct Result: Sendable {
        /// The first invariant that was violated.
        public let violation: Violation?
        /// When the run ended.
        public let at: Instant
        /// A checksum of the run. Two runs of the same seed have the same checksum.
        public let hash: TraceHash
        /// The run's statistics. In this profile, `faults` holds the number of times that each
        /// ``LifecycleSituation`` occurred.
        public let statistics: Statistics
    }

    var random: SeededRandom
    var now = Instant(nanoseconds: 1_000_000_000)
    var hash = TraceHash()
    var statistics = Statistics()
    var ledger = HistoryLedger()
    var network = LifecycleNetwork()
    var backups: [LifecycleBackup] = []
    /// If the restore in progress is to be interrupted by a crash, the index of its backup in `backups`.
    var interruptedRestore: Int?
    var isOver = false
    /// Whether the operator has stopped causing faults.
    var isHealed = false
    /// The offset from true time that all machines' wall clocks share, in milliseconds.
    var clockError: Int64 = 0
    var lastToken: UInt64 = 0

    let machines: [LifecycleMachine]
    /// The first one or three machines, whose start command bootstraps the cluster.
    let founders: [LifecycleMachine]
    /// The log size in bytes that triggers a checkpoint. It is small in some runs, so that followers need
    /// snapshots.
    let checkpointLogBytes: Int

    private var queue = EventQueue<() -> Void>()
    private var violation: Violation?
    private let tracer: ((String) -> Void)?

    /// Prepares the run of a seed. `trace` receives a line for each notable step.
    public init(seed: UInt64, trace: ((String) -> Void)? = nil) {
        var random = SeededRandom(seed: seed)
        machines = (0..<5).map { LifecycleMachine(index: $0, random: &random) }
        founders = Array(machines.prefix(random.coinFlip() ? 1 : 3))
        checkpointLogBytes = random.logUniform(1_024...65_536)
        network.lossPerMillion = random.coinFlip() ? 0 : random.logUniform(1_000...50_000)
        network.maxDelay = random.logUniform(.milliseconds(1), .milliseconds(60))
        self.random = random
        tracer = trace
    }

    /// Runs until the cluster has recovered or an invariant is violated.
    public func run() -> Result {
        record(founders.count == 1 ? .bootstrapOfOne : .bootstrapOfThree)
        for machine in founders { start(machine, after: random.duration(.zero, .milliseconds(300))) }
        if founders.count == 1 {
            for machine in machines[1...2] where random.happens(850_000) {
                start(machine, after: random.duration(.milliseconds(300), .seconds(1)))
            }
        }
        sendClientRequests()
        after(.seconds(2)) { self.operate(steps: self.random.number(in: 5...11)) }
        while !isOver, let (time, action) = queue.popFirst() {
            now = Instant(nanoseconds: time)
            statistics.events += 1
            action()
        }
        // Break the reference cycles: pending actions and requests refer to this object.
        queue = EventQueue()
        for machine in machines { machine.process?.forgetRequests() }
        (statistics.runs, statistics.virtualTime) = (1, now.nanoseconds)
        return Result(violation: violation, at: now, hash: hash, statistics: statistics)
    }

    func after(_ delay: Instant.TimeAmount, _ action: @escaping () -> Void) {
        queue.add(action, at: (now + delay).nanoseconds)
    }

    /// Runs an action later, unless the process has ended by then.
    func after(_ delay: Instant.TimeAmount, in process: NodeProcess, _ action: @escaping () -> Void) {
        after(delay) { if process.isAlive { action() } }
    }

    /// The machine's wall clock. Runs begin on 2026-12-01.
    func wall(_ machine: LifecycleMachine) -> WallTime {
        WallTime(milliseconds: 1_796_083_200_000 + now.nanoseconds / 1_000_000 + clockError + machine.skew)
    }

    var processes: [NodeProcess] { machines.compactMap(\.process) }

    func record(_ situation: LifecycleSituation, _ machine: LifecycleMachine? = nil) {
        statistics.count(situation.rawValue)
        trace("\(machine?.name ?? "--") \(situation)")
    }

    func trace(_ line: @autoclosure () -> String) {
        tracer?("\(now.nanoseconds / 1_000_000) ms  \(line())")
    }

    func fail(_ found: Violation?) {
        guard let found, violation == nil else { return }
        for process in processes { trace(process.summary) }
        (violation, isOver) = (found, true)
    }
}
