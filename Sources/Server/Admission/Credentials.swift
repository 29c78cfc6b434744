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
    /// The ID of a node's recovery token. No user's token has this ID.
    package static let recoveryID: String = "machine"

    package static func text(id: String, secret: String) -> String { "parley-\(id)-\(secret)" }

    /// What follows a join token's secret: `.join`, and a dot with the digits of the CA's fingerprint.
    package static func joinSuffix(authority: String?) -> String {
        ".join" + (authority?.split(separator: ":").last.map { ".\($0)" } ?? "")
    }

    /// Returns a join token's secret without that suffix.
    package static func joinSecret(_ text: Redacted) -> [UInt8] {
        Array(text.bytes.prefix { $0 != UInt8(ascii: ".") })
    }

    private static let prefix = Array("parley-".utf8)

    /// Parses a bearer token. It works on bytes because it runs for every request, and splitting a `String`
    /// is ten times slower.
    package static func parse(_ text: ArraySlice<UInt8>) -> Credentials {
        guard text.starts(with: prefix) else { return .malformed }
        let rest = text.dropFirst(prefix.count)
        let dash = UInt8(ascii: "-")
        guard let end = rest.firstIndex(of: dash) else { return .malformed }
        let (id, secret) = (rest[..<end], rest[(end + 1)...])
        guard !id.isEmpty, !secret.isEmpty, !secret.contains(dash) else { return .malformed }
        return .token(id: String(decoding: id, as: UTF8.self), secret: Redacted(Array(secret)))
    }
}
