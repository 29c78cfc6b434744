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
        // Not even an administrator may outlast its login with a JWT through another user's token.
        let parent = creator?.user == user || creator?.identity != nil ? creator : nil
        if state.access.isSuspended(user) { throw .access(.identity(.mustResumeFirst, name: user)) }
        if state.rules.tracksSubjects, state.access.isFromIssuer(user), parent?.identity == nil {
            throw .access(.identity(.tokenNeedsLogin, name: user))
        }
        var new = token
        if let end = parent?.expiresAt {
            new.timeToLive = min(new.timeToLive ?? .max, end.milliseconds - state.lastTime.milliseconds)
        }
        if let parent, parent.user == user { try new.restrict(to: parent) }
        let created = try state.createToken(new, for: user, identity: parent?.identity)
        // A linked token is revoked together with its parent (the token that created it). Link only to a
        // parent that expires, so that a permanent token can create its own replacement and then be revoked.
        if let parent, parent.expiresAt != nil { state.setParent(parent.id, ofToken: token.id) }
        if let stored = state.access.tokens[token.id], state.isMirrored(stored) { state.recordAccessChange() }
        return created
    }
}

extension NewToken {
    /// Limits this new token to the permissions of `parent`, the token that creates it.
    fileprivate mutating func restrict(to parent: AccessToken) throws(Rejection) {
        let denied = Rejection.access(.denied(user: parent.user, .admin, .auth, name: []))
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
        // A derived token may belong to another user.
        let user: String? = state.access.tokens.children(of: id).isEmpty ? token.user : nil
        try state.changeWithoutLockout(only: user) { state in state.revokeTokens([id]) }
        return AccessChange { ($0.name, $0.user) = (id, token.user) }
    }
}

/// Sets the time of the tokens' last use.
package struct RecordTokenUse: AccessAction {
    package static let code: ActionCode = ActionCode(53, 30)

    package var ids: [String] = []

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&ids) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        for id in ids {
            guard var token = state.access.tokens[id], !token.hasRecordedUse(at: state.lastTime) else {
                continue
            }
            token.lastUsedAt = state.lastTime
            state.set(token)
        }
        return AccessChange()
    }
}
