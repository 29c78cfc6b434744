// Parsing of client credentials.

package import HTTP
import JSON
package import Primitives
package import Store

/// The credentials that a request presents.
package enum Credentials: Sendable {
    /// No credentials.
    case none
    /// A bearer token's ID and secret.
    case token(id: String, secret: Redacted)
    /// A user name and password.
    case password(user: String, Redacted)
    /// Credentials that cannot be parsed.
    case malformed
}

extension Credentials {
    /// Parses the token of an etcd or Consul client, which may omit the `Bearer` scheme.
    package init(bearerToken token: [UInt8]) {
        self = TokenFormat.parse(token.dropFirst(token.starts(with: "Bearer ".utf8) ? 7 : 0))
    }
}

/// The text format of a token: `parley-<id>-<secret>`.
package enum TokenFormat {
    package static func text(id: String, secret: String) -> String { "parley-\(id)-\(secret)" }

    private static let prefix = Array("parley-".utf8)

    /// Parses a bearer token. It works on bytes because it runs for every request, and splitting a `String`
    /// is ten times slower.
    fileprivate static func parse(_ text: ArraySlice<UInt8>) -> Credentials {
        guard text.starts(with: prefix) else { return .malformed }
        let rest = text.dropFirst(prefix.count)
        let dash = UInt8(ascii: "-")
        guard let end = rest.firstIndex(of: dash) else { return .malformed }
        let (id, secret) = (rest[..<end], rest[(end + 1)...])
        guard !id.isEmpty, !secret.isEmpty, !secret.contains(dash) else { return .malformed }
        return .token(id: String(decoding: id, as: UTF8.self), secret: Redacted(Array(secret)))
    }
}

extension HTTPAPI {
    /// Returns the credentials in the `Authorization` header, or in the body of a login request.
    package func credentials(of request: HTTP.Request, on route: RouteIndex) -> Credentials {
        let found = credentials(inHeadOf: request)
        if case .none = found, route.entry.name == Self.login { return credentials(inLogin: request) }
        return found
    }

    /// The credentials in `Authorization`.
    package func credentials(inHeadOf request: HTTP.Request) -> Credentials {
        guard let field = request.field("authorization") else { return .none }
        guard let space = field.firstIndex(of: UInt8(ascii: " ")) else { return .malformed }
        let rest = field[space...].drop { $0 == UInt8(ascii: " ") }
        switch String(decoding: field[..<space], as: UTF8.self).lowercased() {
        case "bearer": return TokenFormat.parse(rest)
        case "basic":
            // Basic credentials are Base64 (RFC 7617, section 2). Wrap them in quotes to reuse the JSON
            // reader's Base64 decoder.
            var reader = try? JSONReader([0x22] + rest + [0x22])
            guard let bytes = try? reader?.base64(), let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
            else {
                return .malformed
            }
            return .password(
                user: String(decoding: bytes[..<colon], as: UTF8.self), Redacted(Array(bytes[(colon + 1)...]))
            )
        default: return .malformed
        }
    }

    /// The name of the login route, whose request body may hold a password.
    static let login = "login"

    /// The largest body that is parsed for a client that is not authenticated.
    private static let maxAnonymousBody = 16 << 10

    /// Rejects a large body on the routes that must parse the body before the client is authenticated.
    func limitAnonymousBody(of request: HTTP.Request, on entry: RouteEntry) throws(Problem) {
        guard request.body.count > Self.maxAnonymousBody,
            entry.authorization == .anonymous || entry.name == Self.login
        else { return }
        throw Problem(
            .contentTooLarge, "the body of \(entry.pattern) must be at most \(Self.maxAnonymousBody) bytes")
    }

    /// Whether the route serves this method without credentials. `HEAD /leader` is public because load
    /// balancers probe it, and it reveals less than the public `/health`.
    package static func isPublic(_ method: HTTP.Method, _ route: RouteIndex) -> Bool {
        route.entry.authorization == .anonymous || method == .head && route == RouteID.leader.index
    }

    /// Returns the request's timeout without reading its body.
    package func timeout(of request: HTTP.Request, on route: RouteIndex) -> Instant.TimeAmount {
        (try? timeout(Parameters(request.query, of: route.entry))) ?? settings.limits.timeout
    }

    private func credentials(inLogin request: HTTP.Request) -> Credentials {
        guard 1...Self.maxAnonymousBody ~= request.body.count,
            let json = try? JSONValue(parsing: request.body),
            let user = json["user"]?.string, let password = json["password"]?.string
        else { return .none }
        return .password(user: user, Redacted(Array(password.utf8)))
    }

    /// Checks the host and origin of a request to another API, and returns the origin if CORS allows it.
    package func allowedOrigin(of request: HTTP.Request) throws(Problem) -> String? {
        var traits = RequestTraits()
        try hosts.check(request, traits: &traits)
        return traits.allowedOrigin
    }

    /// Returns the response preferences needed to render a rejection.
    package func traits(of request: HTTP.Request) -> RequestTraits {
        var traits = RequestTraits()
        traits.read(from: request)
        traits.readDestination(of: request)
        // Called only to record the allowed CORS origin in `traits`. The host was already validated, so an
        // error can be ignored.
        try? hosts.check(request, traits: &traits)
        return traits
    }
}
