// Parsing of client credentials.

package import Admission
package import HTTP
import JSON
package import Primitives
import Store

/// A credential in the body of a request.
enum BodyCredential: Sendable {
    /// A user and a password, which take the place of the `Authorization` header.
    case password
    /// An issuer's token, which may be larger than other bodies of anonymous clients.
    case webToken
}

extension HTTPAPI {
    /// Returns the credentials in the `Authorization` header, or in the body of a login request.
    package func credentials(of request: HTTP.Request, on route: RouteIndex) -> Credentials {
        let found = credentials(inHeadOf: request)
        guard route.entry.properties.credential == .password else { return found }
        return credentials(inLogin: request, header: found)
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

    /// The largest body that is parsed for a client that is not authenticated.
    private static let maxAnonymousBody = 16 << 10

    /// Rejects a large body on the routes that must parse the body before the client is authenticated.
    func limitAnonymousBody(of request: HTTP.Request, on entry: RouteEntry) throws(Problem) {
        guard request.body.count > Self.maxAnonymousBody,
            entry.authorization == .anonymous || entry.properties.credential != nil
        else { return }
        let limit: Int =
            Self.maxAnonymousBody + (entry.properties.credential == .webToken ? WebToken.maxBytes : 0)
        guard request.body.count > limit else { return }
        throw Problem(
            .contentTooLarge, "the body of \(entry.pattern) must be at most \(limit) bytes")
    }

    /// Whether the route serves this method without credentials. `HEAD /leader` is public because load
    /// balancers probe it, and it reveals less than the public `/health`.
    package static func isPublic(_ method: HTTP.Method, _ route: RouteIndex) -> Bool {
        route.entry.authorization == .anonymous || method == .head && route == .leader
    }

    /// Returns the request's timeout without reading its body.
    package func timeout(of request: HTTP.Request, on route: RouteIndex) -> Instant.TimeAmount {
        (try? timeout(Parameters(request.query, of: route.entry))) ?? settings.limits.timeout
    }

    /// The user in the body takes precedence, because a client may send its own token with every request.
    private func credentials(inLogin request: HTTP.Request, header: Credentials) -> Credentials {
        guard 1...Self.maxAnonymousBody ~= request.body.count,
            let json = try? JSONValue(parsing: request.body),
            let user = json["user"]?.string, !user.isEmpty, let password = json["password"]?.string
        else { return header }
        return .password(user: user, Redacted(Array(password.utf8)))
    }

    /// Checks the origin of a request to another API, and returns the origin if CORS allows it.
    package func allowedOrigin(of request: HTTP.Request) throws(Problem) -> String? {
        var traits = RequestTraits()
        try origins.check(request, traits: &traits)
        return traits.allowedOrigin
    }

    /// Returns the response preferences needed to render a rejection.
    package func traits(of request: HTTP.Request) -> RequestTraits {
        var traits = RequestTraits()
        traits.read(from: request)
        traits.readDestination(of: request)
        // Called only to record the allowed CORS origin in `traits`. The origin was already validated, so an
        // error can be ignored.
        try? origins.check(request, traits: &traits)
        return traits
    }
}
