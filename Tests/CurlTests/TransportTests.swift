import Glibc
import PeerTransport
import Platform
import Primitives
import Testing

/// The `host:port` of a URL.
private func authority(of url: String) -> String {
    String(url.dropFirst("http://".count).prefix { $0 != "/" })
}

@Suite(.serialized, .timeLimit(.minutes(1))) struct TransportTests {
    /// A transport and the mailbox for its reports.
    private final class Subject {
        let transport: PeerTransport
        let reports: Mailbox<PeerReport>
        private var waiting: [PeerReport] = []
        private var authorities: [UInt64: String] = [:]

        init(_ limits: PeerTransport.Limits = PeerTransport.Limits(), on threads: TransportThreads? = nil)
            throws
        {
            let reports = try Mailbox<PeerReport>(capacity: 100_000)
            self.reports = reports
            transport = try PeerTransport(limits: limits, headers: ["X-Test: yes"], on: threads) {
                _ = reports.post($0)
            }
        }

        /// Sends a batch. The peer's address is taken from the URL unless it was set before.
        func send(_ batch: UInt64, to peer: UInt64 = 1, _ url: String, _ body: String = "") {
            if authorities[peer] == nil { locate(peer, at: [url]) }
            #expect(transport.post(.send(peer: NodeID(peer), batch: batch, url: url, body: Array(body.utf8))))
        }

        /// Sets a peer's addresses to those of the given URLs.
        func locate(_ peer: UInt64 = 1, as name: String? = nil, at urls: [String]) {
            let found = urls.map { authority(of: $0) }
            authorities[peer] = name ?? found[0]
            let addresses = found.compactMap { try? SocketAddress.resolve($0).first }
            #expect(addresses.count == urls.count)
            #expect(
                transport.post(
                    .setAddresses(peer: NodeID(peer), authority: name ?? found[0], addresses: addresses)))
        }

        /// Waits up to ten seconds for the next report.
        func next() -> PeerReport? {
            if waiting.isEmpty { reports.wait(until: Clock.now() + .seconds(10), into: &waiting) }
            return waiting.isEmpty ? nil : waiting.removeFirst()
        }

        func next(_ count: Int) -> [PeerReport] { (0..<count).compactMap { _ in next() } }

        var isQuiet: Bool {
            if waiting.isEmpty { reports.drain(into: &waiting) }
            return waiting.isEmpty
        }
    }

    private func failure(_ report: PeerReport?) -> (batch: UInt64, reason: String, reached: Bool)? {
        guard case .failed(_, let batch, let reason, let reached) = report else { return nil }
        return (batch, reason, reached)
    }

    @Test func `transports that share a thread send, time out and stop independently`() throws {
        let server = try EchoServer()
        let threads: TransportThreads = TransportThreads(named: "shared", maxThreads: 1)
        var impatient: PeerTransport.Limits = PeerTransport.Limits()
        impatient.sendTimeout = .milliseconds(100)
        let stalled: Subject = try Subject(impatient, on: threads)
        stalled.send(1, "\(server.url)/never")
        for batch: UInt64 in 2...10 {
            let subject: Subject = try Subject(on: threads)
            subject.send(batch, "\(server.url)/x")
            #expect(subject.next() == .responded(peer: NodeID(1), batch: batch, status: 200, body: []))
            subject.send(0, "\(server.url)/never")
            subject.transport.stop()
            #expect(failure(subject.next())?.batch == 0)
        }
        #expect(failure(stalled.next())?.batch == 1)
    }

    @Test func `a batch is posted and its response is reported`() throws {
        let server = try EchoServer()
        let subject = try Subject()
        subject.send(1, "\(server.url)/describe?x")
        let described =
            "POST x 1.1 expect=- content-type=application/x-parley-frames x-test=yes x-empty=-"
        #expect(
            subject.next() == .responded(peer: NodeID(1), batch: 1, status: 200, body: Array(described.utf8)))
        for size in [0, 1, 100, 100_000, 1_900_000] {
            let body = [UInt8](repeating: 65, count: size)
            #expect(
                subject.transport.post(.send(peer: NodeID(1), batch: 2, url: "\(server.url)/x", body: body)))
            #expect(subject.next() == .responded(peer: NodeID(1), batch: 2, status: 200, body: body))
        }
        subject.send(3, "\(server.url)/missing")
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 3, status: 404, body: []))
        #expect(server.accepted.now == 1, "the connection is used again")
    }

    @Test func `many batches to several peers all complete over few connections`() throws {
        let servers = try (0..<3).map { _ in try EchoServer() }
        var limits = PeerTransport.Limits()
        limits.queuedPerPeer = 1000
        let subject = try Subject(limits)
        for (peer, server) in servers.enumerated() { subject.locate(UInt64(peer), at: [server.url]) }
        let commands = (0..<3000).map { number in
            PeerCommand.send(
                peer: NodeID(UInt64(number % 3)), batch: UInt64(number), url: "\(servers[number % 3].url)/x",
                body: Array("\(number)".utf8))
        }
        #expect(subject.transport.post(contentsOf: commands) == 3000)
        var seen = Set<UInt64>()
        for report in subject.next(3000) {
            guard case .responded(let peer, let batch, 200, let body) = report else {
                Issue.record("\(report)")
                continue
            }
            #expect(peer == NodeID(batch % 3) && body == Array("\(batch)".utf8))
            seen.insert(batch)
        }
        #expect(seen.count == 3000)
        for server in servers { #expect(server.accepted.now <= 4) }
    }

    @Test func `the connections to more than 64 peers stay open between heartbeats`() throws {
        let servers = try (0..<80).map { _ in try EchoServer() }
        var limits = PeerTransport.Limits()
        limits.idleConnections = 320
        let subject = try Subject(limits)
        for batch in UInt64(1)...3 {
            for (peer, server) in servers.enumerated() {
                subject.send(batch, to: UInt64(peer), server.url + "/x")
            }
            #expect(subject.next(80).count { failure($0) == nil } == 80)
        }
        #expect(servers.allSatisfy { $0.accepted.now == 1 })
    }

    @Test func `a dead peer fails fast, is backed off, and is reconnected when it returns`() throws {
        let first = try EchoServer()
        let (url, port) = (first.url, first.port)
        let subject = try Subject()
        subject.send(1, "\(url)/x")
        _ = subject.next()
        first.stop()
        subject.send(2, "\(url)/x")
        let refused = try #require(failure(subject.next()))
        #expect(refused.batch == 2 && !refused.reached)
        // No connection is attempted during the backoff.
        subject.send(3, "\(url)/x")
        let resting = try #require(failure(subject.next()))
        #expect(!resting.reached)
        #expect(resting.reason == "backing off after a failed connection to the peer")
        let second = try EchoServer(port: port)
        usleep(150_000)
        subject.send(4, "\(url)/x", "back")
        #expect(
            subject.next() == .responded(peer: NodeID(1), batch: 4, status: 200, body: Array("back".utf8)))
        _ = second
    }

    @Test func `a request is reported as reached if the peer dies after receiving it`() throws {
        // The connection is reused, and the peer dies after receiving the second request. libcurl's retry on
        // a new connection is refused, but the first attempt did reach the peer.
        let peer = try ScriptedPeer { listener in
            guard let socket = nextConnection(listener) else { return }
            _ = readUntil("one", socket)
            sendText("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", socket)
            _ = readUntil("two", socket)
        }
        let subject = try Subject()
        subject.send(1, "\(peer.url)/x", "one")
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 1, status: 200, body: []))
        subject.send(2, "\(peer.url)/x", "two")
        let lost = try #require(failure(subject.next()))
        #expect(lost.reached, "\(lost.reason)")
        peer.join()
    }

    @Test func `a silent peer times out without delaying other peers`() throws {
        let peer = try ScriptedPeer { listener in
            var held: [Int32] = []
            for _ in 0..<4 {
                guard let socket = nextConnection(listener) else { return }
                _ = readUntil("slow", socket)
                held.append(socket.release())
            }
            sleep(1)
            for socket in held { close(socket) }
        }
        let server = try EchoServer()
        var limits = PeerTransport.Limits()
        limits.sendTimeout = .milliseconds(700)
        let subject = try Subject(limits)
        for batch in 0..<4 { subject.send(UInt64(batch), to: 9, "\(peer.url)/x", "slow") }
        let start = Clock.now()
        for batch in 100..<200 {
            subject.send(UInt64(batch), "\(server.url)/x")
            guard case .responded(NodeID(1), UInt64(batch), 200, _) = subject.next() else {
                Issue.record("batch \(batch) was not answered")
                break
            }
        }
        #expect(Clock.now() - start < .milliseconds(600))
        for report in subject.next(4) {
            let late = try #require(failure(report))
            #expect(late.reached)
            #expect(late.reason == "Timeout was reached")
        }
        peer.join()
    }

    @Test func `a slow transfer that makes progress may exceed the stall timeout`() throws {
        let peer = try ScriptedPeer { listener in
            guard let connection = nextConnection(listener) else { return }
            let socket = connection.release()
            // With a large buffer the kernel would take everything at once.
            var (size, left) = (Int32(32_768), 4_000_000)
            setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &size, socklen_t(MemoryLayout<Int32>.size))
            var buffer = [UInt8](repeating: 0, count: 16_384)
            while left > 0 {
                let count = recv(socket, &buffer, buffer.count, 0)
                guard count != 0 else { break }
                left -= max(0, count)
                usleep(5_000)
            }
            let response = Array("HTTP/1.1 204 No Content\r\n\r\n".utf8)
            if left <= 0 { _ = Glibc.send(socket, response, response.count, 0) }
            usleep(100_000)
            close(socket)
        }
        var limits = PeerTransport.Limits()
        limits.sendTimeout = .milliseconds(400)
        let subject = try Subject(limits)
        subject.locate(at: [peer.url])
        let start = Clock.now()
        let body = [UInt8](repeating: 65, count: 4_000_000)
        #expect(
            subject.transport.post(.send(peer: NodeID(1), batch: 1, url: "\(peer.url)/x", body: body)))
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 1, status: 204, body: []))
        #expect(Clock.now() - start > .milliseconds(800))
        peer.join()
    }

    @Test func `a peer's send queue is bounded and drops the oldest batch`() throws {
        let server = try EchoServer()
        var limits = PeerTransport.Limits()
        limits.inFlightPerPeer = 1
        limits.queuedPerPeer = 3
        limits.sendTimeout = .milliseconds(300)
        let subject = try Subject(limits)
        subject.locate(at: [server.url])
        let commands = (0..<6).map { number in
            PeerCommand.send(
                peer: NodeID(1), batch: UInt64(number), url: "\(server.url)/\(number == 0 ? "never" : "x")",
                body: [])
        }
        #expect(subject.transport.post(contentsOf: commands) == 6)
        let reports = subject.next(6)
        #expect(reports.prefix(2).map { failure($0)?.batch } == [1, 2])
        #expect(failure(reports[0])?.reason == "too many batches are queued for the peer")
        #expect(failure(reports[0])?.reached == false)
        #expect(failure(reports[2])?.batch == 0)
        #expect(failure(reports[2])?.reached == true)
        #expect(
            reports.suffix(3)
                == (3..<6).map { .responded(peer: NodeID(1), batch: $0, status: 200, body: []) }[...])
    }

    @Test func `a response over the size limit is reported as a failure`() throws {
        let server = try EchoServer()
        var limits = PeerTransport.Limits()
        limits.maxResponseBytes = 1000
        let subject = try Subject(limits)
        subject.send(1, "\(server.url)/big")
        let tooLarge = try #require(failure(subject.next()))
        #expect(tooLarge.reached)
        #expect(tooLarge.reason == "the response is larger than 1000 bytes")
        subject.send(2, "\(server.url)/x")
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 2, status: 200, body: []))
    }

    @Test func `forgetting a peer or stopping reports in-flight and queued batches as failed`() throws {
        let server = try EchoServer()
        var limits = PeerTransport.Limits()
        limits.inFlightPerPeer = 1
        let subject = try Subject(limits)
        for batch in 1...2 { subject.send(UInt64(batch), "\(server.url)/never") }
        for batch in 3...4 { subject.send(UInt64(batch), to: 2, "\(server.url)/never") }
        usleep(50_000)
        #expect(subject.transport.post(.forget(NodeID(1))))
        #expect(subject.transport.post(.forget(NodeID(77))))
        let forgotten = subject.next(2).compactMap { failure($0) }
        #expect(forgotten.map(\.batch) == [1, 2])
        #expect(forgotten.map(\.reached) == [true, false])
        subject.transport.stop()
        let stopped = subject.next(2).compactMap { failure($0) }
        #expect(stopped.map(\.batch) == [3, 4])
        #expect(subject.isQuiet)
        subject.transport.stop()
    }

    @Test func `the stop command is accepted, and a later stop call returns`() throws {
        let subject = try Subject()
        #expect(subject.transport.post(.stop))
        subject.transport.stop()
    }
}

