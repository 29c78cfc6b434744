// A server on its own thread that responds according to the path, and a raw socket client.

import Glibc
import HTTP
import Platform
import Primitives
import Reservations
import Security
import Synchronization
import Transport

/// The numbers of I/O threads with which a behaviour must be the same.
let ioThreadCounts = [0, 2]

/// The server state that tests can observe.
struct Status: Sendable {
    var counters = HTTPServer.Counters()
    var openConnections = 0
    var closed = 0
    var turns = 0
    var waiting = 0
}

/// Starts the server and stops it when the test is done.
final class TestServer: Sendable {
    enum Command: Sendable { case release, closeWaiting, dropNewConnections, finish, stop }

    let address: String
    let port: UInt16
    let buffers: BufferBudget
    private let orders: Mailbox<Command>
    private let status: Shared
    let pool: IOThreadPool
    private let thread: Mutex<OwnedThread?>

    init(
        limits: Limits = Limits(), maxConnections: Int = 10_000, reserve: HTTPServer.Reserve = .init(),
        secrets: TLSCredentials? = nil, ioThreads: Int = 0
    ) throws {
        pool = try IOThreadPool(count: ioThreads)
        let orders = try Mailbox<Command>(capacity: 100)
        let status = Shared()
        let loop = try TestLoop(
            limits: limits, maxConnections: maxConnections, reserve: reserve,
            handshakes: try secrets.map { try HandshakeWorker($0) }, pool: pool, orders: orders,
            shared: status)
        address = loop.server.boundAddress.description
        port = loop.server.boundAddress.port
        buffers = loop.server.buffers
        self.orders = orders
        self.status = status
        thread = Mutex(try startThread(named: "server", owning: loop) { $0.run() })
    }

    deinit { stop() }

    func stop() {
        _ = orders.post(.stop)
        thread.withLock { $0.take() }?.join()
        pool.stop()
    }

    func order(_ order: Command) { _ = orders.post(order) }

    var now: Status { status.value.withLock { $0 } }

    /// Waits up to ten seconds for the server's status to satisfy the condition.
    func reaches(_ condition: (Status) -> Bool) -> Bool {
        for _ in 0..<10_000 {
            if condition(now) { return true }
            usleep(1000)
        }
        return false
    }
}

final class Shared: Sendable {
    let value = Mutex(Status())
}

private final class Parsed: ParsedRequest {}

private struct TestLoop: ~Copyable {
    var poller: Poller
    var server: HTTPServer
    let orders: Mailbox<TestServer.Command>
    let shared: Shared
    var status = Status()
    var waiting: [ConnectionID] = []
    /// The number of bytes still to be written to each bulk stream.
    var remainingStreamBytes: [ConnectionID: Int] = [:]

    init(
        limits: Limits, maxConnections: Int, reserve: HTTPServer.Reserve,
        handshakes: HandshakeWorker?, pool: IOThreadPool, orders: Mailbox<TestServer.Command>, shared: Shared
    ) throws {
        let poller = try Poller()
        var server = try HTTPServer(
            listeningOn: "127.0.0.1:0", limits: limits, maxConnections: maxConnections, reserve: reserve,
            name: "test", handshakes: handshakes)
        try server.register(with: poller)
        try server.distributeConnections(over: pool, on: poller, parse: { _ in Parsed() })
        try poller.add(orders.wakeup.descriptor, token: 0, for: .read)
        self.poller = poller
        self.server = server
        self.orders = orders
        self.shared = shared
    }

    consuming func run() {
        var ready: [Poller.Ready] = []
        var inbox: [Inbound] = []
        var given: [TestServer.Command] = []
        while true {
            poller.wait(until: inbox.isEmpty ? server.deadline : .zero, into: &ready)
            let now = Clock.now()
            for event in ready {
                if server.owns(event.token) {
                    server.handle(event, at: now, on: poller, into: &inbox)
                } else {
                    orders.drain(into: &given)
                }
            }
            server.expire(at: now, on: poller, into: &inbox)
            for order in given where !obey(order, now, &inbox) { return }
            given.removeAll()
            var next = 0
            while next < inbox.count {
                take(inbox[next], now, &inbox)
                next += 1
            }
            inbox.removeAll(keepingCapacity: true)
            server.flush(at: now, on: poller, into: &inbox)
            status.turns += 1
            status.counters = server.counters
            status.openConnections = server.openConnections
            status.waiting = waiting.count
            let status = status
            shared.value.withLock { $0 = status }
        }
    }

