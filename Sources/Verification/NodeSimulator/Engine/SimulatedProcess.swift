import CSimulation
import Glibc
import Platform
import Primitives
import Simulator

/// A real `parley` process that runs only when the simulator gives it a turn.
final class SimulatedProcess {
    /// The wall-clock time at which each run begins: 2027-01-01.
    static let epoch: Instant.TimeAmount = .seconds(1_798_761_600)
    /// The machines have been up for this long by then.
    private static let uptime: Instant.TimeAmount = .seconds(3_600)
    /// Real time.
    private static let turnTimeoutSeconds: Int = 120
    /// No real work takes this many time slices in a row.
    private static let maxPreemptions: Int = 20

    let machine: Machine
    /// The status of `waitpid`; nil while the process runs.
    private(set) var status: Int32?
    private(set) var memoryBytes: Int = 0
    private(set) var diskBytes: Int = 0
    private(set) var lastLines: [String] = []
    var onExit: (SimulatedProcess) -> Void = { _ in }
    /// Returns whether to kill the process in the middle of this call.
    var failsAtDiskCall: (simulation_request) -> Bool = { _ in false }

    private unowned let network: Network
    private let pid: pid_t
    private let control: Int32
    private let output: Int32
    private let exited: Scheduler.Signal = Scheduler.Signal()
    private var outputOffset: Int = 0
    private var preemptions: Int = 0
    private var nextTurn: Instant = .never
    private var buffer: [UInt8] = [UInt8](repeating: 0, count: 2 * Int(SIMULATION_MAX_DATAGRAM))

    init(_ arguments: [String], environment: [String], on machine: Machine, in network: Network) throws {
        self.machine = machine
        self.network = network
        var pair: [Int32] = [0, 0]
        try systemCall("socketpair") { socketpair(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue), 0, &pair) }
        control = pair[0]
        var timeout: timeval = timeval(tv_sec: Self.turnTimeoutSeconds, tv_usec: 0)
        setsockopt(control, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        // A file, because a process that blocks on a full pipe would never end its turn.
        let file: Int32 = try Files.open(network.directory + "/output", .create).release()
        try Files.remove(network.directory + "/output")
        output = file
        let lists: [[UnsafeMutablePointer<CChar>?]] = [arguments, environment].map {
            $0.map { strdup($0) } + [nil]
        }
        defer { for text in lists.joined() { free(text) } }
        pid = try systemCall("fork") {
            simulation_spawn(network.directory, lists[0], lists[1], pair[1], file)
        }
        close(pair[1])
        // Until its first turn has ended, the process would receive a signal at an arbitrary point.
        takeTurn()
    }

    private var scheduler: Scheduler { network.scheduler }

    func wake(at time: Instant = .zero) {
        guard status == nil else { return }
        let time: Instant = machine.nextTurn(at: max(time, scheduler.now))
        guard time < nextTurn else { return }
        nextTurn = time
        scheduler.schedule(at: time) { [self] in
            guard nextTurn == time, status == nil else { return }
            nextTurn = .never
            if time < machine.pausedUntil { wake() } else { takeTurn() }
        }
    }

    func signal(_ number: Int32) {
        guard status == nil else { return }
        kill(pid, number)
        takeTurn()
    }

    /// Returns the status; nil after the timeout.
    func waitForExit(within timeout: Instant.TimeAmount) async throws -> Int32? {
        _ = try await scheduler.wait(on: exited, until: scheduler.now + timeout) { status != nil }
        return status
    }

    private func takeTurn() {
        scheduler.statistics.turns += 1
        reply(error: 0)
        let deadline: Instant? = serveRequests()
        readOutput()
        if deadline == nil { reap() }
        network.sockets.transmit(on: network)
        if let deadline { wake(at: deadline) }
    }

    private func reply(error: Int32, inode: UInt64? = nil) {
        let reply: simulation_reply = simulation_reply(
            now: (scheduler.now + Self.uptime).nanoseconds,
            wall_offset: (Self.epoch - Self.uptime + machine.clockError).nanoseconds,
            sync_latency: machine.syncLatency(of: inode).nanoseconds,
            disk_capacity: Int64(machine.diskCapacity),
            disk_version: machine.disk.version, seed: scheduler.random.next(), address: machine.address,
            error: error)
        withUnsafeBytes(of: reply) { _ = Descriptor.send($0, to: control) }
    }

    /// Returns when the process wants its next turn; nil if it has ended.
    private func serveRequests() -> Instant? {
        let size: Int = MemoryLayout<simulation_request>.size
        while true {
            let count: Int = read(control, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN {
                scheduler.fail(
                    Invariant.noCrash.violation("a process on \(machine.name) does not end its turn"))
                kill(pid, SIGKILL)
            }
            guard count >= size else { return nil }
            let request: simulation_request = buffer.withUnsafeBytes {
                $0.loadUnaligned(as: simulation_request.self)
            }
            memoryBytes = Int(request.memory_bytes)
            diskBytes = Int(request.disk_bytes)
            switch request.call {
            case simulation_connect:
                reply(error: network.connect(self, to: request.address, port: Int(request.port)))
            case simulation_datagram:
                network.send(
                    datagram: Array(buffer[size..<count]), from: machine, to: request.address,
                    port: Int(request.port))
            case simulation_wait, simulation_preempted:
                preemptions = request.call == simulation_preempted ? preemptions + 1 : 0
                if preemptions > Self.maxPreemptions {
                    scheduler.fail(Invariant.busyLoop.violation("a process on \(machine.name) never blocks"))
                }
                return request.deadline == .max
                    ? .never : Instant(nanoseconds: request.deadline - Self.uptime.nanoseconds)
            case simulation_blocked_loop:
                scheduler.fail(
                    Invariant.blockedLoop.violation(
                        "an event loop on \(machine.name) waited in \(text(buffer[size..<count]))"))
                reply(error: 0)
            default: serveDisk(request, payload: buffer[size..<count])
            }
        }
    }

    private func serveDisk(_ request: simulation_request, payload: ArraySlice<UInt8>) {
        let fails: Bool = failsAtDiskCall(request)
        // An interrupted sync has no effect, but a directory operation has already taken place.
        if !fails || request.call != simulation_end_sync {
            do {
                try machine.disk.record(request, paths: payload.split(separator: 0).map(text))
            } catch { scheduler.fail(error) }
        }
        if fails { kill(pid, SIGKILL) } else { reply(error: 0, inode: request.inode) }
    }

    private func readOutput() {
        let keptLines: Int = 3
        let count: Int = pread(output, &buffer, buffer.count, outputOffset)
        guard count > 0 else { return }
        outputOffset += count
        let lines: [String] = buffer[..<count].split(separator: UInt8(ascii: "\n")).map(text)
        for line in lines { scheduler.trace("\(machine.name) | \(line)") }
        lastLines = (lastLines + lines).suffix(keptLines)
    }

    private func reap() {
        var result: Int32 = 0
        while waitpid(pid, &result, 0) < 0, errno == EINTR {}
        status = result
        close(control)
        close(output)
        buffer = []
        exited.notify()
        onExit(self)
    }
}

func text(_ bytes: some Collection<UInt8>) -> String { String(decoding: bytes, as: UTF8.self) }
