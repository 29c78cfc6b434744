import CSimulation
import Glibc
import Platform
import Primitives
import Simulator

/// The machines of a run, and the processes on them.
final class Cluster {
    static let memoryLimit: Int = 64 << 20
    static let backupDirectory: String = "backups"
    /// The URL prefixes of the namespaces that exist for the whole run.
    static let namespaces: [String] = ["", "/ns/orders", "/ns/carts"]
    static let portNamespace: String = "orders"
    /// How long a change of `default` may take to reach a connected node, including an election.
    static let propagationDelay: Instant.TimeAmount = .seconds(3)
    /// By how much a node's clock is ahead at most, unless a fault steps it.
    static let maxClockError: Instant.TimeAmount = .milliseconds(50)
    /// In milliseconds. A longer one gives each turn more input, and makes the run cheaper.
    private static let schedulingPeriods: [Int] = [0, 5, 10, 15, 20, 20, 25, 25]
    private static let threadCounts: [Int] = [1, 2, 4]
    private static let voterCount: Int = 3
    /// The wait status of a node that does not start on its data directory.
    private static let refusalStatus: Int32 = 1 << 8
    private static let workstationNumber: Int = 200
    static let recoveryTimeout: Instant.TimeAmount = .seconds(90)
    private static let commandRetryDelay: Instant.TimeAmount = .seconds(5)
    /// An interrupted node is killed after this time even if its disk is idle.
    private static let interruptTimeout: Instant.TimeAmount = .seconds(5)
    /// Kubernetes' default.
    private static let stopTimeout: Instant.TimeAmount = .seconds(30)

    let scheduler: Scheduler
    let network: Network
    /// Runs the clients and the operator's commands.
    let workstation: Machine
    let takesBackups: Bool
    /// The nodes that clients use.
    var members: [Machine] = []
    var name: String = "simulated"
    /// Whether ``portNamespace`` has etcd and Consul ports, which also affect its placement.
    var hasNamespacePorts: Bool = false
    /// Those of ``namespaces`` that the workloads use.
    var loadedNamespaces: [String] = Cluster.namespaces
    var adminToken: String?
    var appToken: String?
    /// When the last fault ended; never during one.
    var healedAt: Instant = .zero
    /// The same for the faults that can keep a running node from learning of a change.
    var reconnectedAt: Instant = .zero
    let programs: NodeSimulation.Programs
    private let hasZones: Bool
    private var isSpread: Bool = false
    private let snapshotLogSize: String
    private let schedulingPeriod: Instant.TimeAmount
    private var processes: [SimulatedProcess] = []

    init(scheduler: Scheduler, programs: NodeSimulation.Programs, directory: String, hasCPUQuota: Bool) throws
    {
        self.scheduler = scheduler
        self.programs = programs
        network = try Network(scheduler: scheduler, directory: directory)
        workstation = try Machine(number: Self.workstationNumber, in: directory)
        takesBackups = scheduler.random.coinFlip()
        snapshotLogSize = scheduler.pick(["1MiB", "64MiB"])
        schedulingPeriod = hasCPUQuota ? .milliseconds(scheduler.pick(Self.schedulingPeriods)) : .zero
        hasZones = scheduler.random.coinFlip()
        members = try (0..<Self.voterCount).map { _ in try addMachine() }
    }

    var voters: [Machine] { Array(network.machines.prefix(Self.voterCount)) }

    var wallTime: WallTime { wallTime(at: scheduler.now) }

    func wallTime(at time: Instant) -> WallTime {
        WallTime(milliseconds: (time - .zero + SimulatedProcess.epoch).milliseconds)
    }

    func addMachine() throws -> Machine {
        let machine: Machine = try Machine(
            number: network.machines.count + 1, in: network.directory, schedulingPeriod: schedulingPeriod)
        machine.clockError = scheduler.random.duration(.zero, Self.maxClockError)
        machine.zone = zone(of: machine)
        network.machines.append(machine)
        return machine
    }

    /// Returns by when something that began at `start` must have succeeded, unless more faults occur.
    func recoveryDeadline(since start: Instant) -> Instant {
        healedAt == .never ? .never : max(start, healedAt) + Self.recoveryTimeout
    }

    func spreadOverZones() {
        isSpread = true
        for machine in network.machines { machine.zone = zone(of: machine) }
    }

    func zone(of machine: Machine) -> String? {
        if isSpread { return "zone-\((machine.number - 1) % Self.voterCount + 1)" }
        // The hosts share the zone of the last voter, so even replica counts conflict with distinct zones.
        return hasZones ? "zone-\(min(machine.number, Self.voterCount))" : nil
    }

    /// Returns the names of a machine's replica directories.
    func replicas(on machine: Machine) -> Set<String> {
        Set((try? Files.list("\(network.directory)/\(machine.dataDirectory)/groups")) ?? [])
    }

    private func url(of machine: Machine) -> String { "http://\(machine.host):\(API.native.rawValue)" }

    /// The options that `serve` and `restore` share.
    func identity(of machine: Machine) -> [String] {
        let peers: [String] =
            machine.number <= Self.voterCount
            ? ["--cluster", voters.map { "\($0.name)=\(url(of: $0))" }.joined(separator: ",")]
            : ["--join", voters.map(url).joined(separator: ","), "--as", "host"]
        return peers + [
            "--name", machine.name, "--listen", "\(machine.host):\(API.native.rawValue)",
            "--data-dir", machine.dataDirectory, "--cluster-name", name,
        ]
    }

