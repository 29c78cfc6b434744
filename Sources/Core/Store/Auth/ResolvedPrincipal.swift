package import Primitives

/// A principal with its computed permissions. Computing the permissions costs more than checking a request
/// against them, so instances are cached.
package final class ResolvedPrincipal: Sendable {
    package let authorizer: Authorizer
    /// The principal as it is encoded in commands.
    package let text: String
    /// The expiry time of the token that authenticated the principal.
    package let expiresAt: WallTime?
    /// The `Access.version` at which the permissions were resolved.
    package let version: UInt64
    /// The version of the user's password, which changes with the password. Nil if a token authenticated the
    /// principal.
    package let passwordVersion: UInt64?

    /// The hash of the user's name that is embedded in the ids of the user's requests.
    let requestTag: UInt64

    package var principal: Principal { authorizer.principal }

    /// Resolves a principal's permissions.
    package init(_ principal: Principal, in access: Access, at time: WallTime, level: FormatLevel = .newest) {
        (authorizer, text, version) = (
            access.authorizer(principal, at: time, level: level), principal.text, access.version
        )
        requestTag = RequestID.tag(of: principal.user)
        expiresAt = principal.token.flatMap { access.tokens[$0]?.expiresAt }
        passwordVersion = principal.token == nil ? access.users[principal.user]?.passwordVersion : nil
    }

    /// Returns whether the principal is known and this cached entry is still current.
    package func isCurrent(in version: UInt64, at time: WallTime) -> Bool {
        self.version == version && authorizer.isKnown && expiresAt.map { time < $0 } ?? true
    }
}

extension Keyspace {
    private static var principalCacheSize: Int { 256 }

    /// Returns the principal that a command names, with its permissions at the current log position.
    mutating func principal(named text: UnsafeRawBufferPointer) -> ResolvedPrincipal {
        if recentPrincipals.isEmpty {
            recentPrincipals = Array(repeating: nil, count: Self.principalCacheSize)
        }
        let slot = unsafe text.reduce(0) { ($0 &* 31 &+ Int($1)) & (Self.principalCacheSize - 1) }
        if let resolved = recentPrincipals[slot], resolved.isCurrent(in: access.version, at: lastTime) {
            var name = resolved.text
            if name.withUTF8({ unsafe SearchKey.compare(UnsafeRawBufferPointer($0), text) == 0 }) {
                return resolved
            }
        }
        let principal = unsafe Principal(String(decoding: text, as: UTF8.self))
        let resolved = ResolvedPrincipal(principal, in: access, at: lastTime, level: agreedLevel)
        recentPrincipals[slot] = resolved
        return resolved
    }
}
