// Requests, responses and the transport protocol, independent of any HTTP library.

public import Primitives

/// An HTTP request that can be sent to any node.
public struct ParleyRequest: Sendable {
    /// The HTTP method, such as `PUT`.
    public var method: String
    /// The path, percent-encoded, beginning with a slash.
    public var path: String
    /// The query parameters, not yet percent-encoded. A nil value gives a parameter without `=`.
    public var query: [(name: String, value: String?)]
    /// Additional header fields.
    public var headers: [(name: String, value: String)]
    /// The body; nil for none.
    public var body: [UInt8]?
    /// Whether a write may be retried after an unknown outcome, because applying it twice has the same effect
    /// as once.
    public var isIdempotent = false
    /// Whether the async client divides the request's timeout by `RenewalBudget`.
    var isRenewal: Bool = false
    /// The key of the write that this one repeats. Without it, the async client creates one.
    var idempotencyKey: String?

    /// Creates a request.
    public init(
        _ method: String, _ path: String, query: [(name: String, value: String?)] = [],
        headers: [(name: String, value: String)] = [], body: [UInt8]? = nil
    ) {
        self.method = method
        self.path = path
        self.query = query
        self.headers = headers
        self.body = body
    }

    /// Whether the method is neither `GET` nor `HEAD`.
    public var isWrite: Bool { method != "GET" && method != "HEAD" }

    func hasHeader(_ name: String) -> Bool { headers.contains { $0.name == name } }

    /// The request target: the path and the encoded query.
    public var target: String {
        var text = path
        for (index, pair) in query.enumerated() {
            text += index == 0 ? "?" : "&"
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
public struct ParleyResponse: Sendable {
    /// The status code.
    public var status: Int
    /// The header fields with their names in lower case.
    public var headers: [(name: String, value: String)]
    /// The body.
    public var body: [UInt8]
    /// The endpoint that responded.
    public var endpoint: Endpoint
    /// The key with which the async client sent the write.
    var idempotencyKey: String?

    /// Creates a response.
    public init(status: Int, headers: [(name: String, value: String)], body: [UInt8], endpoint: Endpoint) {
        self.status = status
        self.headers = headers
        self.body = body
        self.endpoint = endpoint
    }

    /// Returns the first header with this name, which must be in lower case.
    public func header(_ name: String) -> String? { headers.first { $0.name == name }?.value }

    /// Returns a header's value as an integer, ignoring quotation marks such as those of an `ETag`.
    public func integerHeader(_ name: String) -> UInt64? {
        header(name).flatMap { UInt64($0.filter { $0 != "\"" }) }
    }
}

/// The result of sending a request once to one endpoint.
public enum TransportResult: Sendable {
    /// A complete response was received.
    case answered(ParleyResponse)
    /// No complete response was received. `mayHaveArrived` is false only if the request can't have reached
    /// the node.
    case failed(reason: String, mayHaveArrived: Bool)
}

/// Sends one request to one endpoint, and never repeats a request that may have been executed.
public protocol Transport {
    /// Sends the request and waits up to `timeout` for the response, and up to `connectTimeout` for the
    /// connection.
    mutating func perform(
        _ request: ParleyRequest, at endpoint: Endpoint, timeout: Instant.TimeAmount,
        connectTimeout: Instant.TimeAmount
    ) -> TransportResult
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
