package import Primitives

/// The parameters of a token to create.
package struct NewToken: FieldCodable, Equatable {
    package var id = "", digest = Redacted([]), name = ""
    /// The token's time to live in milliseconds, or nil if the token never expires.
    package var timeToLive: Int64?
    package var roles: [String]?, scope: Grant?, isLogin = false
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&digest)
        try f.hidden(&name)
        try f.hidden(&timeToLive)
        try f.hidden(&roles)
        try f.hidden(&scope)
        try f.hidden(&isLogin)
    }
}

package struct CreateToken: AccessAction {
    package static let code = ActionCode(53, 7)
    /// An operator must be able to log in to delete data. The number of tokens is limited.
    package func usesReserve(in _: Keyspace) -> Bool { !token.isLogin }
    package var user = "", token = NewToken()
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&user)
        try f.hidden(&token)
    }

    package var requiredLevel: FormatLevel { token.scope?.requiredLevel ?? .users }

    /// Users may create their own tokens, but a token must not create one with more permissions or a longer
    /// lifetime.
    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        let principal = authorizer.principal
        var isOwn = principal.user == user
        if let id = principal.token, let parent = state.access.tokens[id] {
            let expiresInTime = parent.expiresAt.map { end in
                token.timeToLive.map { $0 <= end.milliseconds - state.lastTime.milliseconds } ?? false
            }
            isOwn = isOwn && parent.isUnrestricted && expiresInTime ?? true
        }
        return isOwn ? [] : [RequiredPermission(.admin, .auth)]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        guard state.access.users[user] != nil else { throw .access(.userNotFound(user)) }
        if let role = token.roles?.first(where: { state.access.role($0) == nil }) {
            throw .access(.roleNotFound(role))
        }
        let creator = state.sender?.principal.token.flatMap { state.access.tokens[$0] }
        let parent = creator?.user == user ? creator : nil
        var new = token
        if let parent { try new.restrict(to: parent, at: state.lastTime) }
        let created = try state.createToken(new, for: user)
        // A linked token is revoked together with its parent (the token that created it). Link only to a
        // parent that expires, so that a permanent token can create its own replacement and then be revoked.
        if let parent, parent.expiresAt != nil { state.setParent(parent.id, ofToken: token.id) }
        state.recordAccessChange()
        return created
    }
}

extension NewToken {
    /// Limits this new token to the lifetime and permissions of `parent`, the token that creates it.
    fileprivate mutating func restrict(to parent: AccessToken, at time: WallTime) throws(Rejection) {
        let denied = Rejection.access(.denied(user: parent.user, .admin, .auth, name: []))
        if let end = parent.expiresAt {
            timeToLive = min(timeToLive ?? .max, end.milliseconds - time.milliseconds)
        }
        if let inherited = parent.roles, inherited != [AccessRole.administrator] {
            // Require exactly the parent's roles: dropping a role that contains a deny rule would give the
            // new token more access.
            guard Set(roles ?? inherited) == Set(inherited) else { throw denied }
            roles = inherited
        }
        if let inherited = parent.scope, inherited.kind != nil || inherited.namespace != nil {
            guard scope ?? inherited == inherited else { throw denied }
            scope = inherited
        }
    }
}

package struct RevokeToken: AccessAction {
    package static let code = ActionCode(53, 8)
    package var id = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("id", &id) }

    /// Users may revoke their own tokens.
    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        let principal = authorizer.principal
        let isOwn = state.access.tokens[id].map { $0.user == principal.user } ?? true
        // A token with restricted roles or scope may revoke only itself, not the user's other tokens.
        let isUnrestricted =
            principal.token.map { $0 == id || state.access.tokens[$0]?.isUnrestricted == true } ?? true
        return isOwn && isUnrestricted ? [] : [RequiredPermission(.admin, .auth)]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard let token = state.access.tokens[id] else { throw .access(.tokenNotFound(id)) }
        try state.changeWithoutLockout { state in state.removeTokens { $0.id == id } }
        return AccessChange { ($0.name, $0.user) = (id, token.user) }
    }
}

extension Keyspace {
    func tokenExpiry(after timeToLive: Int64) -> WallTime {
        WallTime(milliseconds: lastTime.milliseconds + min(timeToLive, 1 << 42))
    }

    mutating func createToken(_ new: NewToken, for user: String) throws(Rejection) -> AccessChange
    {
        guard hasCapacity else { throw .coordination(.full) }
        let count = access.tokens.count
        // Purge expired tokens only occasionally, because a purge scans all tokens.
        if count >= 64, count & (count - 1) == 0 || count >= Limits.tokens {
            let time = lastTime
            removeTokens { $0.expiresAt.map { $0 <= time } ?? false }
        }
        guard access.tokens.count < Limits.tokens else { throw .access(.tooMany(Limits.tokens)) }
        if access.tokens.count >= Limits.tokensPerUser {
            let (own, time) = (access.tokens.values.filter { $0.user == user }, lastTime)
            guard own.count(where: { $0.expiresAt.map { time < $0 } ?? true }) < Limits.tokensPerUser else {
                throw .access(.tooMany(Limits.tokensPerUser))
            }
        }
        var token = AccessToken()
        (token.id, token.digest, token.user, token.name) = (new.id, new.digest, user, new.name)
        (token.roles, token.scope, token.isLogin) = (new.roles, new.scope, new.isLogin)
        token.expiresAt = new.timeToLive.map { tokenExpiry(after: $0) }
        token.createdAt = lastTime
        set(token)
        return AccessChange {
            ($0.name, $0.isNew, $0.user, $0.expiresAt) = (new.id, true, user, token.expiresAt)
        }
    }
}
