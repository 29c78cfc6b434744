import NodeCore
public import Primitives

/// The engine of the profiles `lifecycle`, `placement` and `planner`. It runs nodes in virtual time, and
/// unlike ``Simulation`` allows several Raft logs at once. A subclass decides which nodes run and where.
public class ProcessSimulation {
    /// The result of a run.
    public struct Result: Sendable {
        /// The first invariant that was violated.
        public let violation: Violation?
        /// When the run ended.
        public let at: Instant
        /// A checksum of the run. Two runs of the same seed have the same checksum.
        public let hash: TraceHash
        /// The run's statistics. `faults` holds the number of times that each situation occurred.
        public let statistics: Statistics

        package init(violation: Violation?, at: Instant, hash: TraceHash, statistics: Statistics) {
            self.violation = violation
            self.at = at
            self.hash = hash
            self.statistics = statistics
        }
    }

    /// Something that happens in a node, to which a profile may react.
    enum Event { case turn, applied, voteRegained, serviceChanged, restoreIdentified, fencingTokenIssued }

    var random: SeededRandom
    var now = Instant(nanoseconds: 1_000_000_000)
    var hash = TraceHash()
    var statistics = Statistics()
    var ledger = HistoryLedger()
    var network = MachineNetwork()
    var isOver = false
    /// Whether the operator has stopped causing faults.
    var isHealed = false
    /// The offset from true time that all machines' wall clocks share, in milliseconds.
    var clockError: Int64 = 0
    var lastToken: UInt64 = 0
    /// The log size in bytes that triggers a checkpoint. It is small in some runs, so that followers need
    /// snapshots.
    let checkpointLogBytes: Int

    private var queue = EventQueue<() -> Void>()
    private var violation: Violation?
    private let tracer: ((String) -> Void)?

    init(random: SeededRandom, trace: ((String) -> Void)?) {
        var random = random
        checkpointLogBytes = random.logUniform(1_024...65_536)
        network.lossPerMillion = random.coinFlip() ? 0 : random.logUniform(1_000...50_000)
        network.maxDelay = random.logUniform(.milliseconds(1), .milliseconds(60))
        self.random = random
        tracer = trace
    }

    // MARK: Overridden by profiles

    var processes: [NodeProcess] { [] }

    /// Schedules the first actions of the run.
    func begin() {}

    /// Returns the machine at which a node expects a peer.
    func address(of peer: NodeID, for process: NodeProcess) -> SimulatedMachine? { nil }

    func observe(_ event: Event, in process: NodeProcess) {}

    // MARK: Running

    /// Runs until the cluster has recovered or an invariant is violated.
    public func run() -> Result {
        begin()
        while !isOver, let (time, action) = queue.popFirst() {
            now = Instant(nanoseconds: time)
            statistics.events += 1
            action()
        }
        // Break the reference cycles: pending actions and requests refer to this object.
        queue = EventQueue()
        for process in processes { process.forgetRequests() }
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
    func wall(_ machine: SimulatedMachine) -> WallTime {
        WallTime(milliseconds: 1_796_083_200_000 + now.nanoseconds / 1_000_000 + clockError + machine.skew)
    }

    /// Polls `check` until it returns nil. Fails with its last violation after 20 s.
    func wait(
        until check: @escaping () -> Violation?, tries: Int = 80, then next: @escaping () -> Void
    ) {
        guard let violation = check() else { return next() }
        guard tries > 0 else { return fail(violation) }
        after(.milliseconds(250)) { self.wait(until: check, tries: tries - 1, then: next) }
    }

    /// Kills the process or cuts the power, and cancels a pending start. The default is a random choice.
    func stop(_ machine: SimulatedMachine, losesPower: Bool? = nil) {
        machine.generation += 1
        guard let process = machine.process else { return }
        trace("\(process.summary) stops")
        let losesPower = losesPower ?? random.coinFlip()
        (process.isAlive, machine.process) = (false, nil)
        process.directory.disk.crash(using: &random, power: losesPower)
        for (_, held) in process.pendingPeerRequests.sorted(by: { $0.key < $1.key }) {
            abort(held.call, reached: true)
        }
        for (_, completion) in process.writes.sorted(by: { $0.key < $1.key }) { completion(nil) }
        process.forgetRequests()
        guard !losesPower else { return }
        for peer in processes
        where peer.peerMachines[process.id] == machine.index && network.connects(machine, peer.machine) {
            after(.milliseconds(1), in: peer) { self.deliver(.peerDisconnected(process.id), to: peer) }
        }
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
