import CSimulation
import Glibc
import Platform
import Primitives
import Simulator

/// One end of a TCP connection.
class StreamEnd {
    let machine: Machine
    fileprivate var peer: StreamEnd?
    /// The sent segments that have not arrived. An empty one ends the stream.
    fileprivate var inFlight: [[UInt8]] = []
    private(set) var isClosed: Bool = false

    init(on machine: Machine) { self.machine = machine }

    func receive(_ segment: [UInt8]) {}

    /// Data that arrives after this resets the connection.
    func close() { isClosed = true }
}

/// Carries streams and datagrams between machines, with latency and partitions.
final class Network {
    private static let retransmissionTimeout: Instant.TimeAmount = .milliseconds(200)
    private static let minLatency: Instant.TimeAmount = .microseconds(50)
    private static let datagramLossPerMillion: Int = 10_000

    let scheduler: Scheduler
    /// The working directory of all processes, which has their listening sockets.
    let directory: String
    let sockets: ProcessSockets
    var machines: [Machine] = []
    /// The one-way delay between two zones.
    var zoneDistance: Instant.TimeAmount = .zero
    /// Carries the connections between nodes, if it is set.
    var proxy: Proxy?
    private let listener: Descriptor
    var maxLatency: Instant.TimeAmount

    init(scheduler: Scheduler, directory: String) throws {
        self.scheduler = scheduler
        self.directory = directory
        sockets = try ProcessSockets()
        let number: Int32 = try systemCall("listen") {
            simulation_listen("\(directory)/\(SIMULATION_NETWORK)")
        }
        listener = Descriptor(owning: number)
        maxLatency = scheduler.random.logUniform(.microseconds(200), .milliseconds(10))
    }

    private func arrival(from sender: Machine, at receiver: Machine?) -> Instant {
        let isNear: Bool = sender.zone == nil || receiver?.zone == nil || sender.zone == receiver?.zone
        return scheduler.now + (isNear ? .zero : zoneDistance)
            + scheduler.random.duration(Self.minLatency, maxLatency)
    }

    private func dial(_ machine: Machine, port: Int, _ type: __socket_type) -> Descriptor? {
        let path: String = "\(directory)/\(type.rawValue)-\(machine.address)-\(port)"
        let number: Int32 = simulation_dial(path, Int32(type.rawValue))
        return number < 0 ? nil : Descriptor(owning: number)
    }

    /// Returns false if the connection is refused.
    func connect(_ client: StreamEnd, to machine: Machine, port: Int) -> Bool {
        guard let server = machine.server, let socket = dial(machine, port: port, SOCK_STREAM) else {
            return false
        }
        withUnsafeBytes(of: client.machine.address) { _ = socket.send($0) }
        join(client, sockets.add(socket, of: server))
        return true
    }

    func join(_ client: StreamEnd, _ server: StreamEnd) { (client.peer, server.peer) = (server, client) }

    /// Completes a process's call of `connect`, and returns its errno.
    func connect(_ process: SimulatedProcess, to address: UInt32, port: Int) -> Int32 {
        let client: StreamEnd = sockets.add(
            Descriptor(owning: simulation_accept(listener.number)), of: process)
        guard let machine = machines.last(where: { $0.address == address }) else { return EHOSTUNREACH }
        // Otherwise the partition looks as if it had begun just after the handshake.
        if !machine.reaches(process.machine), scheduler.random.coinFlip() { return EHOSTUNREACH }
        if let proxy, process.machine.server === process, port == API.native.rawValue {
            proxy.accept(client, for: machine)
            return 0
        }
        return connect(client, to: machine, port: port) ? 0 : ECONNREFUSED
    }

    func send(_ segment: [UInt8], from end: StreamEnd) {
        scheduler.hash.add(scheduler.now.nanoseconds)
        scheduler.hash.add(segment)
        scheduler.statistics.bytes += segment.count
        end.inFlight.append(segment)
        scheduler.schedule(at: arrival(from: end.machine, at: end.peer?.machine)) { self.deliver(from: end) }
    }

    private func deliver(from end: StreamEnd) {
        guard let peer = end.peer else { return }
        guard end.machine.reaches(peer.machine) else {
            return scheduler.schedule(at: scheduler.now + Self.retransmissionTimeout) {
                self.deliver(from: end)
            }
        }
        let segment: [UInt8] = end.inFlight.removeFirst()
        if !peer.isClosed {
            peer.receive(segment)
        } else if peer.inFlight.isEmpty {
            end.close()
        }
        if segment.isEmpty { end.peer = nil }
    }

    func send(datagram: [UInt8], from sender: Machine, to address: UInt32, port: Int) {
        scheduler.hash.add(datagram)
        guard let machine = machines.last(where: { $0.address == address }), machine.hears(sender),
            !scheduler.random.happens(Self.datagramLossPerMillion)
        else { return }
        scheduler.schedule(at: arrival(from: sender, at: machine)) { [self] in
            guard let socket = dial(machine, port: port, SOCK_DGRAM) else { return }
            datagram.withUnsafeBytes { _ = socket.send($0) }
            machine.server?.wake()
        }
    }
}
