import JSON
import Primitives
import Store
import Testing

@testable import EtcdAPI

@Suite struct CodingTests {
    private func fields(_ writer: inout MessageWriter) {
        writer.bytes(1, "key", [0, 255])
        writer.int64(3, "limit", -2)
        writer.int64(4, "revision", 0)
        writer.bool(8, "keys_only", true)
        writer.choice(5, "sort_order", 2, of: ["NONE", "ASCEND", "DESCEND"])
    }

    @Test func `only a very large line of a gateway stream is split`() {
        let wrapper = "{\"result\":}\n".utf8.count
        #expect(GatewayFormat.chunks(ofLine: [49]).map(\.count) == [wrapper + 1])
        let chunks = GatewayFormat.chunks(ofLine: [UInt8](repeating: 49, count: 9 << 20))
        #expect(chunks.map(\.count) == [wrapper - 2, 8 << 20, 1 << 20, 2])
    }

    @Test func `one definition gives protobuf and JSON without zero values`() {
        let negative: [UInt8] = [0xfe] + repeatElement(0xff, count: 8) + [1]
        #expect(MessageWriter.encode(.protobuf, fields) == [10, 2, 0, 255, 24] + negative + [64, 1, 40, 2])
        #expect(
            String(decoding: MessageWriter.encode(.json, fields), as: UTF8.self)
                == #"{"key":"AP8=","limit":"-2","keys_only":true,"sort_order":"DESCEND"}"#)
    }

    @Test(arguments: [0, 125, 126, 16_380, 16_381, 2_100_000])
    func `a nested message has the right length prefix`(size: Int) throws {
        let value = [UInt8](repeating: 7, count: size)
        let bytes = MessageWriter.encode(.protobuf) { $0.message(2, "m") { $0.bytes(1, "v", value) } }
        #expect(try MessageReader(bytes, .protobuf).message(2, "m")?.bytes(1, "v") == value)
        let declared = MessageWriter.encode(.protobuf) {
            $0.message(2, "m", minBytes: size) { $0.bytes(1, "v", value) }
        }
        #expect(declared == bytes)
    }

    @Test func `the last of repeated fields counts, and numbers that are 64 apart differ`() throws {
        let bytes = MessageWriter.encode(.protobuf) { writer in
            writer.uint64(1, "a", 5)
            writer.uint64(1, "a", 6)
            writer.uint64(65, "b", 7)
        }
        let reader = try MessageReader(bytes, .protobuf)
        let values: [UInt64] = try [1, 65, 129, 2].map { try reader.uint64($0, "") }
        #expect(values == [6, 7, 0, 0])
        #expect(try reader.count(1, "a") == 2)
    }

    @Test func `JSON accepts camel case, null, and numbers as strings`() throws {
        let text = #"{"key":"YQ==","rangeEnd":"Yg==","limit":"3","revision":null,"sort_target":4,"other":1}"#
        let read = try RangeRequest(MessageReader(Array(text.utf8), .json)).read
        #expect(read.range == KeyRange(start: [97], end: [98]))
        #expect(read.limit == 3 && read.revision == nil && read.sortTarget == .value)
    }

    @Test func `repeated enums may be packed or not`() throws {
        for bytes: [UInt8] in [[42, 2, 0, 1], [40, 0, 40, 1]] {
            #expect(try MessageReader(bytes, .protobuf).choices(5, "filters", of: ["A", "B"]) == [0, 1])
        }
    }

    @Test func `a stream's body is split into its JSON values`() throws {
        let messages = try GatewayFormat.messages(in: Array("{\"ID\":1}{\"a\":\"}\"}\n {}\r\n".utf8))
        #expect(
            messages.map { String(decoding: $0, as: UTF8.self) } == ["{\"ID\":1}", "{\"a\":\"}\"}", "{}"])
        #expect(throws: EtcdError.self) { try GatewayFormat.messages(in: Array("{}{bad".utf8)) }
    }

    @Test func `deep nesting is refused`() {
        var bytes: [UInt8] = []
        for _ in 0..<500 {
            bytes = MessageWriter.encode(.protobuf) {
                $0.message(2, "success") { $0.bytes(4, "txn", bytes + [8 << 3, 0]) }
            }
        }
        #expect(throws: EtcdError.tooManyOperations) { try TxnRequest(MessageReader(bytes, .protobuf)) }
    }

    @Test(arguments: [MessageEncoding.protobuf, .json])
    func `a damaged transaction is refused, or is one that the store can decode`(encoding: MessageEncoding)
        throws
    {
        let valid = MessageWriter.encode(encoding) { writer in
            writer.messages(1, "compare", [0]) { writer, _ in writer.bytes(3, "key", [1]) }
            writer.messages(2, "success", [0, 1]) { writer, number in
                writer.message(number == 0 ? 1 : 2, number == 0 ? "request_range" : "request_put") {
                    if number == 0 { fields(&$0) } else { $0.bytes(1, "key", [2]) }
                }
            }
        }
        var (random, accepted) = (SeededRandom(seed: 37), 0)
        for _ in 0..<3_000 {
            var bytes = valid
            for _ in 0...random.next(below: 3) {
                bytes[Int(random.next(below: UInt64(bytes.count)))] = UInt8(random.next(below: 256))
            }
            if random.next(below: 4) == 0 { bytes.removeLast(Int(random.next(below: 9))) }
            guard let transaction = try? TxnRequest(MessageReader(bytes, encoding)).transaction else {
                continue
            }
            accepted += 1
            var writer = ByteWriter()
            transaction.encode(into: &writer)
            var reader = ByteReader(writer.take())
            #expect(try RangeTransaction(reading: &reader) == transaction)
        }
        #expect((1..<3_000).contains(accepted))
    }
}
