import Primitives
import Reservations
import Testing
import Transport

/// The client side of a connection, which writes HTTP/2 frames without compression.
private final class Client {
    private let connection = GRPCConnection(
        budget: GRPCBudget(
            maxMessageBytes: 100, maxBodyBytes: 100, maxStreams: 100_000, buffers: BufferBudget()),
        keptHeaders: ["token"], callerHeaders: 1)
    private var nextID: UInt32 = 1
    var now = Instant.zero

    init() {
        let emptySettings: [UInt8] = [0, 0, 0, 4, 0, 0, 0, 0, 0]
        connection.receive(Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + emptySettings, at: now)
    }

    deinit { connection.close() }

    /// Starts calls, and returns those that reach the application.
    func call(_ count: Int, method: String = "/KV/Put", token: String = "a") -> [GRPCStream] {
        let fields = [
            (":method", "POST"), (":scheme", "http"), (":authority", "n1"), (":path", method),
            ("content-type", "application/grpc"), ("token", token),
        ]
        func literal(_ text: String) -> [UInt8] { [UInt8(text.utf8.count)] + text.utf8 }
        let block: [UInt8] = fields.flatMap { [0] + literal($0) + literal($1) }
        let headersThatEndTheStream: [UInt8] = [0, 0, UInt8(block.count), 1, 5]
        for _ in 0..<count {
            let id = withUnsafeBytes(of: nextID.bigEndian) { Array($0) }
            nextID += 2
            connection.receive(headersThatEndTheStream + id + block, at: now)
        }
        return connection.takeEvents().compactMap {
            if case .opened(let stream) = $0 { stream } else { nil }
        }
    }

    func finish(_ streams: some Sequence<GRPCStream>, isExcess: Bool = false) {
        var status = GRPCStatus(code: isExcess ? 14 : 0)
        status.isExcess = isExcess
        for stream in streams { stream.finish(status) }
        _ = output()
    }

    func output() -> [UInt8] {
        var bytes: [UInt8] = []
        _ = connection.takeOutput(into: &bytes, limit: .max)
        return bytes
    }

    /// Has the application shed one call, and returns the others, which are still open.
    func overload(open count: Int) -> ArraySlice<GRPCStream> {
        let streams = call(count + 1)
        finish(streams.prefix(1), isExcess: true)
        return streams.dropFirst()
    }
}

@Suite struct CallLimitTests {
    private let client = Client()

    @Test func `after a call is shed, a new one needs the place of a served one`() {
        let open = client.overload(open: 5)
        #expect(client.call(3).isEmpty)
        #expect(!client.output().isEmpty)
        client.finish(open.prefix(2))
        #expect(client.call(10).map(\.earlierRejections) == [3, 0])
    }

    @Test func `rejections are not charged to another caller, or to a later burst`() {
        let open = client.overload(open: 5)
        #expect(client.call(3).isEmpty)
        #expect(client.call(1, token: "b").map(\.earlierRejections) == [0])
        client.finish(open)
        client.now = .zero + .seconds(15)
        #expect(client.call(1).map(\.earlierRejections) == [0])
    }

    @Test func `a shed call frees no place`() {
        client.finish(client.overload(open: 5).prefix(2), isExcess: true)
        #expect(client.call(3).isEmpty)
    }

    @Test func `the limit grows by one for eight successes`() {
        client.finish(client.overload(open: 20).prefix(16))
        #expect(client.call(30).count == 18)
    }

    @Test func `other methods and callers are not limited`() {
        _ = client.overload(open: 5)
        #expect(client.call(20, method: "/Lease/LeaseKeepAlive").count == 20)
        #expect(client.call(20, token: "b").count == 20)
        #expect(client.call(1).isEmpty)
    }

    @Test func `one call is always allowed`() {
        _ = client.overload(open: 0)
        #expect(client.call(5).count == 1)
    }

    @Test func `the limit ends two seconds after the last shed call`() {
        let open = client.overload(open: 5)
        client.now = .zero + .seconds(1)
        #expect(client.call(1).isEmpty)
        client.finish(open.prefix(1), isExcess: true)
        client.now = .zero + .milliseconds(2_999)
        #expect(client.call(1).isEmpty)
        client.now = .zero + .seconds(3)
        #expect(client.call(20).count == 20)
    }

    @Test(arguments: [(249, 2), (250, 20)])
    func `the limit ends when an idle client has paused`(milliseconds: Int, accepted: Int) {
        client.finish(client.overload(open: 2))
        client.now = .zero + .milliseconds(milliseconds)
        #expect(client.call(20).count == accepted)
    }
}