    private mutating func obey(_ order: TestServer.Command, _ now: Instant, _ inbox: inout [Inbound]) -> Bool
    {
        switch order {
        case .release:
            for id in waiting {
                server.respond(
                    to: id, Response(status: 200, body: Array("released".utf8)), at: now, into: &inbox)
            }
            waiting = []
        case .closeWaiting:
            for id in waiting { server.close(id) }
            waiting = []
        case .dropNewConnections: server.dropNewConnections()
        case .finish: server.finishConnections(at: now)
        case .stop: return false
        }
        return true
    }

    private mutating func take(_ inbound: Inbound, _ now: Instant, _ inbox: inout [Inbound]) {
        switch inbound {
        case .closed(let id):
            status.closed += 1
            waiting.removeAll { $0 == id }
            remainingStreamBytes[id] = nil
        case .drained(let id): writeNextChunk(id, now, &inbox)
        case .request(let id, let request):
            response(id, request, now, &inbox)
        }
    }

    private mutating func response(
        _ id: ConnectionID, _ request: Request, _ now: Instant, _ inbox: inout [Inbound]
    ) {
        let path = String(decoding: request.path, as: UTF8.self)
        let query = String(decoding: request.query, as: UTF8.self)
        switch path {
        case "/big":
            server.respond(
                to: id, Response(status: 200, body: [UInt8](repeating: 120, count: Int(query) ?? 0)), at: now,
                into: &inbox)
        case "/pending":
            let response = PendingResponse(bodyBytes: 1) {
                Response(status: 200, body: [UInt8](repeating: 120, count: Int(query) ?? 0))
            }
            server.respond(to: id, response, at: now, into: &inbox)
        case "/parsed":
            let body = Array("\(server.takeParsedRequest(on: id) != nil)".utf8)
            server.respond(to: id, Response(status: Int(query) ?? 200, body: body), at: now, into: &inbox)
        case "/who":
            let connectionInfo = server.connectionInfo(of: id)
            let name =
                connectionInfo.certificate.map { "\($0.name)\($0.isNode ? ", a node" : "")" } ?? "nobody"
            server.respond(
                to: id, Response(status: 200, body: Array("\(name) \(connectionInfo.isEncrypted)".utf8)),
                at: now,
                into: &inbox)
        case "/scarce":
            let body = Array("\(server.connectionInfo(of: id).isScarce)".utf8)
            server.respond(to: id, Response(status: 200, body: body), at: now, into: &inbox)
        case "/stall":
            server.respond(to: id, Response(status: 200, body: Array("stalling".utf8)), at: now, into: &inbox)
            server.flush(at: now, on: poller, into: &inbox)
            orders.wakeup.wait(until: now + .seconds(30))
        case "/wait": waiting.append(id)
        case "/watch":
            server.watch(id)
            server.respond(to: id, Response(status: 200), at: now, into: &inbox)
        case "/watch-wait":
            server.watch(id)
            waiting.append(id)
        case "/stream":
            _ = server.beginStream(id, Response(status: 200), at: now)
            for piece in ["one", "two", "three"] { _ = server.write(id, Array(piece.utf8), at: now) }
            server.endStream(id, at: now, into: &inbox)
        case "/pour":
            _ = server.beginStream(id, Response(status: 200), at: now)
            server.limitUnsent(id, to: 16 << 10)
            remainingStreamBytes[id] = Int(query) ?? 0
            writeNextChunk(id, now, &inbox)
        case "/listen":
            _ = server.beginStream(id, Response(status: 200), at: now)
            if let timeout = Int(query) { server.enableKeepalive(on: id, timeout: .milliseconds(timeout)) }
            waiting.append(id)
        case "/tell":
            for listener in waiting { _ = server.write(listener, request.query, mayBatch: true, at: now) }
            server.respond(to: id, Response(status: 200), at: now, into: &inbox)
        case "/flood":
            _ = server.beginStream(id, Response(status: 200), at: now)
            let piece = [UInt8](repeating: 121, count: Int(query) ?? 1)
            var pieces = 0
            while server.write(id, piece, at: now) { pieces += 1 }
            waiting.append(id)
            precondition(pieces < 50, "a stream must refuse")
        default:
            var response = Response(
                status: 200, body: request.body.isEmpty ? Array("\(path)?\(query)".utf8) : request.body)
            if query == "close" { response.closes = true }
            server.respond(to: id, response, at: now, into: &inbox)
        }
    }
}

