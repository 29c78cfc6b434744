// Writes the parameters of requests, and reads the fields of responses.

package import JSON
import Primitives

/// A JSON object from a node. Its accessors throw if a field is missing.
struct Fields {
    let json: JSONValue
    let endpoint: Endpoint

    func text(_ name: String) throws -> String { try require(json.text(name), name) }
    func number(_ name: String) throws -> UInt64 { try require(json.number(name), name) }
    func count(_ name: String) throws -> Int { Int(clamping: try number(name)) }
    func bytes(_ name: String) throws -> [UInt8] { try require(json.bytes(name), name) }

    /// Returns a nested object; nil if it is missing or null.
    func object(_ name: String) -> Fields? {
        json[name].flatMap { $0.members == nil ? nil : Fields(json: $0, endpoint: endpoint) }
    }

    /// Returns the objects of an array, which may be missing.
    func objects(_ name: String) -> [Fields] {
        (json.items(name) ?? []).map { Fields(json: $0, endpoint: endpoint) }
    }

    func require<Field>(_ field: Field?, _ name: String) throws -> Field {
        guard let field else {
            throw ClientError.malformed("the field \"\(name)\" is missing or invalid", endpoint)
        }
        return field
    }
}

extension ParleyResponse {
    func object() throws -> Fields { Fields(json: try json(), endpoint: endpoint) }
}

extension ParleyRequest {
    /// Creates a request with a JSON object as its body.
    init(_ method: String, _ path: String, json members: (inout JSONWriter) -> Void) {
        self.init(
            method, path, headers: [("Content-Type", "application/json")], body: jsonObject(members))
    }

    /// Adds a query parameter, unless its value is nil.
    mutating func add(_ name: String, _ value: String?) {
        if let value { query.append((name, value)) }
    }

    /// Returns a POST that is safe to repeat, so that the cluster need not store an idempotency key.
    static func idempotentPost(_ path: String, token: UInt64? = nil, body: [UInt8] = []) -> ParleyRequest {
        var request = ParleyRequest("POST", path, body: body)
        request.add("token", token?.description)
        request.isIdempotent = true
        return request
    }
}

package func jsonObject(_ members: (inout JSONWriter) -> Void) -> [UInt8] {
    var writer = JSONWriter()
    writer.beginObject()
    members(&writer)
    writer.endObject()
    return writer.take()
}

extension JSONWriter {
    /// Writes an array of elements that are already JSON.
    mutating func rawArray(_ elements: [[UInt8]]) {
        beginArray()
        for element in elements { raw(element) }
        endArray()
    }
}

extension Duration {
    /// The duration as the value of a query parameter.
    var parameter: String { "\(span.milliseconds)ms" }
}

extension Instant.TimeAmount {
    var duration: Duration { .nanoseconds(nanoseconds) }
}
