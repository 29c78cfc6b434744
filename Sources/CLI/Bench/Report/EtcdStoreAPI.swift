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
        return Protobuf.field(3, in: header.bytes)?.value
    }

    func watch(_ keys: [String], on connection: BenchConnection) throws {
        let body = keys.flatMap { Protobuf().message(1, Protobuf().text(1, $0)).framed }
        let request: BenchRequest = BenchRequest(
            path: "/etcdserverpb.Watch/Watch", body: body, staysOpen: true)
        try beginWatches(request, count: keys.count, on: connection)
    }

    /// Opens a watch stream, and returns once the server has confirmed its watches.
    func beginWatches(_ request: BenchRequest, count: Int, on connection: BenchConnection) throws {
        var created: Int = 0
        try connection.call(request) {
            try forEach(.created, on: connection) { _ in created += 1 }
            return created == count
        }
    }

    func takeEvents(from connection: BenchConnection) throws -> Int {
        var count: Int = 0
        try forEachEvent(on: connection) { _ in count += 1 }
        return count
    }

    func forEachEvent(on connection: BenchConnection, _ body: (ArraySlice<UInt8>) -> Void) throws {
        try forEach(.event, on: connection, body)
    }

    private enum WatchField: UInt64 {
        case created = 3
        case cancelReason = 6
        case event = 11
    }

    /// Consumes the complete messages of a watch stream, and visits one of their fields.
    private func forEach(
        _ visited: WatchField, on connection: BenchConnection, _ body: (ArraySlice<UInt8>) -> Void
    ) throws {
        var consumed: Int = 0
        while let message = Protobuf.firstMessage(in: connection.body[consumed...]) {
            consumed = message.endIndex
            for field in Protobuf.Fields(message) {
                if field.number == visited.rawValue { body(field.bytes) }
                guard field.number != WatchField.cancelReason.rawValue else {
                    throw connection.failure(String(decoding: field.bytes, as: UTF8.self))
                }
            }
        }
        connection.discardBody(first: consumed)
    }

    private func responseField(_ number: UInt64, _ connection: BenchConnection) -> Protobuf.Field? {
        Protobuf.field(number, in: Protobuf.firstMessage(in: connection.body[...]))
    }

    private func putOperation(_ key: String, _ value: [UInt8]) -> Protobuf {
        Protobuf().message(2, Protobuf().text(1, key).bytes(2, value))
    }

    private func call(_ path: String, _ message: Protobuf) -> BenchRequest {
        BenchRequest(path: path, body: message.framed)
    }
}
