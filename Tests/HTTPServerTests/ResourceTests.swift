import Glibc
import HTTP
import Platform
import Primitives
import Reservations
import Testing
import Transport

@Suite(.serialized, .timeLimit(.minutes(1))) struct ResourceTests {
    @Test func `idle connections cause no busy polling and are closed after the idle timeout`() throws {
        var limits = Limits()
        limits.keepAliveIdle = .milliseconds(1500)
        let server = try TestServer(limits: limits)
        var sockets: [Int32] = []
        defer { for socket in sockets { close(socket) } }
        for number in 0..<2000 {
            let client = try Client(server)
            client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
            if number % 100 == 0 { #expect(client.expects("/a?")) }
            let copy = dup(client.number)
            sockets.append(copy)
        }
        #expect(server.reaches { $0.counters.requests == 2000 })
        #expect(server.now.openConnections == 2000)
        let before = server.now.turns
        let busy = try Client(server)
        for _ in 0..<200 {
            busy.send("GET /b HTTP/1.1\r\nHost: x\r\n\r\n")
            guard busy.expects("/b?") else {
                Issue.record("no answer beside idle connections")
                break
            }
        }
        #expect(server.now.turns - before < 600)
        #expect(server.reaches { $0.openConnections == 0 }, "idle connections end at their deadline")
    }

    @Test(arguments: ioThreadCounts)
    func `a silent client is disconnected, and an incomplete request gets 408`(ioThreads: Int) throws {
        var limits = Limits()
        limits.headTimeout = .milliseconds(100)
        let server = try TestServer(limits: limits, ioThreads: ioThreads)
        let client = try Client(server)
        #expect(client.read { _ in false } == "|end")
        let slow = try Client(server)
        slow.send("GET / HT")
        #expect(slow.read { _ in false }.hasPrefix("HTTP/1.1 408 "))
    }

    @Test(arguments: ioThreadCounts, [0, 100])
    func `a long accept queue rejects the clients that have closed their side`(ioThreads: Int, others: Int)
        throws
    {
        let server = try TestServer(ioThreads: ioThreads)
        let staller = try Client(server)
        staller.send("GET /stall HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(staller.expects("stalling"))
        let clients = try (0..<2 + others).map { _ in try Client(server) }
        for client in clients { client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n") }
        clients[0].finishSending()
        usleep(600_000)
        server.order(.release)
        let response = clients[0].read { _ in false }
        #expect(response.hasPrefix(others == 0 ? "HTTP/1.1 200 " : "HTTP/1.1 503 "))
        #expect(response.hasSuffix("|end"))
        for client in clients.dropFirst() { #expect(client.expects("/a?")) }
    }

    @Test(arguments: ioThreadCounts)
    func `a connection over the limit gets 503 and is closed`(ioThreads: Int) throws {
        let server = try TestServer(maxConnections: 2, ioThreads: ioThreads)
        let first = try Client(server)
        let second = try Client(server)
        second.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.waiting == 1 && $0.openConnections == 2 })
        let third = try Client(server)
        third.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        let rejection = third.read { _ in false }
        #expect(rejection.hasPrefix("HTTP/1.1 503 Service Unavailable\r\n"))
        #expect(rejection.contains("\"code\":\"overloaded\""))
        #expect(rejection.hasSuffix("}\n|end"))
        first.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(first.expects("/a?"))
        first.close()
        third.close()
        #expect(server.reaches { $0.openConnections == 1 })
        let fourth = try Client(server)
        fourth.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(fourth.expects("/a?"))
        #expect(server.now.counters.rejected == 1)
    }

    @Test(arguments: ioThreadCounts)
    func `the last quarter of the connections is scarce`(ioThreads: Int) throws {
        let server = try TestServer(maxConnections: 4, ioThreads: ioThreads)
        var clients: [Client] = []
        for isScarce in [false, false, false, true] {
            let client = try Client(server)
            client.send("GET /scarce HTTP/1.1\r\nHost: x\r\n\r\n")
            #expect(client.expects("\(isScarce)"))
            clients.append(client)
        }
        for client in clients { client.close() }
    }

    @Test(arguments: ioThreadCounts)
    func `reserved slots admit priority requests when the connection limit is reached`(ioThreads: Int) throws
    {
        let server = try TestServer(
            maxConnections: 2, reserve: .init(slots: 3) { $0.method == .delete }, ioThreads: ioThreads)
        let (ordinary, delete) = (
            "GET /a HTTP/1.1\r\nHost: x\r\n\r\n", "DELETE /a HTTP/1.1\r\nHost: x\r\n\r\n"
        )
        let first = [try Client(server), try Client(server)]
        #expect(server.reaches { $0.openConnections == 2 })
        // These clients send nothing, and are evicted in favour of others.
        let silent = [try Client(server), try Client(server), try Client(server)]
        #expect(server.reaches { $0.openConnections == 5 })
        let rightful = [try Client(server), try Client(server)]
        for client in rightful {
            for _ in 0..<2 {
                client.send(delete)
                #expect(client.expects("/a?"))
            }
        }
        let refused = try Client(server)
        refused.send("PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n")
        #expect(refused.read { _ in false }.hasPrefix("HTTP/1.1 503 "), "before it has sent its body")
        #expect(silent[2].read { _ in false } == "|end", "who says nothing does not stay")
        #expect(server.reaches { $0.openConnections == 4 && $0.counters.rejected == 4 })
        let third = try Client(server)
        third.send(delete)
        #expect(third.expects("/a?"))
        let tooMany = try Client(server)
        tooMany.send(delete)
        #expect(!tooMany.read { _ in false }.hasPrefix("HTTP"))
        first[0].send(ordinary)
        #expect(first[0].expects("/a?"))
        first[1].close()
        #expect(server.reaches { $0.openConnections == 4 })
        let later = try Client(server)
        later.send(ordinary)
        #expect(later.expects("/a?"))
    }

    @Test(arguments: ioThreadCounts)
    func `an oversized body gets 413, and the server stops reading`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("PUT /x HTTP/1.1\r\nHost: x\r\nContent-Length: 104857600\r\n\r\n")
        let block = [UInt8](repeating: 0, count: 1 << 20)
        var blocks = 0
        while blocks < 100, client.send(block) { blocks += 1 }
        #expect(blocks < 100)
        #expect(client.read { $0.contains("\r\n\r\n") }.hasPrefix("HTTP/1.1 413 "))
        #expect(server.reaches { $0.openConnections == 0 })
        #expect(server.now.counters.bytesReceived < 20_000_000)
    }

    @Test(arguments: ioThreadCounts)
    func `when concurrent uploads exceed the buffer budget, at least one succeeds`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        server.buffers.requests.limit = 1 << 20
        let clients = try (0..<4).map { _ in try Client(server) }
        let half = [UInt8](repeating: 120, count: 400 << 10)
        for client in clients {
            client.send("PUT /x HTTP/1.1\r\nHost: x\r\nContent-Length: \(2 * half.count)\r\n\r\n")
            _ = client.send(half)
        }
        for client in clients { _ = client.send(half) }
        let responses = clients.map { client in client.read { $0.contains("\r\n\r\n") }.prefix(12) }
        #expect(responses.contains("HTTP/1.1 200"))
        #expect(responses.contains("HTTP/1.1 503"))
        let later = try Client(server)
        later.send("PUT /x HTTP/1.1\r\nHost: x\r\nContent-Length: \(half.count)\r\n\r\n")
        _ = later.send(half)
        #expect(later.read { $0.contains("\r\n\r\n") }.hasPrefix("HTTP/1.1 200"))
    }

    @Test func `a server out of file descriptors rejects clients without spinning and recovers`() async {
        await #expect(processExitsWith: .success) {
            let server = try TestServer()
            let client = try Client(server)
            client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
            guard client.expects("/a?") else { exit(2) }
            let waiting = try Client(server)
            guard server.reaches({ $0.openConnections == 2 }) else { exit(3) }
            // Later connections exhaust the server's descriptors, since it runs in the same process.
            var spares: [Int32] = []
            for _ in 0..<50 { spares.append(socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)) }
            var limit = rlimit(rlim_cur: rlim_t((spares.max() ?? 0) + 1), rlim_max: 20_000)
            setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_port = server.port.bigEndian
            address.sin_addr.s_addr = inet_addr("127.0.0.1")
            for spare in spares {
                _ = withUnsafePointer(to: &address) {
                    $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                        connect(spare, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
                    }
                }
            }
            guard server.reaches({ $0.counters.rejected >= 50 }) else { exit(4) }
            let before = server.now.turns
            usleep(300_000)
            guard server.now.turns - before < 50 else { exit(5) }
            client.send("GET /b HTTP/1.1\r\nHost: x\r\n\r\n")
            guard client.expects("/b?") else { exit(6) }
            for spare in spares { close(spare) }
            let later = try Client(server)
            later.send("GET /c HTTP/1.1\r\nHost: x\r\n\r\n")
            guard later.expects("/c?") else { exit(7) }
            waiting.close()
        }
    }

    @Test(arguments: ioThreadCounts)
    func `shutdown lets in-flight requests finish and closes idle connections`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let idle = try Client(server)
        idle.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(idle.expects("/a?"))
        let waiting = try Client(server)
        waiting.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.waiting == 1 })
        let late = try Client(server)
        #expect(server.reaches { $0.openConnections == 3 })
        let before = server.now.turns
        server.order(.finish)
        #expect(server.reaches { $0.turns > before })
        late.send("GET /late HTTP/1.1\r\nHost: x\r\n\r\n")
        let response = late.read { _ in false }
        #expect(response.contains("Connection: close") && response.hasSuffix("/late?|end"))
        #expect(idle.read { _ in false } == "|end")
        server.order(.release)
        let last = waiting.read { _ in false }
        #expect(last.contains("Connection: close"))
        #expect(last.hasSuffix("released|end"))
        #expect(server.reaches { $0.openConnections == 0 })
    }

    @Test(arguments: ioThreadCounts)
    func `the owner can close a connection immediately, and later writes to it do nothing`(ioThreads: Int)
        throws
    {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.waiting == 1 })
        server.order(.closeWaiting)
        #expect(client.read { _ in false } == "|end")
        #expect(server.now.closed == 0)
    }
}