@Suite(.serialized, .timeLimit(.minutes(1))) struct FetchTests {
    private func run(
        _ url: String, offset: UInt64 = 0, limit: UInt64 = .max, chunk: Int = 1000
    ) throws -> (bytes: [UInt8], offsets: [UInt64], end: String) {
        let reports = try Mailbox<PeerReport>(capacity: 100_000)
        var limits = PeerTransport.Limits()
        limits.fetchChunk = chunk
        let transport = try PeerTransport(limits: limits) { _ = reports.post($0) }
        let address = try SocketAddress.resolve(authority(of: url))
        #expect(
            transport.post(.setAddresses(peer: NodeID(1), authority: authority(of: url), addresses: address)))
        #expect(transport.post(.fetch(id: 5, peer: NodeID(1), url: url, offset: offset, limit: limit)))
        var (bytes, offsets): ([UInt8], [UInt64]) = ([], [])
        while true {
            var batch: [PeerReport] = []
            reports.wait(until: Clock.now() + .seconds(10), into: &batch)
            for report in batch {
                switch report {
                case .fetched(5, let offset, let piece, let isLast):
                    bytes += piece
                    offsets.append(offset)
                    if isLast { return (bytes, offsets, "done") }
                    #expect(transport.post(.continueFetch(id: 5)))
                case .fetchFailed(5, let reason): return (bytes, offsets, reason)
                default: Issue.record("\(report)")
                }
            }
            if batch.isEmpty { return (bytes, offsets, "silence") }
        }
    }

    private let resource = (0..<5500).map { UInt8(truncatingIfNeeded: $0 &* 7) }

    @Test func `a resource is fetched in ranges from any offset`() throws {
        let server = try EchoServer(resource: resource)
        let whole = try run("\(server.url)/resource")
        #expect(whole.bytes == resource && whole.end == "done")
        #expect(whole.offsets == [0, 1000, 2000, 3000, 4000, 5000])
        let rest = try run("\(server.url)/resource", offset: 4800)
        #expect(rest.bytes == Array(resource[4800...]) && rest.end == "done")
        #expect(rest.offsets == [4800])
        let exact = try run("\(server.url)/resource", chunk: 1100)
        #expect(exact.bytes == resource && exact.offsets.count == 5 && exact.end == "done")
        let small = try run("\(server.url)/resource", chunk: 1_000_000)
        #expect(small.bytes == resource && small.offsets == [0] && small.end == "done")
    }

    @Test func `fetch ranges grow while the link is fast`() throws {
        let large = [UInt8](repeating: 7, count: 3 << 20)
        let server = try EchoServer(resource: large)
        let whole = try run("\(server.url)/resource", chunk: 1 << 20)
        #expect(whole.bytes == large && whole.end == "done")
        #expect(whole.offsets.prefix(2) == [0, 256 << 10])
        #expect(whole.offsets.count < 12)
    }

    @Test func `a failed fetch reports the reason`() throws {
        let server = try EchoServer(resource: resource)
        #expect(try run("\(server.url)/resource", limit: 2500).end == "the resource is larger than the limit")
        #expect(try run("\(server.url)/resource", limit: 2500).bytes.count == 2500)
        #expect(try run("\(server.url)/resource", offset: 6000).end == "the peer returned status 416")
        #expect(try run("\(server.url)/missing").end == "the peer returned status 404")
        #expect(try run("\(server.url)/liar").end == "the peer returned a different range than was requested")
        #expect(try run("\(server.url)/big").end == "the response is larger than 1000 bytes")
        #expect(try run("\(server.url)/resource", limit: 0).end == "nothing to fetch")
        #expect(try run("http://127.0.0.1:1/resource").end.contains("connect"))
    }

    @Test func `a fetch pauses after each range and can be cancelled while paused`() throws {
        let server = try EchoServer(resource: resource)
        let reports = try Mailbox<PeerReport>(capacity: 100)
        var limits = PeerTransport.Limits()
        (limits.fetches, limits.fetchChunk) = (1, 1000)
        let transport = try PeerTransport(limits: limits) { _ = reports.post($0) }
        let address = try SocketAddress.resolve(authority(of: server.url))
        #expect(
            transport.post(
                .setAddresses(peer: NodeID(1), authority: authority(of: server.url), addresses: address)))
        for id: UInt64 in [1, 2] {
            let url = "\(server.url)/resource"
            #expect(transport.post(.fetch(id: id, peer: NodeID(1), url: url, offset: 0, limit: .max)))
            var (first, more): ([PeerReport], [PeerReport]) = ([], [])
            reports.wait(until: Clock.now() + .seconds(10), into: &first)
            reports.wait(until: Clock.now() + .milliseconds(200), into: &more)
            #expect(
                first + more == [.fetched(id: id, offset: 0, bytes: Array(resource[..<1000]), isLast: false)])
            #expect(transport.post(.cancelFetch(id: id)))
        }
    }

    @Test func `a cancelled fetch reports nothing and frees its slot`() throws {
        let server = try EchoServer(resource: resource)
        let reports = try Mailbox<PeerReport>(capacity: 100)
        var limits = PeerTransport.Limits()
        limits.fetches = 1
        let transport = try PeerTransport(limits: limits) { _ = reports.post($0) }
        let address = try SocketAddress.resolve(authority(of: server.url))
        #expect(
            transport.post(
                .setAddresses(peer: NodeID(1), authority: authority(of: server.url), addresses: address)))
        #expect(
            transport.post(.fetch(id: 1, peer: NodeID(1), url: "\(server.url)/never", offset: 0, limit: 10)))
        #expect(
            transport.post(.fetch(id: 2, peer: NodeID(1), url: "\(server.url)/never", offset: 0, limit: 10)))
        #expect(transport.post(.cancelFetch(id: 1)))
        #expect(transport.post(.cancelFetch(id: 9)))
        #expect(
            transport.post(
                .fetch(id: 3, peer: NodeID(1), url: "\(server.url)/resource", offset: 5490, limit: 10)))
        var seen: [PeerReport] = []
        while seen.count < 2 {
            var batch: [PeerReport] = []
            reports.wait(until: Clock.now() + .seconds(10), into: &batch)
            guard !batch.isEmpty else { break }
            seen += batch
        }
        #expect(
            seen == [
                .fetchFailed(id: 2, reason: "too many fetches"),
                .fetched(id: 3, offset: 5490, bytes: Array(resource[5490...]), isLast: true),
            ])
    }
}
