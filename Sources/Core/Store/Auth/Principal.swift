/// The identity behind a request: a user and the token, if any, that authenticated it.
public struct Principal: Hashable, Sendable {
    /// A credential that a namespace has no copy of, and that the node has checked in the root group.
    package enum Attestation: String, Sendable {
        /// A login token with all permissions of its user.
        case login
        /// Any credential of a user without a grant in the namespace.
        case foreignUser = "foreign"
    }

    /// The user's name.
    public let user: String
    /// The token's id, or nil if a password or a certificate was used.
    public let token: String?
    package internal(set) var attestation: Attestation?

    /// Creates a principal.
    public init(user: String, token: String? = nil) {
        self.user = user
        self.token = token
    }

    /// Parses the format of ``text``.
    public init(_ text: String) {
        let parts: [String] = text.utf8.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
            .map { String(Substring($0)) }
        self.init(user: parts[0], token: parts.dropFirst().first)
        attestation = parts.dropFirst(2).first.flatMap(Attestation.init)
    }

    /// The principal as it is encoded in commands: `user`, `user:token` or, from level 5,
    /// `user:token:attestation`. This is unambiguous because user names cannot contain a colon.
    public var text: String {
        if let attestation { return "\(user):\(token ?? ""):\(attestation.rawValue)" }
        return token.map { "\(user):\($0)" } ?? user
    }

    /// The principal for commands that a node issues itself. No real user can have this name, because user
    /// names cannot contain a slash.
    public static let node = Principal(user: "/node")
}
