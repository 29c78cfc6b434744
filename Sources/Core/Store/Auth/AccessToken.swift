public import Primitives

/// A bearer token that authenticates a user. It can have an expiry and fewer permissions than the user.
public struct AccessToken: Sendable, Equatable {
    /// The token's id.
    public package(set) var id = ""
    /// The SHA-256 digest of the token's secret.
    public package(set) var digest = Redacted([])
    /// The name of the user that owns the token.
    public package(set) var user = ""
    /// A human-readable label.
    public package(set) var name = ""
    /// The roles that the token is restricted to, or nil for all of the user's roles.
    public package(set) var roles: [String]?
    /// A grant that restricts the token to certain resources, or nil if the token covers all resources.
    public package(set) var scope: Grant?
    /// The time at which the token expires, or nil if it never does.
    public package(set) var expiresAt: WallTime?
    /// Whether a login created the token. Changing the password revokes such tokens.
    public package(set) var isLogin = false
    /// The time at which the token was created, taken from the leader's timestamp on the log entry.
    public package(set) var createdAt = WallTime(milliseconds: 0)
    /// The login with a JWT from which the token descends.
    package var identity: TokenIdentity?
    /// The first use in the last ``usePeriod`` that had one.
    package var lastUsedAt: WallTime?

    /// A token's use is recorded once in each period of this many milliseconds.
    private static let usePeriod: Int64 = 600_000

    static func endOfUsePeriod(at time: WallTime) -> WallTime {
        WallTime(milliseconds: (time.milliseconds / usePeriod + 1) * usePeriod)
    }

    package func hasRecordedUse(at time: WallTime) -> Bool {
        lastUsedAt.map(Self.endOfUsePeriod) == Self.endOfUsePeriod(at: time)
    }

    func hasExpired(at time: WallTime) -> Bool { expiresAt.map { $0 <= time } ?? false }

    /// From level 5, such tokens exist only in the root group, and old ones make room for new ones.
    var isPlainLogin: Bool { isLogin && isUnrestricted }

    /// Whether the token has all of its user's permissions.
    public var isUnrestricted: Bool { roles == nil && scope == nil }

    package init() {}
}

extension AccessToken: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &digest, &user)
        try f.hidden(&name, &roles, &scope)
        try f.hidden(&expiresAt, &isLogin, &createdAt)
    }
}

/// Who logged in with a JWT, and through which binding.
package struct TokenIdentity: Sendable, Equatable, FieldCodable {
    package internal(set) var binding: String
    package internal(set) var subject: String

    package init(binding: String, subject: String) {
        self.binding = binding
        self.subject = subject
    }

    package init() { self.init(binding: "", subject: "") }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&binding, &subject)
    }
}

/// A token's row. It ends with the fields of level 5 only if one of them is set.
struct StoredToken: FieldCodable {
    var token: AccessToken

    init(_ token: AccessToken) { self.token = token }

    init() { self.init(AccessToken()) }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&token)
        guard f.continues(if: token.identity != nil || token.lastUsedAt != nil) else { return }
        try f.hidden(&token.identity)
        try f.hidden(&token.lastUsedAt)
    }
}
