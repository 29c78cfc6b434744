import API
import Admission
import Glibc
import HTTP
import Platform
import Primitives
import ReplicaRuntime
import Reservations
import Testing
import Transport

@testable import NodeServices

/// Plays the main event loop and another one, for one request on a real connection.
private final class TwoLoops {
    let http: HTTPTransport
    let other: LoopTransport
    let wakeup: Wakeup
    let client: Descriptor
    private(set) var handle = RequestHandle(slot: 0, generation: 0)
    private let harness: ComponentHarness
    private let pool: IOThreadPool
    private var poller: Poller

    init(ioThreads: Int) throws {
        harness = try ComponentHarness()
        pool = try IOThreadPool(count: ioThreads)
        wakeup = try Wakeup()
        var server = try HTTPServer(listeningOn: "127.0.0.1:0")
        let poller = try Poller()
        try server.register(with: poller)
        try server.distributeConnections(over: pool, on: poller)
        client = try Descriptor.connected(to: "\(server.boundAddress)")
        self.poller = poller
        http = HTTPTransport(clock: LoopClock(), server: server, inbound: [])
        other = LoopTransport(
            for: http, node: PublishedProcessView(of: harness.base.shared), wakeup: wakeup)
        try request()
    }

    deinit { pool.stop() }

    /// Sends a request, and passes it to the other loop without ending the main loop's turn.
    func request() throws {
        let previous = handle
        _ = Array("GET / HTTP/1.1\r\nHost: x\r\n\r\n".utf8).withUnsafeBytes { client.send($0) }
        for _ in 0..<100 where handle == previous {
            var ready: [Poller.Ready] = []
            poller.wait(until: Clock.now() + .milliseconds(100), into: &ready)
            for event in ready { _ = http.handle(event, on: poller) }
            http.forEachEvent { if case .request(let new, _) = $0 { handle = new } }
        }
        other.begin(try #require(http.share(handle)))
    }

    func endTurns() {
        other.flush()
        for case .command(let connection, let command) in other.mainLoopCalls.takeBatch() {
            http.perform(command, on: connection)
        }
        endMainTurn()
    }

    func endMainTurn() { http.flush(on: poller) }

    /// Returns what the client can read within a tenth of a second.
    func read() -> String {
        var input = pollfd(fd: client.number, events: Int16(POLLIN), revents: 0)
        poll(&input, 1, 100)
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        guard case .transferred(let count) = buffer.withUnsafeMutableBytes({ client.receive(into: $0) })
        else { return "" }
        return String(decoding: buffer[..<count], as: UTF8.self)
    }

    func reaches(_ condition: () -> Bool) -> Bool { (0..<300).contains { _ in condition() } }
}

@Suite struct LoopTransportTests {
    @Test func `responses reach the client while the main loop is stalled, also the first`() throws {
        let loops = try TwoLoops(ioThreads: 1)
        for text in ["first", "second"] {
            loops.other.respond(to: loops.handle, Response(status: 200, body: Array(text.utf8)))
            loops.other.flush()
            #expect(loops.other.mainLoopCalls.isEmpty && !loops.http.isWaiting(loops.handle))
            #expect(loops.reaches { loops.read().hasSuffix(text) })
            try loops.request()
        }
    }

    @Test func `the main loop's close does not overtake the output of another`() throws {
        let loops = try TwoLoops(ioThreads: 1)
        #expect(loops.other.beginStream(loops.handle, Response(status: 200)))
        loops.http.close(loops.handle)
        loops.endMainTurn()
        #expect(loops.read().isEmpty)
        loops.other.flush()
        #expect(loops.reaches { loops.read().hasPrefix("HTTP/1.1 200") })
    }

    @Test(arguments: [0, 1])
    func `a finished request can't touch the connection's next one`(ioThreads: Int) throws {
        let loops = try TwoLoops(ioThreads: ioThreads)
        let first = loops.handle
        loops.other.respond(to: first, Response(status: 204))
        loops.endTurns()
        try loops.request()
        loops.other.close(first)
        loops.endTurns()
        #expect(!loops.other.isWaiting(first) && loops.other.isWaiting(loops.handle))
        #expect(loops.http.isWaiting(loops.handle))
    }

    @Test(arguments: [0, 1])
    func `output counts as unsent until the socket has taken it, which wakes its loop`(ioThreads: Int) throws
    {
        let loops = try TwoLoops(ioThreads: ioThreads)
        let (other, handle) = (loops.other, loops.handle)
        let size = 10_000
        #expect(other.beginStream(handle, Response(status: 200)))
        #expect(other.write(handle, [UInt8](repeating: 0, count: size)))
        #expect(other.outputCount(of: handle) == size && loops.http.buffers.responses.used == size)
        loops.endTurns()
        var event = pollfd(fd: loops.wakeup.event.descriptor.number, events: Int16(POLLIN), revents: 0)
        #expect(poll(&event, 1, 60_000) == 1)
        #expect(loops.reaches { loops.read().isEmpty && loops.http.buffers.responses.used == 0 })
        #expect(other.outputCount(of: handle) == 0)
    }

    @Test(arguments: [0, 1])
    func `output is limited, and no longer counts once its connection has closed`(ioThreads: Int) throws {
        let loops = try TwoLoops(ioThreads: ioThreads)
        let (other, handle) = (loops.other, loops.handle)
        let chunk = [UInt8](repeating: 0, count: 1 << 10)
        #expect(other.beginStream(handle, Response(status: 200)))
        let accepted = (0..<100_000).prefix { _ in other.write(handle, chunk) }.count
        #expect(accepted == loops.http.limits.outputBuffer / chunk.count)
        loops.http.close(handle)
        #expect(!other.isWaiting(handle) && !other.write(handle, chunk))
        loops.endTurns()
        #expect(loops.reaches { loops.read().isEmpty && loops.http.buffers.responses.used == 0 })
    }

    @Test(arguments: [0, 1])
    func `a connection counts in its account at once, and not after it has closed`(ioThreads: Int) throws {
        let loops = try TwoLoops(ioThreads: ioThreads)
        let meter = loops.http.meter
        #expect(!loops.other.assignConnection(of: loops.handle, to: 7))
        #expect(loops.http.assignConnection(of: loops.handle, to: 7) && meter.connections(of: 7) == 1)
        loops.http.close(loops.handle)
        #expect(!loops.other.assignConnection(of: loops.handle, to: 8))
        #expect(meter.connections(of: 7) == 0 && meter.connections(of: 8) == 0)
    }

    @Test(arguments: [0, 1])
    func `a released request is left to the main loop`(ioThreads: Int) throws {
        let loops = try TwoLoops(ioThreads: ioThreads)
        #expect(loops.other.beginStream(loops.handle, Response(status: 200)))
        loops.other.release(loops.handle)
        loops.other.close(loops.handle)
        loops.endTurns()
        #expect(!loops.other.isWaiting(loops.handle) && loops.http.isStreaming(loops.handle))
    }
}
