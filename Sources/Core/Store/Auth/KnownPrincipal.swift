package import Primitives

/// A principal with its resolved permissions. Resolving them costs more than authorizing a request, so the
/// result is cached.
package final class KnownPrincipal: Sendable {
    package let judge: Judge
    /// The principal as it is encoded in commands.
    package let text: String
    /// The expiry time of the token that authenticated the principal.
    package let end: WallTime?
    /// The `Access.version` at which the permissions were resolved.
    package let version: UInt64
    /// Changes whenever the password changes. Nil if a token authenticated the principal.
    package let passwordNumber: UInt64?

    /// The bits that identify the user in request ids.
    let requestTag: UInt64

    package var who: Principal { judge.who }

    /// Resolves a principal's permissions.
    package init(_ who: Principal, in access: Access, at time: WallTime, level: FormatLevel = .newest) {
        (judge, text, version) = (access.judge(who, at: time, level: level), who.text, access.version)
        requestTag = RequestID.tag(of: who.user)
        end = who.token.flatMap { access.tokens[$0]?.end }
        passwordNumber = who.token == nil ? access.users[who.user]?.passwordNumber : nil
    }

    /// Returns whether the principal is known and this cached entry is still current.
    package func holds(in version: UInt64, at time: WallTime) -> Bool {
        self.version == version && judge.isKnown && end.map { time < $0 } ?? true
    }
}

extension Keyspace {
    private static var placesOfPrincipals: Int { 256 }

    /// Returns the principal that a command names, with its permissions at the current log position.
    mutating func principal(named text: UnsafeRawBufferPointer) -> KnownPrincipal {
        if recentPrincipals.isEmpty {
            recentPrincipals = Array(repeating: nil, count: Self.placesOfPrincipals)
        }
        let place = unsafe text.reduce(0) { ($0 &* 31 &+ Int($1)) & (Self.placesOfPrincipals - 1) }
        if let known = recentPrincipals[place], known.holds(in: access.version, at: lastTime) {
            var name = known.text
            if name.withUTF8({ unsafe Place.compare(UnsafeRawBufferPointer($0), text) == 0 }) { return known }
        }
        let who = unsafe Principal(String(decoding: text, as: UTF8.self))
        let known = KnownPrincipal(who, in: access, at: lastTime, level: agreedLevel)
        recentPrincipals[place] = known
        return known
    }
}
