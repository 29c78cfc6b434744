import Glibc
import Platform
import Primitives
import Testing
import Transport

/// Requests to peers that have no channels.
@Suite(.serialized, .timeLimit(.minutes(1))) struct TransportTests {
    private func failure(_ report: PeerReport?) -> (batch: UInt64, reason: String, reached: Bool)? {
        guard case .failed(_, let batch, let reason, let reached) = report else { return nil }
        return (batch, reason, reached)
    }

    @Test func `a batch is posted and its response is reported`() throws {
        let server = try EchoServer()
        let subject = try TestTransport()
        subject.send(1, "\(server.url)/describe?x")
        let described =
            "POST x 1.1 expect=- content-type=application/x-parley-frames x-test=yes x-empty=-"
        #expect(
            subject.next() == .responded(peer: NodeID(1), batch: 1, status: 200, body: Array(described.utf8)))
        for size in [0, 1, 100, 100_000, 1_900_000] {
            let body = [UInt8](repeating: 65, count: size)
            subject.perform(.send(peer: NodeID(1), batch: 2, url: "\(server.url)/x", body: body))
            #expect(subject.next() == .responded(peer: NodeID(1), batch: 2, status: 200, body: body))
        }
        subject.send(3, "\(server.url)/missing")
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 3, status: 404, body: []))
        #expect(server.accepted.now == 1, "the connection is used again")
    }

    @Test func `many batches to several peers all complete over few connections`() throws {
        let servers = try (0..<3).map { _ in try EchoServer() }
        let subject = try TestTransport()
        for (peer, server) in servers.enumerated() { subject.locate(UInt64(peer), at: [server.url]) }
        let commands = (0..<3000).map { number in
            PeerCommand.send(
                peer: NodeID(UInt64(number % 3)), batch: UInt64(number), url: "\(servers[number % 3].url)/x",
                body: Array("\(number)".utf8))
        }
        let reports = stride(from: 0, to: commands.count, by: 12).flatMap { start in
            commands[start..<start + 12].forEach(subject.perform)
            return subject.next(12)
        }
        var seen = Set<UInt64>()
        for report in reports {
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
        var limits = PeerLimits()
        limits.idleConnections = 320
        let subject = try TestTransport(limits)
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
        let subject = try TestTransport()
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
            refuseChannel(listener)
            guard let socket = nextConnection(listener) else { return }
            _ = readUntil("one", socket)
            sendText("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", socket)
            _ = readUntil("two", socket)
        }
        let subject = try TestTransport()
        subject.send(1, "\(peer.url)/x", "one")
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 1, status: 200, body: []))
        subject.send(2, "\(peer.url)/x", "two")
        let lost = try #require(failure(subject.next()))
        #expect(lost.reached, "\(lost.reason)")
        peer.join()
    }

    @Test func `a silent peer times out without delaying other peers`() throws {
        let peer = try ScriptedPeer { listener in
            refuseChannel(listener)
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
        var limits = PeerLimits()
        limits.sendTimeout = .milliseconds(700)
        let subject = try TestTransport(limits)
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
            refuseChannel(listener)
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
        var limits = PeerLimits()
        limits.sendTimeout = .milliseconds(400)
        let subject = try TestTransport(limits)
        subject.locate(at: [peer.url])
        let start = Clock.now()
        let body = [UInt8](repeating: 65, count: 4_000_000)
        subject.perform(.send(peer: NodeID(1), batch: 1, url: "\(peer.url)/x", body: body))
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 1, status: 204, body: []))
        #expect(Clock.now() - start > .milliseconds(800))
        peer.join()
    }

    @Test func `a response over the size limit is reported as a failure`() throws {
        let server = try EchoServer()
        var limits = PeerLimits()
        limits.maxResponseBytes = 1000
        let subject = try TestTransport(limits)
        subject.send(1, "\(server.url)/big")
        let tooLarge = try #require(failure(subject.next()))
        #expect(tooLarge.reached)
        #expect(tooLarge.reason == "the response is larger than 1000 bytes")
        subject.send(2, "\(server.url)/x")
        #expect(subject.next() == .responded(peer: NodeID(1), batch: 2, status: 200, body: []))
    }

    @Test func `forgetting a peer reports in-flight and queued batches as failed`() throws {
        let server = try EchoServer()
        let subject = try TestTransport()
        subject.send(1, "\(server.url)/never")
        subject.send(0, "\(server.url)/x")
        #expect(failure(subject.next()) == nil)
        subject.send(2, "\(server.url)/never")
        subject.perform(.forget(NodeID(1)))
        subject.perform(.forget(NodeID(77)))
        let forgotten = subject.next(2).compactMap { failure($0) }
        #expect(forgotten.map(\.batch) == [1, 2])
        #expect(forgotten.map(\.reached) == [true, false])
        server.stop()
    }
}

@Suite(.serialized, .timeLimit(.minutes(1))) struct FetchTests {
    private func run(
        _ url: String, offset: UInt64 = 0, limit: UInt64 = .max, chunk: Int = 1000
    ) throws -> (bytes: [UInt8], offsets: [UInt64], end: String) {
        var limits = PeerLimits()
        limits.fetchChunk = chunk
        let transport = try TestTransport(limits)
        transport.locate(at: [url])
        transport.perform(.fetch(id: 5, peer: NodeID(1), url: url, offset: offset, limit: limit))
        var (bytes, offsets): ([UInt8], [UInt64]) = ([], [])
        while let report = transport.next() {
            switch report {
            case .fetched(5, let offset, let piece, let isLast):
                bytes += piece
                offsets.append(offset)
                if isLast { return (bytes, offsets, "done") }
                transport.perform(.continueFetch(id: 5))
            case .fetchFailed(5, let reason): return (bytes, offsets, reason)
            default: Issue.record("\(report)")
            }
        }
        return (bytes, offsets, "silence")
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
        var limits = PeerLimits()
        (limits.fetches, limits.fetchChunk) = (1, 1000)
        let transport = try TestTransport(limits)
        transport.locate(at: [server.url])
        for id: UInt64 in [1, 2] {
            let url = "\(server.url)/resource"
            transport.perform(.fetch(id: id, peer: NodeID(1), url: url, offset: 0, limit: .max))
            let reports = [transport.next(), transport.next(within: .milliseconds(200))].compactMap { $0 }
            #expect(
                reports == [.fetched(id: id, offset: 0, bytes: Array(resource[..<1000]), isLast: false)])
            transport.perform(.cancelFetch(id: id))
        }
    }

    @Test func `a cancelled fetch reports nothing and frees its slot`() throws {
        let server = try EchoServer(resource: resource)
        var limits = PeerLimits()
        limits.fetches = 1
        let transport = try TestTransport(limits)
        transport.locate(at: [server.url])
        transport.perform(.fetch(id: 1, peer: NodeID(1), url: "\(server.url)/never", offset: 0, limit: 10))
        transport.perform(.fetch(id: 2, peer: NodeID(1), url: "\(server.url)/never", offset: 0, limit: 10))
        transport.perform(.cancelFetch(id: 1))
        transport.perform(.cancelFetch(id: 9))
        transport.perform(
            .fetch(id: 3, peer: NodeID(1), url: "\(server.url)/resource", offset: 5490, limit: 10))
        let seen = transport.next(2)
        #expect(
            seen == [
                .fetchFailed(id: 2, reason: "too many fetches"),
                .fetched(id: 3, offset: 5490, bytes: Array(resource[5490...]), isLast: true),
            ])
    }
}
