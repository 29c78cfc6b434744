// Requests, responses and the transport protocol, independent of any HTTP library.

public import Primitives

/// An HTTP request that can be sent to any node.
public struct Call: Sendable {
    /// The HTTP method, such as `PUT`.
    public var method: String
    /// The path, percent-encoded, beginning with a slash.
    public var path: String
    /// The query parameters, not yet percent-encoded. A nil value gives a parameter without `=`.
    public var query: [(name: String, value: String?)]
    /// Additional header fields.
    public var fields: [(name: String, value: String)]
    /// The body; nil for none.
    public var body: [UInt8]?
    /// Whether a write may be retried after an unknown outcome, because applying it twice has the same effect
    /// as once.
    public var mayRepeat = false

    /// Creates a request.
    public init(
        _ method: String, _ path: String, query: [(name: String, value: String?)] = [],
        fields: [(name: String, value: String)] = [], body: [UInt8]? = nil
    ) {
        self.method = method
        self.path = path
        self.query = query
        self.fields = fields
        self.body = body
    }

    /// Whether the method is neither `GET` nor `HEAD`.
    public var isWrite: Bool { method != "GET" && method != "HEAD" }

    /// The request target: the path and the encoded query.
    public var target: String {
        var text = path
        for (place, pair) in query.enumerated() {
            text += place == 0 ? "?" : "&"
            text += percentEncoded(pair.name.rawBytes)
            if let value = pair.value { text += "=" + percentEncoded(value.rawBytes) }
        }
        return text
    }

    /// Returns the path of a key. Slashes are kept; the segments `.` and `..` are encoded, because HTTP
    /// clients and proxies would remove them.
    public static func keyPath(_ key: [UInt8]) -> String {
        var segments: [String] = []
        for segment in key.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) {
            switch String(decoding: segment, as: UTF8.self) {
            case ".": segments.append("%2E")
            case "..": segments.append("%2E%2E")
            default: segments.append(percentEncoded(Array(segment)))
            }
        }
        return "/kv/" + segments.joined(separator: "/")
    }
}

/// A node's HTTP response.
public struct Answer: Sendable {
    /// The status code.
    public var status: Int
    /// The header fields with their names in lower case.
    public var fields: [(name: String, value: String)]
    /// The body.
    public var body: [UInt8]
    /// The endpoint that responded.
    public var endpoint: Endpoint

    /// Creates a response.
    public init(status: Int, fields: [(name: String, value: String)], body: [UInt8], endpoint: Endpoint) {
        self.status = status
        self.fields = fields
        self.body = body
        self.endpoint = endpoint
    }

    /// Returns the first header with this name, which must be in lower case.
    public func field(_ name: String) -> String? { fields.first { $0.name == name }?.value }

    /// Returns a header's value as an integer, ignoring quotation marks such as those of an `ETag`.
    public func number(_ name: String) -> UInt64? {
        field(name).flatMap { UInt64($0.filter { $0 != "\"" }) }
    }
}

/// The result of sending a request once to one endpoint.
public enum Attempt: Sendable {
    /// A complete response was received.
    case answered(Answer)
    /// No complete response was received. `mayHaveArrived` is false only if the request can't have reached
    /// the node.
    case failed(reason: String, mayHaveArrived: Bool)
}

/// Sends one request to one endpoint, without following redirects or retrying.
public protocol Transport {
    /// Sends the request and waits up to `timeout` for the response, and up to `connectTimeout` for the
    /// connection.
    mutating func perform(
        _ call: Call, at endpoint: Endpoint, timeout: Instant.Span, connectTimeout: Instant.Span
    ) -> Attempt
}

/// Encodes all bytes except the unreserved characters (RFC 3986, section 2.3) as `%XX`.
public func percentEncoded(_ bytes: [UInt8]) -> String {
    let digits = Array("0123456789ABCDEF".utf8)
    var text: [UInt8] = []
    text.reserveCapacity(bytes.count)
    for byte in bytes {
        switch byte {
        case 48...57, 65...90, 97...122, 45, 46, 95, 126: text.append(byte)
        default: text.append(contentsOf: [37, digits[Int(byte >> 4)], digits[Int(byte & 15)]])
        }
    }
    return String(decoding: text, as: UTF8.self)
}
