import HTTP
import Reservations
import Testing
import Transport

@Suite struct MemoryTests {
    private func upload(_ length: Int, to path: String = "/x", _ field: String = "") -> String {
        "PUT \(path) HTTP/1.1\r\nHost: x\r\n\(field)Content-Length: \(length)\r\n\r\n"
    }

    private func status(_ client: Client) -> Substring { client.read { $0.contains("\r\n\r\n") }.prefix(12) }

    @Test(arguments: ioThreadCounts)
    func `a body is reserved from its head until its response`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(client.expects("/a?"))
        client.send(upload(500_000, to: "/wait"))
        #expect(server.reaches { _ in server.buffers.requests.used == 500_000 })
        _ = client.send([UInt8](repeating: 120, count: 500_000))
        #expect(server.reaches { $0.waiting == 1 } && server.buffers.requests.used == 500_000)
        server.order(.release)
        #expect(server.reaches { _ in server.buffers.requests.used == 0 })
    }

    @Test func `without memory for a connection, a client is rejected, but a peer is served`() throws {
        let server = try TestServer(reserve: .init { $0.hasPathPrefix("/peer") })
        server.buffers.connections.limit = 0
        let (client, peer) = (try Client(server), try Client(server))
        client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n")
        peer.send("GET /peer HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(status(client) == "HTTP/1.1 503" && status(peer) == "HTTP/1.1 200")
    }

    @Test func `without memory, a large body is rejected unread, but small ones and peers are served`() throws
    {
        let server = try TestServer(reserve: .init { $0.hasPathPrefix("/peer") })
        server.buffers.requests.limit = 0
        let (large, chunked) = (try Client(server), try Client(server))
        let (small, peer) = (try Client(server), try Client(server))
        large.send(upload(5_000, "Expect: 100-continue\r\n"))
        chunked.send("PUT /x HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n2000\r\n")
        chunked.send(String(repeating: "x", count: 0x2000))
        small.send(upload(1_000) + String(repeating: "x", count: 1_000))
        peer.send(upload(100_000, to: "/peer") + String(repeating: "x", count: 100_000))
        #expect(
            [large, chunked, small, peer].map(status).map { $0.suffix(3) } == ["503", "503", "200", "200"])
    }

    @Test func `a head that is kept without its body keeps no memory`() {
        let pool = BufferPool()
        var request = Request(method: .put, target: "/x", body: [1])
        var reservation = Reservation()
        reservation.hold(100_000, in: pool)
        request.reservation = reservation.token
        reservation.release()
        var head = request.replacingFields([("accept", "*/*")])
        request.body = []
        #expect(pool.used == 100_000)
        head.body = []
        withExtendedLifetime((request, head)) { #expect(pool.used == 0) }
    }

    @Test func `a stalled upload gives its memory to one that was rejected`() throws {
        let server = try TestServer()
        server.buffers.requests.limit = 1 << 20
        let (stalled, rejected) = (try Client(server), try Client(server))
        stalled.send(upload(800_000))
        #expect(server.reaches { _ in server.buffers.requests.used > 0 })
        rejected.send(upload(800_000))
        #expect(status(rejected) == "HTTP/1.1 503")
        #expect(server.reaches { _ in server.buffers.requests.used == 0 })
        #expect(status(stalled) == "HTTP/1.1 503")
    }

    @Test func `a pipeline without memory ends after the response in progress`() throws {
        let server = try TestServer()
        server.buffers.requests.limit = 0
        let client = try Client(server)
        client.send("GET /wait HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(server.reaches { $0.waiting == 1 })
        client.send(String(repeating: "GET /a HTTP/1.1\r\nHost: x\r\n\r\n", count: 1_000))
        #expect(server.reaches { $0.counters.bytesReceived > 28_000 })
        server.order(.release)
        let text = client.read { _ in false }
        #expect(text.contains("Connection: close") && text.hasSuffix("released|end"))
    }

    @Test(arguments: ioThreadCounts, ["keep-alive", "close"])
    func `output counts until the client has received it`(ioThreads: Int, connection: String) throws {
        let server = try TestServer(ioThreads: ioThreads)
        let client = try Client(server)
        client.send("GET /big?250000 HTTP/1.1\r\nHost: x\r\nConnection: \(connection)\r\n\r\n")
        #expect(server.reaches { _ in server.buffers.sockets.used > 0 })
        #expect(server.buffers.responses.used > 0)
        client.finishSending()
        #expect(client.countToEnd() > 250_000)
        #expect(server.reaches { _ in server.buffers.responses.used + server.buffers.sockets.used == 0 })
    }

    @Test(arguments: ioThreadCounts)
    func `while memory is short, a pipeline advances only as it is read`(ioThreads: Int) throws {
        let server = try TestServer(ioThreads: ioThreads)
        server.buffers.responses.limit = 0
        let client = try Client(server)
        client.send(String(repeating: "GET /big?50000 HTTP/1.1\r\nHost: x\r\n\r\n", count: 60))
        #expect(server.reaches { _ in server.buffers.sockets.used > 0 })
        #expect(server.now.counters.requests < 10)
        client.finishSending()
        #expect(client.countToEnd() > 60 * 50_000)
    }
}
