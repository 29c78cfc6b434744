import Glibc
import HTTP
import Platform
import Primitives
import Reservations
import Testing
import Transport

/// Resets its wake-up in each turn.
private final class IdleLoop: NestedLoop {
    let wakeup: Wakeup

    init() throws { wakeup = try Wakeup() }

    func register(with poller: borrowing Poller, token: UInt64) {
        try? poller.add(wakeup.event.descriptor, token: token, for: .read)
    }

    func turn() -> Instant {
        wakeup.reset()
        return .never
    }

    var hasInput: Bool {
        var input = pollfd(fd: wakeup.event.descriptor.number, events: Int16(POLLIN), revents: 0)
        return poll(&input, 1, 0) == 1
    }
}

@Suite(.serialized, .timeLimit(.minutes(1))) struct IOThreadTests {
    /// Returns a client whose connection has moved to an I/O thread.
    private func movedClient(of server: TestServer) throws -> Client {
        let client = try Client(server)
        client.send("GET /first HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(client.expects("/first?"))
        return client
    }

    @Test func `an I/O thread parses requests while the event loop is stalled, but not those of peers`()
        throws
    {
        let server = try TestServer(reserve: .init { $0.hasPathPrefix("/peer") }, ioThreads: 1)
        let client = try movedClient(of: server)
        let peer = try Client(server)
        peer.send("GET /peer HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(peer.expects("/peer?"))
        let staller = try movedClient(of: server)
        staller.send("GET /stall HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(staller.expects("stalling"))
        for sender in [peer, client] { sender.send("no request\r\n\r\n") }
        #expect(client.read { $0.contains("\r\n") }.hasPrefix("HTTP/1.1 400"))
        var input = pollfd(fd: peer.number, events: Int16(POLLIN), revents: 0)
        #expect(poll(&input, 1, 100) == 0)
        server.order(.release)
        #expect(peer.read { $0.contains("\r\n") }.hasPrefix("HTTP/1.1 400"))
    }

    @Test func `an I/O thread stops reading while the event loop takes no requests, but runs its own`() throws
    {
        let server = try TestServer(ioThreads: 1)
        let nested = try IdleLoop()
        server.pool.run(nested, onThread: 0)
        let uploader = try movedClient(of: server)
        let client = try movedClient(of: server)
        let staller = try movedClient(of: server)
        staller.send("GET /stall HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(staller.expects("stalling"))
        let size = 3 << 19
        uploader.send("PUT /big?1 HTTP/1.1\r\nHost: x\r\nContent-Length: \(size)\r\n\r\n")
        #expect(uploader.send([UInt8](repeating: 0, count: size)))
        // A thread that still reads rejects this at once. The upload may take a moment to be parsed.
        usleep(1_000_000)
        client.send("no request\r\n\r\n")
        var input = pollfd(fd: client.number, events: Int16(POLLIN), revents: 0)
        #expect(poll(&input, 1, 200) == 0)
        nested.wakeup.signal()
        #expect(server.reaches { _ in !nested.hasInput })
        server.order(.release)
        #expect(uploader.expects("x"))
        #expect(client.read { $0.contains("\r\n") }.hasPrefix("HTTP/1.1 400"))
    }

    @Test func `a body is not parsed after an error response`() throws {
        let server = try TestServer(ioThreads: 1)
        let client = try movedClient(of: server)
        for (status, isParsed) in [(401, true), (429, false), (200, false), (200, true)] {
            client.send("PUT /parsed?\(status) HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx")
            #expect(client.expects("\(isParsed)"))
        }
        server.stop()
    }

    @Test(arguments: ioThreadCounts, ["big", "pending"])
    func `the kernel holds little of a large response that is not read`(ioThreads: Int, path: String) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try movedClient(of: server)
        var size: Int32 = 64 << 10
        setsockopt(client.number, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<Int32>.size))
        client.send("GET /\(path)?3000000 HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.counters.bytesSent > 100_000 })
        usleep(100_000)
        #expect(server.now.counters.bytesSent < 700_000)
        client.close()
    }

    @Test func `the totals are exact after connections have come and gone`() throws {
        let server = try TestServer(ioThreads: 3)
        let request = "GET /big?100000 HTTP/1.1\r\nHost: x\r\n\r\n"
        for _ in 0..<10 {
            let clients = try (0..<20).map { _ in try Client(server) }
            for client in clients { client.send(request + request) }
            for (number, client) in clients.enumerated() {
                client.finishSending()
                #expect(number.isMultiple(of: 2) || client.countToEnd() > 200_000)
            }
            for client in clients { client.reset() }
        }
        #expect(server.reaches { $0.counters.closed == 200 && $0.openConnections == 0 })
        #expect(server.buffers.responses.used == 0)
    }
}