    func start(_ machine: Machine, mayRefuse: Bool = false) throws {
        var options: [String] = [
            "--listen-etcd", "\(machine.host):\(API.etcd.rawValue)",
            "--listen-consul", "\(machine.host):\(API.consul.rawValue)",
            "--memory-limit", "\(Self.memoryLimit)", "--snapshot-log-size", snapshotLogSize,
            "--max-connections", "500", "--check-networks", "127.77.0.0/24", "--audit-log",
            "audit-\(machine.name)", "--threads", "\(scheduler.pick(Self.threadCounts))",
        ]
        for api in hasNamespacePorts ? [API.etcd, .consul] : [] {
            options += ["--listen-\(api)", "\(Self.portNamespace)=\(machine.host):\(api.namespacePort)"]
        }
        if let zone = zone(of: machine) { options += ["--zone", zone] }
        if takesBackups { options += ["--backup-to", Self.backupDirectory, "--backup-every", "5m"] }
        let server: SimulatedProcess = try launch(["serve"] + identity(of: machine) + options, on: machine)
        machine.server = server
        server.onExit = { [scheduler] process in
            guard process.machine.server === process else { return }
            guard !mayRefuse || process.status != Self.refusalStatus else {
                return process.machine.server = nil
            }
            scheduler.fail(Invariant.noCrash.violation("\(process.machine.name) ended: \(process.lastLines)"))
        }
        if server.status != nil { server.onExit(server) }
    }

    func kill(_ machine: Machine) {
        scheduler.trace("operator: kill \(machine.name)")
        machine.server.take()?.signal(SIGKILL)
    }

    /// Kills a node in one of its next matching disk calls, and returns before any other process has run.
    func interrupt(
        _ machine: Machine, afterUpTo maxCalls: Int, matching isMatch: @escaping (simulation_request) -> Bool
    ) async throws {
        var remaining: Int = scheduler.plan.number(in: 1...maxCalls)
        guard let server = machine.server else { return }
        server.failsAtDiskCall = { request in
            if isMatch(request) { remaining -= 1 }
            // The exit is expected.
            if remaining == 0 { machine.server = nil }
            return remaining == 0
        }
        _ = try await server.waitForExit(within: Self.interruptTimeout)
        kill(machine)
    }

    func stop(_ machine: Machine) async throws { try await stop(together: [machine]) }

    func stop(together machines: [Machine]) async throws {
        let servers: [SimulatedProcess] = machines.compactMap(\.server)
        for server in servers {
            scheduler.trace("operator: stop \(server.machine.name)")
            server.onExit = { $0.machine.server = nil }
            server.signal(SIGTERM)
        }
        for server in servers {
            let status: Int32? = try await server.waitForExit(within: Self.stopTimeout)
            try Invariant.noCrash.require(
                status == 0, "\(server.machine.name) did not stop cleanly: \(server.lastLines)")
        }
    }

    /// Runs a command, and returns its last output if it fails.
    func run(
        _ arguments: [String], on machine: Machine? = nil,
        killedAfter limit: Instant.TimeAmount = recoveryTimeout
    )
        async throws -> String?
    {
        let process: SimulatedProcess = try launch(arguments, on: machine ?? workstation)
        let status: Int32? = try await process.waitForExit(within: limit)
        if status == nil { process.signal(SIGKILL) }
        return status == 0 ? nil : process.lastLines.joined(separator: " ")
    }

    /// Repeats a command until it succeeds, by default within the time that the cluster has after a fault.
    func runUntilSuccess(_ arguments: [String], until deadline: Instant? = nil) async throws {
        let start: Instant = scheduler.now
        while let failure = try await run(arguments) {
            try Invariant.recovery.require(
                scheduler.now < deadline ?? recoveryDeadline(since: start),
                "parley \(arguments.joined(separator: " ")) still fails: \(failure)")
            try await scheduler.sleep(upTo: Self.commandRetryDelay)
        }
    }

    private func launch(_ arguments: [String], on machine: Machine) throws -> SimulatedProcess {
        scheduler.trace("operator: parley " + arguments.joined(separator: " "))
        var environment: [String] =
            programs.environment + [
                "LD_PRELOAD=\(programs.library)", "SIMULATION_VOLUME=\(machine.dataDirectory)",
                "SWIFT_DETERMINISTIC_HASHING=1", "SWIFT_BACKTRACE=enable=no", "MALLOC_ARENA_MAX=1",
                // Cached chunks would count as used memory, and their number varies between runs.
                "GLIBC_TUNABLES=glibc.malloc.tcache_count=0",
                "PARLEY_ENDPOINTS=" + voters.map(url).joined(separator: ","),
            ]
        if let adminToken { environment.append("PARLEY_AUTH_TOKEN=\(adminToken)") }
        let process: SimulatedProcess = try SimulatedProcess(
            [programs.server] + arguments, environment: environment, on: machine, in: network)
        processes.append(process)
        return process
    }

    func shutDown() {
        for machine in network.machines { machine.server = nil }
        for process in processes { process.signal(SIGKILL) }
        network.sockets.closeAll()
        for machine in network.machines + [workstation] { machine.disk.unmount() }
    }
}
