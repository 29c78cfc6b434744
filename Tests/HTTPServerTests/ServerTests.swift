import Glibc
import HTTP
import Platform
import Primitives
import Testing
import Transport

@Suite(.serialized, .timeLimit(.minutes(1))) struct ServerTests {
    @Test(arguments: ioThreadCounts)
    func `a connection serves one request after another`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        for number in 0..<5 {
            client.send("GET /a?\(number) HTTP/1.1\r\nHost: x\r\n\r\n")
            let response = client.read { $0.hasSuffix("/a?\(number)") }
            #expect(response.hasPrefix("HTTP/1.1 200 OK\r\n"))
            #expect(response.contains("Server: test\r\nDate: "))
        }
        #expect(
            server.reaches {
                $0.counters.requests == 5 && $0.counters.accepted == 1 && $0.openConnections == 1
            })
    }

    @Test(arguments: ioThreadCounts)
    func `a request may arrive in several TCP segments`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        for piece in ["PUT /x HT", "TP/1.1\r\nHost: x\r\nContent-Le", "ngth: 10\r\n\r", "\n01234", "56789"] {
            client.send(piece)
            usleep(5000)
        }
        #expect(client.expects("0123456789"))
    }

    @Test func `pipelined requests are answered in order with few writes`() throws {
        let server = try TestServer()
        let client = try Client(server)
        let count = 1000
        client.send((0..<count).map { "GET /p?\($0) HTTP/1.1\r\nHost: x\r\n\r\n" }.joined())
        let text = client.read { $0.hasSuffix("/p?\(count - 1)") }
        let bodies = text.split(separator: "\r\n\r\n").dropFirst().map { $0.prefix { $0 != "H" } }
        #expect(bodies.map(String.init) == (0..<count).map { "/p?\($0)" })
        #expect(server.now.turns < 200)
    }

    @Test(arguments: ioThreadCounts)
    func `a pipelined request waits for the previous one, and reading pauses`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\nGET /next HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.waiting == 1 })
        // Send more than the server buffers during a request. It must not read all of it.
        client.send(String(repeating: "GET /more HTTP/1.1\r\nHost: x\r\n\r\n", count: 3000))
        usleep(50_000)
        let before = server.now
        #expect(before.counters.requests == 1)
        #expect(before.counters.bytesReceived < 200_000)
        usleep(50_000)
        #expect(server.now.turns - before.turns < 5, "a connection that is not read must not wake the server")
        server.order(.release)
        let text = client.read { $0.contains("/next?") }
        #expect(text.contains("released"))
        #expect(server.reaches { $0.counters.requests == 3002 })
    }

    @Test(arguments: ioThreadCounts)
    func `a half-closed client gets its response before the connection closes`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        client.finishSending()
        #expect(client.read { _ in false }.hasSuffix("\r\n\r\n/a?|end"))

        let waiting = try Client(server)
        waiting.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\n")
        waiting.finishSending()
        #expect(server.reaches { $0.waiting == 1 })
        usleep(20_000)
        #expect(server.now.closed == 0)
        server.order(.release)
        #expect(waiting.read { _ in false }.hasSuffix("released|end"))
        #expect(server.reaches { $0.openConnections == 0 })
    }

    @Test(arguments: ioThreadCounts)
    func `Connection: close closes the connection after the response`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /a HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
        #expect(client.read { _ in false }.hasSuffix("/a?|end"))
        let other = try Client(server)
        other.send("GET /a?close HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(other.read { _ in false }.hasSuffix("/a?close|end"))
    }

    @Test(arguments: ioThreadCounts)
    func `a reset during an in-flight request is reported and leaks no connection`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        for _ in 0..<20 {
            let client = try Client(server)
            client.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\n")
            #expect(server.reaches { $0.waiting == 1 })
            client.reset()
            #expect(server.reaches { $0.waiting == 0 && $0.openConnections == 0 })
        }
        #expect(server.now.closed == 20)
        // Reset once in the middle of a request body, and once during the response.
        for request in [
            "PUT /x HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nabc",
            "GET /big?3000000 HTTP/1.1\r\nHost: x\r\n\r\n",
        ] {
            let client = try Client(server)
            client.send(request)
            usleep(20_000)
            client.reset()
            #expect(server.reaches { $0.openConnections == 0 })
        }
        #expect(server.now.closed == 20, "only a request that the owner has is worth a report")
    }

    @Test(arguments: ioThreadCounts)
    func `a watched connection's close is reported even when it is idle`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /watch HTTP/1.1\r\nHost: x\r\n\r\n")
        _ = client.read { $0.contains("\r\n\r\n") }
        #expect(server.now.closed == 0)
        client.close()
        #expect(server.reaches { $0.closed == 1 && $0.openConnections == 0 })

        let waiting = try Client(server)
        waiting.send("GET /watch-wait HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.waiting == 1 })
        waiting.finishSending()
        #expect(
            server.reaches { $0.closed == 2 && $0.waiting == 0 },
            "a watched client that ends its side is gone")
    }

    @Test(arguments: ioThreadCounts)
    func `a large response arrives intact when the client reads late`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /big?30000000 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
        usleep(100_000)
        let before = server.now.turns
        usleep(100_000)
        #expect(server.now.turns - before < 5, "a blocked write must not spin")
        #expect(client.countToEnd() > 30_000_000)
    }

    @Test(arguments: ioThreadCounts)
    func `a client that never reads is dropped at the write deadline`(ioThreads: Int) throws {
        var limits = Limits()
        limits.writeTimeout = .milliseconds(200)
        // More than the kernel buffers for a client that does not read.
        limits.outputBuffer = 16 * 1024 * 1024
        let server = try TestServer(limits: limits, ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /flood?2000000 HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.counters.requests == 1 })
        #expect(server.reaches { $0.closed == 1 && $0.openConnections == 0 })
        let answered = try Client(server)
        answered.send("GET /big?30000000 HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.counters.requests == 2 && $0.openConnections == 0 })
        #expect(server.now.closed == 1, "an answered request is not the owner's any more")
    }

    @Test(arguments: ioThreadCounts)
    func `the kernel buffers little of an unread stream, and all of it arrives once read`(ioThreads: Int)
        throws
    {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /pour?8000000 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
        var last = server.now.counters.bytesSent
        for _ in 0..<100 {
            usleep(20_000)
            let sent = server.now.counters.bytesSent
            if sent > 0, sent == last { break }
            last = sent
        }
        // The receiver's window plus the allowed unsent bytes.
        #expect(last > 10_000 && last < 600_000, "\(last) bytes were taken")
        #expect(client.countToEnd() > 8_000_000)
    }

    @Test func `writes to many streams are spread over several turns, after normal responses`() throws {
        let server = try TestServer()
        var listeners: [Client] = []
        for _ in 0..<700 {
            let client = try Client(server)
            client.send("GET /listen HTTP/1.1\r\nHost: x\r\n\r\n")
            listeners.append(client)
        }
        #expect(server.reaches { $0.waiting == 700 })
        for client in listeners { #expect(client.read { $0.hasSuffix("\r\n\r\n") }.contains("200 OK")) }
        let before = server.now.turns
        let teller = try Client(server)
        for word in ["one", "two"] {
            teller.send("GET /tell?\(word) HTTP/1.1\r\nHost: x\r\n\r\n")
            #expect(teller.read { $0.hasSuffix("\r\n\r\n") }.contains("200 OK"))
        }
        for client in listeners {
            #expect(client.read { $0.contains("two") }.hasSuffix("3\r\none\r\n3\r\ntwo\r\n"))
        }
        #expect(server.now.turns - before >= 6)
    }

    @Test(arguments: ioThreadCounts)
    func `a stream arrives in chunks`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /stream HTTP/1.1\r\nHost: x\r\n\r\n")
        let text = client.read { $0.hasSuffix("0\r\n\r\n") }
        #expect(text.contains("Transfer-Encoding: chunked"))
        #expect(text.hasSuffix("3\r\none\r\n3\r\ntwo\r\n5\r\nthree\r\n0\r\n\r\n"))
        client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(client.expects("/a?"))
    }

    @Test(arguments: ioThreadCounts)
    func `a stream ends when the client half-closes`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /flood?50000 HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.waiting == 1 })
        client.finishSending()
        #expect(server.reaches { $0.closed == 1 && $0.openConnections == 0 })
    }

    @Test(arguments: ioThreadCounts)
    func `a stream ends if the half-close has arrived before it began`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\nGET /listen HTTP/1.1\r\nHost: x\r\n\r\n")
        client.finishSending()
        #expect(server.reaches { $0.waiting == 1 })
        usleep(50_000)
        server.order(.release)
        #expect(server.reaches { $0.closed == 1 && $0.openConnections == 0 })
    }

    @Test(arguments: [true, false])
    func `a client that disappears without closing its connection is detected`(whileTold: Bool) throws {
        let server = try TestServer()
        let (vanishing, staying) = (try Client(server), try Client(server))
        for client in [vanishing, staying] {
            client.send("GET /listen?500 HTTP/1.1\r\nHost: x\r\n\r\n")
            #expect(client.read { $0.hasSuffix("\r\n\r\n") }.hasPrefix("HTTP/1.1 200 "))
        }
        vanishing.vanish()
        if whileTold {
            // Unacknowledged data stops the kernel from sending keepalive probes.
            let other = try Client(server)
            other.send("GET /tell?news HTTP/1.1\r\nHost: x\r\n\r\n")
            #expect(staying.read { $0.contains("news") }.contains("news"))
        }
        #expect(server.reaches { $0.closed == 1 })
        #expect(server.now.waiting == 1)
    }
}
