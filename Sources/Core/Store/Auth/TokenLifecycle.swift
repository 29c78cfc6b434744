import Primitives

extension Limits {
    /// The maximum number of one user's plain logins. All users together have at most ``tokens``.
    static let loginsPerUser: Int = 20_000
    /// An eviction makes all replicas reauthorize their requests, so it takes this fraction of the user's
    /// logins at once.
    fileprivate static let loginsPerEviction: Int = 20
    /// More than one, so that expired tokens leave faster than new ones arrive.
    fileprivate static let purgesPerToken: Int = 8
}

// MARK: - Creation

extension Keyspace {
    mutating func set(_ token: AccessToken) {
        access.tokens[token.id] = token
        coordination.set(RowKey(.token, token.id), StoredToken(token))
    }

    /// Makes a token end with another.
    mutating func setParent(_ parent: String, ofToken id: String) {
        access.tokens.link(id, to: parent)
        coordination.set(RowKey(.tokenParent, id), parent)
    }

    func tokenExpiry(after timeToLive: Int64) -> WallTime {
        WallTime(milliseconds: lastTime.milliseconds + min(timeToLive, 1 << 42))
    }

    /// Whether namespaces copy the token, so that creating or renewing it counts as a change of access.
    func isMirrored(_ token: AccessToken) -> Bool { !token.isPlainLogin || !rules.keepsLoginsInRoot }

    mutating func createToken(_ new: NewToken, for user: String, identity: TokenIdentity? = nil)
        throws(Rejection) -> AccessChange
    {
        guard hasCapacity else { throw .coordination(.full) }
        let limits: [Int64?] = [new.timeToLive, access.maxTokenLifetime(of: user)]
        var token: AccessToken = AccessToken()
        token.id = new.id
        token.digest = new.digest
        token.user = user
        token.name = new.name
        token.roles = new.roles
        token.scope = new.scope
        token.isLogin = new.isLogin
        token.identity = identity
        token.expiresAt = limits.compactMap(\.self).min().map { tokenExpiry(after: $0) }
        token.createdAt = lastTime
        if !rules.keepsLoginsInRoot {
            try requireRoomAmongAllTokens(for: user)
        } else {
            purgeExpiredTokens(limit: Limits.purgesPerToken)
            if token.isPlainLogin { evictLogins(for: user) } else { try requireRoom(for: user) }
        }
        set(token)
        return AccessChange {
            $0.name = new.id
            $0.isNew = true
            $0.user = user
            $0.expiresAt = token.expiresAt
        }
    }

    private func requireRoom(for user: String) throws(Rejection) {
        guard access.tokens.explicit.count < Limits.tokens else { throw .access(.tooMany(Limits.tokens)) }
        try requireRoom(beside: access.tokens.explicitIDs(of: user))
    }

    private func requireRoom(beside ids: [String]) throws(Rejection) {
        guard ids.count >= Limits.tokensPerUser else { return }
        let count: Int = ids.count { access.tokens[$0]?.hasExpired(at: lastTime) == false }
        guard count < Limits.tokensPerUser else { throw .access(.tooMany(Limits.tokensPerUser)) }
    }

    private mutating func requireRoomAmongAllTokens(for user: String) throws(Rejection) {
        let count: Int = access.tokens.count
        if count >= 64, count.nonzeroBitCount == 1 || count >= Limits.tokens {
            purgeExpiredTokens(limit: .max)
        }
        guard access.tokens.count < Limits.tokens else { throw .access(.tooMany(Limits.tokens)) }
        try requireRoom(beside: access.tokens.ids(of: user))
    }

    private mutating func evictLogins(for user: String) {
        var largest: (count: Int, user: String) = (access.tokens.loginCount(of: user), user)
        if largest.count < Limits.loginsPerUser {
            guard access.tokens.loginCount >= Limits.tokens else { return }
            for other in access.users.keys {
                let candidate: (Int, String) = (access.tokens.loginCount(of: other), other)
                if candidate > largest { largest = candidate }
            }
        }
        let count: Int = max(1, largest.count / Limits.loginsPerEviction)
        removeWithDescendants(access.tokens.loginIDs(of: largest.user, limit: count))
        recordAccessChange()
    }
}

// MARK: - Removal

extension Keyspace {
    /// Revokes the matching tokens, which takes a scan.
    mutating func removeTokens(where shouldRemove: (AccessToken) -> Bool) {
        revokeTokens(access.tokens.values.filter(shouldRemove).map(\.id))
    }

    mutating func revokeLogins(of user: String) {
        revokeTokens(access.tokens.owned(by: user).filter(\.isLogin).map(\.id))
    }

    /// Revokes tokens and all tokens derived from them. The caller records the change of access.
    mutating func revokeTokens(_ ids: [String]) {
        let logins: [AccessToken] = removeWithDescendants(ids).filter { !isMirrored($0) }
        for (user, tokens) in Dictionary(grouping: logins, by: \.user) where access.users[user] != nil {
            var revoked: RevokedLogins = access.revokedLogins[user] ?? RevokedLogins()
            revoked.add(tokens, version: access.version + 1, at: lastTime)
            setRevokedLogins(revoked, of: user)
        }
    }

    mutating func removeToken(_ id: String) {
        if let parent = coordination.value(RowKey(.tokenParent, id), as: String.self) {
            access.tokens.unlink(id, from: parent)
            coordination.remove(RowKey(.tokenParent, id))
        }
        access.tokens[id] = nil
        coordination.remove(RowKey(.token, id))
        coordination.remove(RowKey(.replaceableMember, id))
        coordination.remove(RowKey(.suspendedToken, id))
    }

    private mutating func purgeExpiredTokens(limit: Int) {
        for _ in 0..<limit {
            guard let token = access.tokens.firstToExpire, token.hasExpired(at: lastTime) else { return }
            removeWithDescendants([token.id])
            // The time may turn back, which would make a cached principal valid again.
            recentPrincipals = []
        }
    }

    @discardableResult private mutating func removeWithDescendants(_ ids: [String]) -> [AccessToken] {
        var pending: [String] = ids
        var removed: [AccessToken] = []
        while let id = pending.popLast() {
            guard let token = access.tokens[id] else { continue }
            removeToken(id)
            removed.append(token)
            pending += access.tokens.children(of: id)
        }
        return removed
    }
}
