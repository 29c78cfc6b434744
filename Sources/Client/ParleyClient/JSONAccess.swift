// Lenient accessors for responses: a field that is missing or has another type is nil.

public import JSON
import Primitives

extension JSONValue {
    /// Returns a string field.
    public func text(_ name: String) -> String? { self[name]?.string }
    /// Returns an unsigned integer field.
    public func number(_ name: String) -> UInt64? { self[name]?.unsigned }
    /// Returns the elements of an array field.
    public func items(_ name: String) -> [JSONValue]? { self[name]?.elements }

    /// Returns bytes as the API encodes them: text in `name`, or base64 in `name_b64`.
    public func bytes(_ name: String) -> [UInt8]? {
        if let text = text(name) { return Array(text.utf8) }
        return text(name + "_b64").flatMap { Base64.decode(Array($0.utf8)) }
    }

    /// Returns a required integer field.
    func requiredNumber(_ name: String, in response: ParleyResponse) throws(ClientError) -> UInt64 {
        guard let number = number(name) else {
            throw .malformed("the numeric field \"\(name)\" is missing", response.endpoint)
        }
        return number
    }
}

extension ParleyResponse {
    /// Parses the body as JSON. If a task's payload has a number that `JSONValue` can't hold, payloads are
    /// left out.
    public func json() throws(ClientError) -> JSONValue {
        do throws(JSONError) {
            if let json = try? JSONValue(parsing: body) { return json }
            var reader: JSONReader = try JSONReader(body)
            let json: JSONValue = try reader.valueWithoutPayloads()
            try reader.finish()
            return json
        } catch {
            throw .malformed("\(error)", endpoint)
        }
    }
}

extension Problem {
    /// Creates a problem that the client has found in a successful response.
    package init(status: Int, detail: String) {
        self.init(status: status, code: "", detail: detail, body: [])
    }

    /// Creates a `Problem` (error details) from an error response, even if its body is not JSON.
    public init(_ response: ParleyResponse) {
        let json = try? response.json()
        let status = response.status
        self.init(
            status: status, code: json?.text("code") ?? "",
            detail: json?.text("detail") ?? json?.text("title") ?? "", applied: json?.text("applied"),
            requestID: response.header("parley-request-id"), body: response.body,
            retryAfter: response.retryAfter)
    }
}

extension JSONReader {
    fileprivate mutating func valueWithoutPayloads() throws(JSONError) -> JSONValue {
        switch try peek() {
        case .object:
            var members: [JSONValue.Member] = []
            try beginObject()
            while let name = try nextName() {
                if name == "payload" {
                    _ = try raw()
                } else {
                    members.append(JSONValue.Member(name, try valueWithoutPayloads()))
                }
            }
            return .object(members)
        case .array:
            var elements: [JSONValue] = []
            try beginArray()
            while try nextElement() { elements.append(try valueWithoutPayloads()) }
            return .array(elements)
        default: return try value()
        }
    }
}
