import Curl
import Platform
import Primitives
import Testing

@testable import PeerTransport

/// A transport with streams and one peer.
private final class Sender {
    let server: EchoServer
    let transport: InlinePeerTransport
    private var poller: Poller
    var path: String

    init(path: String = "/streamed", _ configure: (inout PeerTransport.Limits) -> Void = { _ in }) throws {
        var limits = PeerTransport.Limits()
        limits.streamsPerPeer = 2
        configure(&limits)
        (server, self.path) = (try EchoServer(), path)
        transport = try InlinePeerTransport(limits: limits, headers: ["X-Test: one"], files: ClientFiles())
        poller = try Poller()
        try transport.register(with: poller, token: 7)
        transport.perform(
            .setAddresses(
                peer: NodeID(1), authority: "peer.invalid:1",
                addresses: try SocketAddress.resolve("127.0.0.1:\(server.port)")))
    }

    func send(_ text: String, batch: UInt64 = 1) {
        transport.perform(
            .send(peer: NodeID(1), batch: batch, url: "http://peer.invalid:1" + path, body: Array(text.utf8)))
    }

    func reports(_ count: Int = 1) -> [PeerReport] {
        var (ready, polled, all): ([Poller.Ready], [PeerReport], [PeerReport]) = ([], [], [])
        let end = Clock.now() + .seconds(20)
        while all.count < count, Clock.now() < end {
            poller.wait(until: min(end, transport.deadline), into: &ready)
            transport.poll(into: &polled)
            all += polled
        }
        return all
    }

    func failureReachedPeer() -> Bool? {
        let reports = reports()
        guard reports.count == 1, case .failed(_, 1, _, let reached) = reports[0] else { return nil }
        return reached
    }

    func exchange(_ text: String) -> String {
        send(text)
        let reports = reports()
        guard reports.count == 1, case .responded(_, _, 200, let body) = reports[0] else {
            return "\(reports)"
        }
        return String(decoding: body, as: UTF8.self)
    }

    /// Sends `text` until it travels on a stream, and returns that response.
    @discardableResult func streamed(_ text: String = "") throws -> String {
        let end = Clock.now() + .seconds(20)
        while Clock.now() < end {
            let response = exchange(text)
            if response.hasPrefix("stream ") { return response }
        }
        throw CancellationError()
    }

    /// Sends `text` on a stream, without waiting. It follows the transfer that begins each second.
    func sendOnStream(_ text: String) throws {
        try streamed()
        while exchange("").hasPrefix("stream ") {}
        send(text)
    }
}

@Suite(.timeLimit(.minutes(1))) struct PeerStreamTests {
    @Test func `only a busy peer gets a stream, which carries the current headers`() throws {
        let sender = try Sender()
        for _ in 0..<30 { #expect(sender.exchange("a") == "transfer peer.invalid:1 one a") }
        #expect(try sender.streamed("a") == "stream peer.invalid:1 one a")
        sender.transport.perform(.setHeaders(headers: ["X-Test: two"]))
        let large = String(repeating: "x", count: 128 << 10)
        #expect(try sender.streamed(large) == "stream peer.invalid:1 two " + large)
        #expect(sender.exchange(large + "x").hasPrefix("transfer "))
    }

    @Test func `concurrent batches each get their own response, on few connections`() throws {
        let sender = try Sender(path: "/x")
        let end = Clock.now() + .seconds(20)
        var rounds = 100
        while rounds > 0, Clock.now() < end {
            if sender.server.accepted.now >= 6 { rounds -= 1 }
            for batch in UInt64(1)...6 { sender.send("\(batch)", batch: batch) }
            let reports = sender.reports(6)
            for batch in UInt64(1)...6 {
                let body = Array("\(batch)".utf8)
                #expect(reports.contains(.responded(peer: NodeID(1), batch: batch, status: 200, body: body)))
            }
        }
        #expect(sender.server.accepted.now == 6)
    }

    @Test func `a batch whose stream breaks is sent again, and the stream is replaced`() throws {
        let sender = try Sender()
        try sender.sendOnStream("break")
        let body = Array("transfer peer.invalid:1 one break".utf8)
        #expect(sender.reports() == [.responded(peer: NodeID(1), batch: 1, status: 200, body: body)])
        try sender.streamed()
    }

    @Test(arguments: ["stalls", "stops", "is removed"])
    func `an unanswered batch counts as possibly delivered`(peer: String) throws {
        let sender = try Sender()
        try sender.sendOnStream("ignore")
        if peer == "stops" { sender.server.stop() }
        if peer == "is removed" { sender.transport.perform(.forget(NodeID(1))) }
        #expect(sender.failureReachedPeer() == true)
    }

    @Test func `a peer that sends chunked responses gets no second stream`() throws {
        let sender = try Sender(path: "/stream")
        let end = Clock.now() + .milliseconds(2_500)
        while Clock.now() < end { #expect(sender.exchange("").hasPrefix("piece 0")) }
        #expect(sender.server.accepted.now == 2)
    }

    @Test func `an old stream is replaced`() throws {
        let sender = try Sender { $0.streamLifetime = .milliseconds(500) }
        let end = Clock.now() + .seconds(20)
        while sender.server.accepted.now < 3, Clock.now() < end { try sender.streamed() }
        #expect(sender.server.accepted.now >= 3)
    }

    @Test func `a stream outlasts changes of the query`() throws {
        let sender = try Sender()
        for path in ["/streamed", "/streamed?behind=2", "/streamed?behind=3"] {
            sender.path = path
            try sender.streamed()
        }
        #expect(sender.server.accepted.now == 2)
    }

    @Test func `a batch for a peer that has closed its stream is certainly undelivered`() throws {
        let sender = try Sender()
        try sender.streamed()
        sender.server.stop()
        sender.send("")
        #expect(sender.failureReachedPeer() == false)
    }

    @Test func `a response head is parsed only when it is complete`() throws {
        let head = Array("HTTP/1.1 421 No\r\ncontent-LENGTH: 12\r\nConnection: close\r\n\r\n".utf8)
        for count in head.indices { #expect(try StreamResponseHead.parse(Array(head[..<count])) == nil) }
        #expect(
            try StreamResponseHead.parse(head + [10])
                == StreamResponseHead(status: 421, body: head.count..<head.count + 12, closesConnection: true)
        )
        #expect(try StreamResponseHead.parse(Array("HTTP/1.1 204 \r\n\r\n".utf8))?.body == 17..<17)
    }

    @Test(arguments: [
        "HTTP/1.0 204 \r\n", "HTTP/1.1 100 \r\n", "HTTP/1.1 2\r\n", "HTTP/1.1 200 \r\n", "HTTP/1.1 204 \n",
        "",
        "HTTP/1.1 200 \r\nContent-Length: -1\r\n",
        "HTTP/1.1 200 \r\nContent-Length: 99999999999999999999\r\n",
        "HTTP/1.1 200 \r\nContent-Length: 1\r\nContent-Length: 2\r\n",
        "HTTP/1.1 200 \r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n",
        "HTTP/1.1 204 \r\n" + String(repeating: "A: b\r\n", count: 1_400),
    ])
    func `other framing is unsupported`(head: String) {
        #expect(throws: StreamResponseHead.Unsupported.self) {
            try StreamResponseHead.parse(Array((head + "\r\n").utf8))
        }
    }
}
