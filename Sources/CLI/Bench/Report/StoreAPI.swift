import JSON

/// The requests that both systems are compared by. Keys and values need no escaping in URLs or JSON.
protocol StoreAPI {
    func put(_ key: String, _ value: [UInt8]) -> BenchRequest
    func putAll(_ keys: [String], _ value: [UInt8]) -> BenchRequest
    /// A put that applies only if the key was last changed at `revision`, or is absent if that is 0.
    func swap(_ key: String, _ value: [UInt8], revision: UInt64) -> BenchRequest
    func get(_ key: String, isStale: Bool) -> BenchRequest
    func range(from start: String, to end: String) -> BenchRequest
    func delete(from start: String, to end: String) -> BenchRequest

    /// The key's revision after a swap; nil if the swap did not apply.
    func swappedRevision(_ connection: BenchConnection) -> UInt64?
    /// Watches the keys on one stream, and returns once the server has confirmed the watches.
    func watch(_ keys: [String], on connection: BenchConnection) throws
    /// Consumes the received part of a watch stream, and returns the number of events in it.
    func takeEvents(from connection: BenchConnection) throws -> Int
}

/// Parley's own HTTP API.
struct NativeStoreAPI: StoreAPI {
    func put(_ key: String, _ value: [UInt8]) -> BenchRequest {
        BenchRequest(method: "PUT", path: "/kv/" + key, body: value)
    }

    func putAll(_ keys: [String], _ value: [UInt8]) -> BenchRequest {
        let text = String(decoding: value, as: UTF8.self)
        return .posting(keys.map { #"{"put":{"key":"\#($0)","value":"\#(text)"}}"# }, as: "then", to: "/txn")
    }

    func swap(_ key: String, _ value: [UInt8], revision: UInt64) -> BenchRequest {
        put(key + (revision == 0 ? "?if_absent" : "?if_rev=\(revision)"), value)
    }

    func get(_ key: String, isStale: Bool) -> BenchRequest {
        BenchRequest(method: "GET", path: "/kv/" + key + (isStale ? "?consistency=stale" : ""))
    }

    func range(from start: String, to end: String) -> BenchRequest {
        BenchRequest(method: "GET", path: "/kv?start=\(start)&end=\(end)")
    }

    func delete(from start: String, to end: String) -> BenchRequest {
        BenchRequest(method: "DELETE", path: "/kv?start=\(start)&end=\(end)")
    }

    func swappedRevision(_ connection: BenchConnection) -> UInt64? {
        (try? JSONValue(parsing: connection.body))?["revision"]?.unsigned
    }

    func watch(_ keys: [String], on connection: BenchConnection) throws {
        let request: BenchRequest =
            keys.count == 1
            ? BenchRequest(method: "GET", path: "/watch?key=" + keys[0])
            : .posting(keys.map { #"{"key":"\#($0)"}"# }, as: "watches", to: "/watch")
        try connection.call(request) { connection.parser.status == 200 }
    }

    func takeEvents(from connection: BenchConnection) -> Int {
        defer { connection.discardBody(first: connection.body.count) }
        return connection.body.reduce(0) { $0 &+ ($1 == Dataset.valueMarker ? 1 : 0) }
    }
}

extension BenchRequest {
    /// A POST of a JSON object with one member, which is an array of these JSON texts.
    static func posting(_ elements: [String], as name: String, to path: String) -> BenchRequest {
        BenchRequest(path: path, body: Array(#"{"\#(name)":[\#(elements.joined(separator: ","))]}"#.utf8))
    }
}