extension TestLoop {
    /// Writes the next chunk of a stream, and waits for it to drain.
    private mutating func writeNextChunk(_ id: ConnectionID, _ now: Instant, _ inbox: inout [Inbound]) {
        guard let rest = remainingStreamBytes[id] else { return }
        remainingStreamBytes[id] = max(0, rest - 8192)
        let piece = [UInt8](repeating: 122, count: min(rest, 8192))
        if piece.isEmpty {
            remainingStreamBytes[id] = nil
            return server.endStream(id, at: now, into: &inbox)
        }
        precondition(server.outputCount(of: id) < 1000 && server.write(id, piece, at: now))
        server.reportDrain(of: id)
    }
}

/// A client that sends exactly the bytes that the test specifies.
final class Client {
    private var socket: Descriptor?
    let number: Int32
    private var received: [UInt8] = []

    init(_ server: TestServer) throws {
        let connected = try Descriptor.connected(to: server.address)
        number = connected.number
        socket = consume connected
    }

    func close() { socket = nil }

    func reset() {
        var linger = linger(l_onoff: 1, l_linger: 0)
        setsockopt(number, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout<Glibc.linger>.size))
        close()
    }

    /// Drops all of the client's packets from now on, as if its machine had lost power.
    func vanish() {
        // Classic BPF: the one instruction `ret 0` drops every segment.
        var filter: UInt64 = 6
        withUnsafeMutablePointer(to: &filter) { filter in
            var program = (count: UInt16(1), filter: UnsafeMutableRawPointer(filter))
            let size = socklen_t(MemoryLayout.size(ofValue: program))
            precondition(setsockopt(number, SOL_SOCKET, SO_ATTACH_FILTER, &program, size) == 0)
        }
    }

    func finishSending() { shutdown(number, Int32(SHUT_WR)) }

    /// Sends all bytes, waiting for buffer space. Returns false if the connection broke.
    @discardableResult
    func send(_ text: String) -> Bool { send(Array(text.utf8)) }

    func send(_ bytes: [UInt8]) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            switch rest.withUnsafeBytes({ sendOnce($0) }) {
            case .transferred(let count): rest = rest.dropFirst(count)
            case .blocked: wait(Int16(POLLOUT))
            case .endOfStream, .broken: return false
            }
        }
        return true
    }

    private func sendOnce(_ bytes: UnsafeRawBufferPointer) -> IOResult { socket?.send(bytes) ?? .endOfStream }

    private func receiveOnce(_ bytes: UnsafeMutableRawBufferPointer) -> IOResult {
        socket?.receive(into: bytes) ?? .endOfStream
    }

    private func wait(_ events: Int16, milliseconds: Int32 = 10_000) {
        var wanted = pollfd(fd: number, events: events, revents: 0)
        poll(&wanted, 1, milliseconds)
    }

    /// Reads until the condition holds, the server ends the connection, or ten seconds have passed without a
    /// byte.
    func read(until condition: (String) -> Bool) -> String {
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while !condition(String(decoding: received, as: UTF8.self)) {
            wait(Int16(POLLIN))
            switch buffer.withUnsafeMutableBytes({ receiveOnce($0) }) {
            case .transferred(let count): received += buffer[..<count]
            case .blocked: return "silence after: \(String(decoding: received, as: UTF8.self))"
            case .endOfStream: return take() + "|end"
            case .broken: return take() + "|reset"
            }
        }
        return take()
    }

    private func take() -> String {
        defer { received = [] }
        return String(decoding: received, as: UTF8.self)
    }

    /// Reads one response with a `Content-Length`, and returns whether its body is `body`.
    func expects(_ body: String) -> Bool { read { $0.hasSuffix("\r\n\r\n\(body)") }.hasSuffix(body) }

    /// Returns the number of bytes received until the server closes the connection.
    func countToEnd() -> Int {
        var buffer = [UInt8](repeating: 0, count: 65_536)
        var sum = 0
        while true {
            wait(Int16(POLLIN))
            guard case .transferred(let count) = buffer.withUnsafeMutableBytes({ receiveOnce($0) }) else {
                return sum
            }
            sum += count
        }
    }
}
