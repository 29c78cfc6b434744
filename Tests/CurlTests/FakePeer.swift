// Two test servers: Parley's HTTP server on a thread, and one that sends exactly what the test scripts.

import Glibc
import HTTP
import Platform
import Primitives
import Synchronization
import Transport

/// Parley's HTTP server with a few fixed responses.
final class EchoServer: Sendable {
    let url: String
    let port: UInt16
    private let stopping: Mailbox<Bool>
    private let thread: Mutex<OwnedThread?>
    /// Without the connections that asked for a channel, which this server refuses.
    let accepted = Counter64()

    /// Serves until it is released. `/resource` returns `resource`, and supports ranges.
    init(port: UInt16 = 0, resource: [UInt8] = []) throws {
        let stopping = try Mailbox<Bool>(capacity: 1)
        let loop = try EchoLoop(port: port, resource: resource, stopping: stopping, accepted: accepted)
        self.port = loop.server.boundAddress.port
        url = "http://\(loop.server.boundAddress)"
        self.stopping = stopping
        thread = Mutex(try startThread(named: "echo", owning: loop) { $0.run() })
    }

    func stop() {
        _ = stopping.post(true)
        thread.withLock { $0.take() }?.join()
    }

    deinit { stop() }
}

final class Counter64: Sendable {
    let value = Atomic<UInt64>(0)
    var now: UInt64 { value.load(ordering: .relaxed) }
}

private struct EchoLoop: ~Copyable {
    var poller: Poller
    var server: HTTPServer
    let resource: [UInt8]
    let stopping: Mailbox<Bool>
    let accepted: Counter64
    var upgrades: UInt64 = 0

    init(port: UInt16, resource: [UInt8], stopping: Mailbox<Bool>, accepted: Counter64) throws {
        let poller = try Poller()
        var server = try HTTPServer(listeningOn: "127.0.0.1:\(port)")
        try server.register(with: poller)
        try poller.add(stopping.wakeup.descriptor, token: 0, for: .read)
        self.poller = poller
        self.server = server
        self.resource = resource
        self.stopping = stopping
        self.accepted = accepted
    }

    consuming func run() {
        var ready: [Poller.Ready] = []
        var inbox: [Inbound] = []
        while true {
            poller.wait(until: inbox.isEmpty ? server.deadline : .zero, into: &ready)
            let now = Clock.now()
            for event in ready {
                guard server.owns(event.token) else { return }
                server.handle(event, at: now, on: poller, into: &inbox)
            }
            server.expire(at: now, on: poller, into: &inbox)
            var next = 0
            while next < inbox.count {
                if case .request(let id, let request) = inbox[next] { response(id, request, now, &inbox) }
                next += 1
            }
            inbox.removeAll(keepingCapacity: true)
            server.flush(at: now, on: poller, into: &inbox)
            accepted.value.store(server.counters.accepted - upgrades, ordering: .relaxed)
        }
    }

    private mutating func response(
        _ id: ConnectionID, _ request: Request, _ now: Instant, _ inbox: inout [Inbound]
    ) {
        var response = Response(status: 200, body: request.body)
        switch String(decoding: request.path, as: UTF8.self) {
        case "/describe":
            let fields = ["expect", "content-type", "x-test", "x-empty"].map { "\($0)" }
            var text =
                "\(request.method.name) \(String(decoding: request.query, as: UTF8.self)) 1.\(request.minorVersion)"
            let found = [
                request.fieldText("expect"), request.fieldText("content-type"), request.fieldText("x-test"),
                request.fieldText("x-empty"),
            ]
            for (name, value) in zip(fields, found) { text += " \(name)=\(value ?? "-")" }
            response.body = Array(text.utf8)
            response.setField("X-One", "first")
            response.addField("X-One", "second")
        case "/big": response.body = [UInt8](repeating: 7, count: 1_000_000)
        case "/moved":
            response = Response(status: 307)
            response.setField("Location", "/describe")
        case "/never": return
        case "/peer/channel":
            upgrades += 1
            response = Response(status: 404)
        case "/stream":
            _ = server.beginStream(id, Response(status: 200), at: now)
            for piece in 0..<5 { _ = server.write(id, Array("piece \(piece)\n".utf8), at: now) }
            return server.endStream(id, at: now, into: &inbox)
        case "/resource": response = ranged(request)
        case "/liar":
            response = Response(status: 206, body: Array("0123456789".utf8))
            response.setField("Content-Range", "bytes 5-14/100")
        case "/missing": response = Response(status: 404)
        case "/mistaken": response = Response(status: 421)
        default: break
        }
        server.respond(to: id, response, at: now, into: &inbox)
    }

    private func ranged(_ request: Request) -> Response {
        let numbers = (request.fieldText("range") ?? "").dropFirst(6).split(separator: "-").compactMap {
            Int($0)
        }
        guard numbers.count == 2 else { return Response(status: 200, body: resource) }
        guard numbers[0] < resource.count else { return Response(status: 416) }
        let last = min(numbers[1], resource.count - 1)
        var response = Response(status: 206, body: Array(resource[numbers[0]...last]))
        response.setField("Content-Range", "bytes \(numbers[0])-\(last)/\(resource.count)")
        return response
    }
}

/// Runs a script on a thread to serve a listener's connections.
final class ScriptedPeer: Sendable {
    let url: String
    private let thread: Mutex<OwnedThread?>

    /// The script has full control of the listener.
    init(_ script: @escaping @Sendable (borrowing TCPListener) -> Void) throws {
        let listener = try TCPListener(on: "127.0.0.1:0")
        url = "http://\(listener.address)"
        thread = Mutex(try startThread(named: "script", owning: listener) { script($0) })
    }

    func join() { thread.withLock { $0.take() }?.join() }
}

/// Waits up to ten seconds for the next connection.
func nextConnection(_ listener: borrowing TCPListener) -> Descriptor? {
    for _ in 0..<10_000 {
        if case .connection(let socket) = listener.accept() { return socket }
        usleep(1000)
    }
    return nil
}

/// Responds to the request for a channel as an earlier release does.
func refuseChannel(_ listener: borrowing TCPListener) {
    guard let socket = nextConnection(listener) else { return }
    _ = readUntil("\r\n\r\n", socket)
    sendText("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", socket)
}

/// Reads until the text contains `wanted`, the connection closes, or ten seconds have passed.
func readUntil(_ wanted: String, _ socket: borrowing Descriptor) -> String {
    var text = ""
    var buffer = [UInt8](repeating: 0, count: 65_536)
    for _ in 0..<10_000 {
        switch buffer.withUnsafeMutableBytes({ socket.receive(into: $0) }) {
        case .transferred(let count): text += String(decoding: buffer[..<count], as: UTF8.self)
        case .blocked: usleep(1000)
        case .endOfStream, .broken: return text + "|end"
        }
        if text.contains(wanted) { break }
    }
    return text
}

/// Sends a short text.
func sendText(_ text: String, _ socket: borrowing Descriptor) {
    var text = text
    _ = text.withUTF8 { socket.send(UnsafeRawBufferPointer($0)) }
}
