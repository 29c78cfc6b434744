import Primitives

/// etcd's gRPC API. The field numbers are those of its `rpc.proto`.
struct EtcdStoreAPI: StoreAPI {
    func put(_ key: String, _ value: [UInt8]) -> BenchRequest {
        call("/etcdserverpb.KV/Put", Protobuf().text(1, key).bytes(2, value))
    }

    func putAll(_ keys: [String], _ value: [UInt8]) -> BenchRequest {
        var transaction = Protobuf()
        for key in keys { transaction = transaction.message(2, putOperation(key, value)) }
        return call("/etcdserverpb.KV/Txn", transaction)
    }

    func swap(_ key: String, _ value: [UInt8], revision: UInt64) -> BenchRequest {
        let hasModRevision = Protobuf().number(2, 2).text(3, key).number(6, revision)
        return call(
            "/etcdserverpb.KV/Txn", Protobuf().message(1, hasModRevision).message(2, putOperation(key, value))
        )
    }

    func get(_ key: String, isStale: Bool) -> BenchRequest {
        call("/etcdserverpb.KV/Range", Protobuf().text(1, key).number(7, isStale ? 1 : 0))
    }

    func range(from start: String, to end: String) -> BenchRequest {
        call("/etcdserverpb.KV/Range", Protobuf().text(1, start).text(2, end))
    }

    func delete(from start: String, to end: String) -> BenchRequest {
        call("/etcdserverpb.KV/DeleteRange", Protobuf().text(1, start).text(2, end))
    }

    /// Returns a token for the user.
    func logIn(_ user: String, password: String, on connection: BenchConnection) throws -> String? {
        try connection.call(
            call("/etcdserverpb.Auth/Authenticate", Protobuf().text(1, user).text(2, password)))
        return responseField(2, connection).map { String(decoding: $0.bytes, as: UTF8.self) }
    }

    func swappedRevision(_ connection: BenchConnection) -> UInt64? {
        let succeeded = responseField(2, connection)?.value == 1
        guard succeeded, let header = responseField(1, connection) else { return nil }
        return Protobuf.Fields(header.bytes).first { $0.number == 3 }?.value
    }

    func watch(_ keys: [String], on connection: BenchConnection) throws {
        let body = keys.flatMap { Protobuf().message(1, Protobuf().text(1, $0)).framed }
        var created = 0
        try connection.call(BenchRequest(path: "/etcdserverpb.Watch/Watch", body: body, staysOpen: true)) {
            created += try take(.created, from: connection)
            return created == keys.count
        }
    }

    func takeEvents(from connection: BenchConnection) throws -> Int { try take(.event, from: connection) }

    private enum WatchField: UInt64 {
        case created = 3
        case cancelReason = 6
        case event = 11
    }

    /// Consumes the complete messages of a watch stream, and counts one of their fields.
    private func take(_ counted: WatchField, from connection: BenchConnection) throws -> Int {
        var (count, consumed) = (0, 0)
        while let message = Protobuf.firstMessage(in: connection.body[consumed...]) {
            consumed = message.endIndex
            for field in Protobuf.Fields(message) {
                if field.number == counted.rawValue { count += 1 }
                guard field.number != WatchField.cancelReason.rawValue else {
                    throw connection.failure(String(decoding: field.bytes, as: UTF8.self))
                }
            }
        }
        connection.discardBody(first: consumed)
        return count
    }

    private func responseField(_ number: UInt64, _ connection: BenchConnection) -> Protobuf.Field? {
        Protobuf.Fields(Protobuf.firstMessage(in: connection.body[...]) ?? []).first { $0.number == number }
    }

    private func putOperation(_ key: String, _ value: [UInt8]) -> Protobuf {
        Protobuf().message(2, Protobuf().text(1, key).bytes(2, value))
    }

    private func call(_ path: String, _ message: Protobuf) -> BenchRequest {
        BenchRequest(path: path, body: message.framed)
    }
}

/// A protobuf message with the two wire types that these calls use: varints and length-delimited fields.
private struct Protobuf {
    typealias Field = (number: UInt64, value: UInt64, bytes: ArraySlice<UInt8>)

    /// The fields of an encoded message, up to the first invalid one.
    struct Fields: Sequence, IteratorProtocol {
        private var reader: ByteReader

        init(_ message: ArraySlice<UInt8>) { reader = ByteReader(message) }

        mutating func next() -> Field? {
            guard let tag = try? reader.varint() else { return nil }
            if tag & 7 == 0, let value = try? reader.varint() { return (tag >> 3, value, []) }
            if tag & 7 == 2, let bytes = try? reader.sized() { return (tag >> 3, 0, bytes) }
            return nil
        }
    }

    private var writer = ByteWriter(capacity: 512)

    consuming func number(_ field: UInt64, _ value: UInt64) -> Protobuf {
        writer.varint(field << 3)
        writer.varint(value)
        return self
    }

    consuming func bytes(_ field: UInt64, _ value: [UInt8]) -> Protobuf {
        writer.varint(field << 3 | 2)
        writer.sized(value)
        return self
    }

    consuming func text(_ field: UInt64, _ value: String) -> Protobuf { bytes(field, Array(value.utf8)) }
    consuming func message(_ field: UInt64, _ value: Protobuf) -> Protobuf {
        bytes(field, value.writer.bytes)
    }

    /// The message with gRPC's prefix: a compression flag and a big-endian length.
    var framed: [UInt8] {
        var frame = ByteWriter(capacity: 5 + writer.count)
        frame.byte(0)
        frame.fixed(UInt32(writer.count).byteSwapped)
        frame.raw(writer.bytes)
        return frame.take()
    }

    /// The first message of a gRPC stream; nil if it is incomplete.
    static func firstMessage(in stream: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        let length = stream.dropFirst().prefix(4).reduce(0) { $0 << 8 | Int($1) }
        return stream.count >= 5 + length ? stream.dropFirst(5).prefix(length) : nil
    }
}
