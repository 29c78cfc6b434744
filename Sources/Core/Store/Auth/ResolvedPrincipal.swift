package import Primitives

/// A principal with its computed permissions. Computing the permissions costs more than checking a request
/// against them, so instances are cached.
package final class ResolvedPrincipal: Sendable {
    /// How long a principal is cached while the node's root replica is behind the namespace's copy.
    private static let laggingMilliseconds: Int64 = 1_000

    package let authorizer: Authorizer
    package let user: AccessUser?
    package let token: AccessToken?
    /// The principal as it is encoded in commands.
    package let text: String
    /// The expiry time of the token that authenticated the principal.
    package let expiresAt: WallTime?
    /// When a token must be checked again: at its expiry, or to record its use.
    package let validUntil: WallTime?
    /// The `Access.version` at which the permissions were resolved.
    package let version: UInt64
    /// The version of the user's password, which changes with the password. Nil if a token authenticated the
    /// principal.
    package let passwordVersion: UInt64?

    /// The generation of the user's name, also if a namespace has no copy of the user.
    package let generation: UInt64

    /// The hash of the user's name that is embedded in the ids of the user's requests.
    let requestTag: UInt64

    package var principal: Principal { authorizer.principal }

    /// Resolves a principal's permissions. In a namespace, `root` has the credentials that `access` omits.
    package init(
        _ claimed: Principal, in access: Access, root: Access? = nil, at time: WallTime,
        rules: ReplayRules = .current
    ) {
        let principal: Principal = root?.attest(claimed, for: access, at: time) ?? claimed
        let token: AccessToken? = principal.token.flatMap { root?.tokens[$0] ?? access.tokens[$0] }
        let user: AccessUser? = root?.users[principal.user] ?? access.users[principal.user]
        self.token = token
        self.user = user
        authorizer = access.authorizer(principal, at: time, rules: rules)
        generation = max(authorizer.generation, root?.generation(of: principal.user) ?? 0)
        text = principal.text
        version = access.version
        requestTag = RequestID.tag(of: authorizer.owner)
        expiresAt = token?.expiresAt
        passwordVersion =
            principal.token == nil ? (access.users[principal.user] ?? user)?.passwordVersion : nil
        var end: WallTime = AccessToken.endOfUsePeriod(at: time)
        if let root, root.version < access.mirroredVersion ?? 0 {
            let periods: Int64 = time.milliseconds / Self.laggingMilliseconds + 1
            end = WallTime(milliseconds: periods * Self.laggingMilliseconds)
        }
        validUntil = token.map { min($0.expiresAt ?? end, end) }
    }

    /// Returns whether the principal is known and this cached entry is still current.
    package func isCurrent(in version: UInt64, at time: WallTime) -> Bool {
        self.version == version && authorizer.isKnown && validUntil.map { time < $0 } ?? true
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
        let resolved = ResolvedPrincipal(principal, in: access, at: lastTime, rules: rules)
        recentPrincipals[slot] = resolved
        return resolved
    }
}
