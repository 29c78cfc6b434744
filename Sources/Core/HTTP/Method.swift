/// A request method that the server knows (RFC 9110, section 9; RFC 5789 for PATCH). The connection itself
/// responds to any other method with 501.
public enum Method: UInt8, Sendable, Hashable, CaseIterable {
    /// Retrieves the resource.
    case get
    /// Like `get`, without the body.
    case head
    /// Creates or replaces the resource.
    case put
    /// Submits data to the resource.
    case post
    /// Deletes the resource.
    case delete
    /// Modifies part of the resource.
    case patch
    /// Lists the allowed methods.
    case options
    /// Requests an echo. It is routed like any other method and has no route, so the response is 405.
    case trace
    /// Requests a tunnel. The connection itself responds with 501.
    case connect

    /// The method as it appears in a request line.
    public var name: StaticString {
        switch self {
        case .get: "GET"
        case .head: "HEAD"
        case .put: "PUT"
        case .post: "POST"
        case .delete: "DELETE"
        case .patch: "PATCH"
        case .options: "OPTIONS"
        case .trace: "TRACE"
        case .connect: "CONNECT"
        }
    }
}

extension Method {
    /// Whether the method is read-only (RFC 9110, section 9.2.1).
    public var isSafe: Bool { self == .get || self == .head || self == .options || self == .trace }
}
