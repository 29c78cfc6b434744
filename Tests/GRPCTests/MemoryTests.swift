import Primitives
import Reservations
import Testing
import Transport

@Suite final class MemoryTests {
    private let buffers = BufferBudget()
    private let connection: GRPCConnection
    private var nextID: UInt32 = 1

    init() {
        buffers.requests.limit = 1 << 20
        connection = GRPCConnection(
            budget: GRPCBudget(
                maxMessageBytes: 1 << 20, maxBodyBytes: 100, maxStreams: 100, buffers: buffers),
            keptHeaders: [], callerHeaders: 0)
        connection.receive(
            Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + [0, 0, 0, 4, 0, 0, 0, 0, 0], at: .zero)
    }

    deinit { connection.close() }

    private func bytes(_ number: UInt32) -> [UInt8] { withUnsafeBytes(of: number.bigEndian) { Array($0) } }

    /// Begins a call whose message has `length` bytes, and sends a part of them.
    private func call(length: UInt32, sent: Int) -> GRPCStream? {
        let fields = [":method", "POST", ":path", "/KV/Put", "content-type", "application/grpc"]
        let block: [UInt8] = fields.enumerated().flatMap { index, text -> [UInt8] in
            (index.isMultiple(of: 2) ? [0] : []) + [UInt8(text.utf8.count)] + Array(text.utf8)
        }
        let data: [UInt8] = [0] + bytes(length) + [UInt8](repeating: 1, count: sent)
        for (kind, flags, payload) in [(UInt8(1), UInt8(4), block), (0, 0, data)] {
            let length = Array(bytes(UInt32(payload.count)).dropFirst())
            connection.receive(length + [kind, flags] + bytes(nextID) + payload, at: .zero)
        }
        nextID += 2
        for case .opened(let stream) in connection.takeEvents() { return stream }
        return nil
    }

    @Test func `a message is reserved until it is answered, and the answer until it is sent`() throws {
        let stream = try #require(call(length: 10_000, sent: 10_000))
        #expect(buffers.requests.used == 10_000)
        stream.send([UInt8](repeating: 1, count: 20_000))
        #expect(buffers.requests.used == 0 && buffers.responses.used > 20_000)
        var output: [UInt8] = []
        _ = connection.takeOutput(into: &output, limit: .max)
        #expect(buffers.responses.used == 0)
    }

    @Test func `a message without memory is rejected at its first bytes, and a stalled one yields`() throws {
        let stalled = try #require(call(length: 500_000, sent: 1))
        connection.resetStalledStreams(at: .zero)
        connection.resetStalledStreams(at: .zero + .seconds(3))
        #expect(stalled.isOpen && buffers.requests.used == 500_000)
        #expect(call(length: 500_000, sent: 1)?.isOpen == false && call(length: 10, sent: 10)?.isOpen == true)
        connection.resetStalledStreams(at: .zero + .seconds(4))
        #expect(!stalled.isOpen && buffers.requests.used == 0)
    }

    @Test func `incomplete small messages count together`() {
        buffers.requests.limit = 100_000
        let open = (0..<90).count { _ in call(length: 4_000, sent: 3_000)?.isOpen == true }
        #expect((10...33).contains(open))
        connection.close()
        #expect(buffers.requests.used == 0)
    }

    @Test func `a client that does not read gets few streams while responses exceed their memory`() {
        buffers.responses.limit = 10_000
        let served = (0..<50).count { _ in
            call(length: 1, sent: 1).map { $0.send([UInt8](repeating: 1, count: 3_000)) } != nil
        }
        #expect(served == 8)
    }
}
