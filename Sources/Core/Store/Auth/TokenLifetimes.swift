import Primitives

extension Access {
    /// Returns for how many milliseconds a new token of the user may be valid; nil if there is no limit.
    package func maxTokenLifetime(of user: String) -> Int64? { tokenLifetimes[user] }
}

extension Keyspace {
    /// Sets the maximum lifetime of a user's tokens, and shortens those that would last longer. Zero removes
    /// the limit.
    mutating func limitTokens(of user: String, to lifetime: Int64) {
        guard lifetime > 0 else { return removeTokenLifetime(of: user) }
        access.tokenLifetimes[user] = lifetime
        coordination.set(RowKey(.tokenLifetime, user), lifetime)
        let end: WallTime = tokenExpiry(after: lifetime)
        for var token in access.tokens.owned(by: user) where token.expiresAt.map({ end < $0 }) ?? true {
            token.expiresAt = end
            set(token)
        }
    }

    mutating func removeTokenLifetime(of user: String) {
        guard access.tokenLifetimes.removeValue(forKey: user) != nil else { return }
        coordination.remove(RowKey(.tokenLifetime, user))
    }

    /// A password never expires, so it would outlast the sender's own credentials.
    func checkSenderMaySetPassword(of user: String) throws(Rejection) {
        guard boundUser(user) == nil else { throw .access(.identity(.boundUserPassword, name: user)) }
        guard let principal = sender?.principal else { return }
        let isBounded: Bool = principal.user == user && access.maxTokenLifetime(of: user) != nil
        if isBounded || senderHasIdentity { throw .access(.passwordNotAllowed) }
    }

    /// An issuer of the sender's choice, or no authentication at all, would admit it after its login ends.
    func checkSenderMayChangeTrust() throws(Rejection) {
        guard senderHasIdentity else { return }
        throw .access(.identity(.needsLocalCredential, name: sender?.principal.user ?? ""))
    }

    private var senderHasIdentity: Bool {
        sender?.principal.token.flatMap { access.tokens[$0]?.identity } != nil
    }
}
