/// An entry of the route table.
///
/// A pattern is a path whose segments are literals or captures. `{name}` captures one segment. `{name...}`
/// captures the rest of the path, including slashes, and must be last. A capture is never empty.
public struct Route<Handler: Sendable>: Sendable {
    /// The method that is routed.
    public let method: Method
    /// The pattern, which is also the route's name in documents and metrics.
    public let pattern: String
    /// The handler for matching requests.
    public let handler: Handler

    /// Creates a route.
    public init(_ method: Method, _ pattern: String, _ handler: Handler) {
        self.method = method
        self.pattern = pattern
        self.handler = handler
    }
}

/// The captured values of a pattern, percent-decoded once.
public struct Captures: Sendable {
    let names: [String]
    let values: [[UInt8]]

    /// The value of the capture with this name. Traps if the pattern has none, which is a programming error.
    public subscript(name: String) -> [UInt8] {
        guard let index = names.firstIndex(of: name) else {
            preconditionFailure("the route pattern has no capture named \(name)")
        }
        return values[index]
    }

    /// The first capture. Traps if the pattern has none.
    public var first: [UInt8] { values[0] }

    /// The second capture of a pattern; nil if it has only one.
    public var second: [UInt8]? { values.count > 1 ? values[1] : nil }
}

/// The result of routing a request.
public enum RouteMatch<Handler: Sendable>: Sendable {
    /// A route matches. `HEAD` uses the `GET` route unless it has its own.
    case found(Route<Handler>, Captures)
    /// The path matches a route but the method does not. Respond with 405 and this `Allow` header.
    case methodNotAllowed(allow: String)
    /// An `OPTIONS` request for a known path without an `OPTIONS` route. Respond with 204 and this `Allow`
    /// header.
    case options(allow: String)
    /// No pattern matches: 404.
    case notFound
    /// A capture's percent-encoding is malformed: 400. (A connection rejects such paths earlier.)
    case malformed
}

/// Matches requests against a route table.
///
/// Literals are compared with the raw path, without decoding, resolving `.` or `..`, or merging slashes, so a
/// path can't mean one route here and another to a proxy. Captures are then decoded once, so `%2F` inside a
/// capture is data. Every path is also served under `/api/v1`.
public struct Router<Handler: Sendable>: Sendable {
    /// The routes, in the order passed to the initializer.
    public let routes: [Route<Handler>]
    private let table: PathTable

    /// Builds the router. Traps if a pattern is malformed or a method is routed twice.
    public init(_ routes: [Route<Handler>]) {
        self.routes = routes
        table = PathTable(routes.map { ($0.method, $0.pattern) })
    }

    /// Finds the route for a method and raw path.
    public func match(_ method: Method, _ path: [UInt8]) -> RouteMatch<Handler> {
        switch table.match(method, path) {
        case .found(let index, let captures): .found(routes[index], captures)
        case .methodNotAllowed(let allow): .methodNotAllowed(allow: allow)
        case .options(let allow): .options(allow: allow)
        case .notFound: .notFound
        case .malformed: .malformed
        }
    }
}
