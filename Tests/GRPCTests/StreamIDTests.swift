import Primitives
import Reservations
import Testing
import Transport

@Suite struct StreamIDTests {
    @Test func `a connection serves the last stream ID, and does not reuse the first`() {
        let connection = GRPCConnection(
            budget: GRPCBudget(
                maxMessageBytes: 100, maxBodyBytes: 100, maxStreams: 100_000, buffers: BufferBudget()),
            keptHeaders: [], callerHeaders: 0)
        defer { connection.close() }
        let emptySettings: [UInt8] = [0, 0, 0, 4, 0, 0, 0, 0, 0]
        connection.receive(Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + emptySettings, at: .zero)
        let fields: [String] = [
            ":method", "POST", ":scheme", "http", ":authority", "n1", ":path", "/KV/Put", "content-type",
            "application/grpc",
        ]
        var block: [UInt8] = []
        for (index, text) in fields.enumerated() {
            if index.isMultiple(of: 2) { block.append(0) }
            block += [UInt8(text.utf8.count)] + Array(text.utf8)
        }
        /// Returns whether a call on this stream is served and gets a response.
        func call(on id: Int32) -> Bool {
            let headers: [UInt8] = [1, 5] + withUnsafeBytes(of: id.bigEndian) { Array($0) }
            connection.receive([0, 0, UInt8(block.count)] + headers + block, at: .zero)
            for case .opened(let stream) in connection.takeEvents() { stream.finish(GRPCStatus(code: 0)) }
            var output: [UInt8] = []
            _ = connection.takeOutput(into: &output, limit: .max)
            return output.indices.contains { output[$0...].starts(with: headers) }
        }
        #expect([1, .max - 2, .max, 1].map(call) == [true, true, true, false])
    }
}