@Suite struct DeadlineWheelTests {
    @Test func `a timer fires shortly after its deadline, never before`() {
        var wheel = TimerWheel(at: .zero)
        #expect(wheel.deadline == .never)
        var random = SeededRandom(seed: 1)
        var deadlines: [Instant] = []
        for slot in 0..<1000 {
            let deadline = Instant(nanoseconds: Int64(random.next(below: 20_000_000_000)))
            deadlines.append(deadline)
            wheel.insert(UInt32(slot), at: wheel.tick(for: deadline))
        }
        var due: [(slot: UInt32, tick: Int64)] = []
        var seen = 0
        while wheel.deadline != .never {
            let now = wheel.deadline
            wheel.advance(to: now, into: &due)
            #expect(!due.isEmpty)
            for (slot, _) in due {
                #expect(deadlines[Int(slot)] < now)
                #expect(now - deadlines[Int(slot)] <= Instant.TimeAmount(nanoseconds: TimerWheel.tick))
                seen += 1
            }
            due.removeAll()
        }
        #expect(seen == 1000)
    }

    @Test func `a distant deadline is rechecked within one rotation of the wheel`() {
        let start = Instant(nanoseconds: 123_456_789_012)
        var wheel = TimerWheel(at: start)
        let tick = wheel.tick(for: start + .seconds(3600))
        wheel.insert(7, at: tick)
        #expect(wheel.deadline > start + .seconds(20) && wheel.deadline < start + .seconds(30))
        var due: [(slot: UInt32, tick: Int64)] = []
        wheel.advance(to: start + .seconds(24), into: &due)
        #expect(due.isEmpty)
        wheel.advance(to: start + .seconds(100), into: &due)
        #expect(due.map(\.slot) == [7])
        #expect(due.map(\.tick) == [tick])
        // A past deadline maps to the next tick.
        wheel.insert(8, at: wheel.tick(for: .zero))
        #expect(wheel.deadline <= start + .seconds(100) + Instant.TimeAmount(nanoseconds: TimerWheel.tick))
    }
}
