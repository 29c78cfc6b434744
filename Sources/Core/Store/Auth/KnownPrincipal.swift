package import Primitives

/// Somebody whose rights were looked up. That takes longer than to judge a request by them, so it is kept for
/// his next one.
package final class KnownPrincipal: Sendable {
    /// His rights.
    package let judge: Judge
    /// He, as he stands in commands.
    package let text: String
    /// When the token ends by which he was recognised.
    package let end: WallTime?
    /// Up to which change of users and rights all this is known.
    package let version: UInt64
    /// Another one comes with another password; nil if he was recognised by a token.
    package let passwordNumber: UInt64?

    /// The bits of the user in request ids.
    let requestTag: UInt64

    /// Who he is.
    package var who: Principal { judge.who }

    /// Looks somebody up.
    package init(_ who: Principal, in access: Access, at time: WallTime, level: FormatLevel = .newest) {
        (judge, text, version) = (access.judge(who, at: time, level: level), who.text, access.version)
        requestTag = RequestID.tag(of: who.user)
        end = who.token.flatMap { access.tokens[$0]?.end }
        passwordNumber = who.token == nil ? access.users[who.user]?.passwordNumber : nil
    }

    /// Whether he is known, and would be found the same again.
    package func holds(in version: UInt64, at time: WallTime) -> Bool {
        self.version == version && judge.isKnown && end.map { time < $0 } ?? true
    }
}

extension Keyspace {
    private static var placesOfPrincipals: Int { 256 }

    /// Whom a command names, with his rights at this place of the log.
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
