// Actions (replicated commands) on users, roles and tokens. The node that received the request has already
// generated the password hashes, token ids and secrets.

package import Primitives

enum AccessActions {
    static let all: [any Action.Type] = [
        BootstrapAccess.self, SetAccessEnabled.self, PutUser.self, DeleteUser.self, PutRole.self,
        DeleteRole.self,
        CreateToken.self, RevokeToken.self, PutRateLimits.self, DeleteRateLimits.self,
        PutQuota.self, DeleteQuota.self, RenewTokens.self,
    ]
}

extension Limits {
    /// The maximum number of users.
    package static let users = 10_000
    /// The maximum number of roles, and of grants in one role.
    package static let roles = 1_000
    /// The maximum number of tokens.
    package static let tokens = 65_536
    /// The maximum number of tokens per user.
    package static let tokensPerUser = 1_000
}

/// An action that changes access control. Releases older than ``FormatLevel/users`` cannot decode these
/// actions or the rows that they write.
package protocol AccessAction: Action where Output == AccessChange {}

extension AccessAction {
    package static var minLevel: FormatLevel { .users }
}

/// The result of an access action: the name of the created, updated or removed resource.
package struct AccessChange: ActionResult, FieldCodable {
    package static let code = ActionCode(53)
    package var name = "", isNew = false
    /// If the resource is a token, the user that owns it and its expiry time.
    package var user = "", expiresAt: WallTime?
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&isNew)
        try f.hidden(&user)
        try f.hidden(&expiresAt)
    }
}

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

/// Creates the first administrator, with a token that never expires.
package struct BootstrapAccess: AccessAction {
    package static let code = ActionCode(53, 1)
    package func usesReserve(in _: Keyspace) -> Bool { true }
    package var user = "", password: Redacted?, token = NewToken()
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&user)
        try f.hidden(&password)
        try f.hidden(&token)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard !state.access.isBootstrapped else { throw .access(.alreadyBootstrapped) }
        state.setUser(user) { ($0.password, $0.roles) = (password, [AccessRole.administrator]) }
        let created = try state.createToken(token, for: user)
        state.recordAccessChange()
        return created
    }
}

/// Enables or disables access control.
package struct SetAccessEnabled: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 2)
    package var isEnabled = false
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&isEnabled) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        if isEnabled != state.access.isEnabled { state.recordAccessChange(isEnabled: isEnabled) }
        return AccessChange()
    }
}

/// Creates or updates a user. Omitted fields keep their values.
package struct PutUser: AccessAction {
    package static let code = ActionCode(53, 3)
    package func usesReserve(in _: Keyspace) -> Bool { true }
    package var user = "", password: Redacted?, roles: [String]?
    /// Whether to remove the user's password.
    package var removesPassword = false
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&user)
        try f.hidden(&password)
        try f.hidden(&roles)
        try f.hidden(&removesPassword)
    }

    /// A user that authenticated without a token may change its own password.
    package func requiredPermissions(in _: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        let principal = authorizer.principal
        let isOwn = principal == Principal(user: user) && roles == nil && !removesPassword
        return isOwn ? [] : [RequiredPermission(.admin, .auth)]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        let isNew = state.access.users[user] == nil
        if isNew, state.access.users.count >= Limits.users { throw .access(.tooMany(Limits.users)) }
        if let role = roles?.first(where: { state.access.role($0) == nil }) {
            throw .access(.roleNotFound(role))
        }
        try state.changeWithoutLockout { state in
            let changesPassword = password != nil || removesPassword
            state.setUser(user) { user in
                if changesPassword { user.password = password }
                user.roles = roles ?? user.roles
            }
            if changesPassword { state.removeTokens { $0.user == user && $0.isLogin } }
        }
        return AccessChange { ($0.name, $0.isNew) = (user, isNew) }
    }
}

/// Removes a user and its tokens.
package struct DeleteUser: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 4)
    package var user = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("user", &user) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.users[user] != nil else { throw .access(.userNotFound(user)) }
        try state.changeWithoutLockout { state in
            state.removeUser(user)
            state.removeTokens { $0.user == user }
        }
        return AccessChange { $0.name = user }
    }
}

/// Creates a role or replaces its grants.
package struct PutRole: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 5)
    package func usesReserve(in _: Keyspace) -> Bool { true }
    package var role = "", grants: [Grant] = []
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&role)
        try f.hidden(&grants)
    }

    package var requiredLevel: FormatLevel { grants.map(\.requiredLevel).max() ?? .users }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        guard role != AccessRole.administrator else { throw .access(.builtInRole) }
        let isNew = state.access.roles[role] == nil
        guard grants.count <= Limits.roles, !isNew || state.access.roles.count < Limits.roles else {
            throw .access(.tooMany(Limits.roles))
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        var created = AccessRole()
        (created.name, created.grants) = (role, grants)
        state.set(created)
        state.recordAccessChange()
        return AccessChange { ($0.name, $0.isNew) = (role, isNew) }
    }
}

/// Removes a role that is not assigned to any user.
package struct DeleteRole: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 6)
    package var role = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("role", &role) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard role != AccessRole.administrator else { throw .access(.builtInRole) }
        guard state.access.roles[role] != nil else { throw .access(.roleNotFound(role)) }
        // Report the first user by name, so that all replicas produce the same outcome.
        let user = state.access.users.values.filter { $0.roles.contains(role) }.map(\.name).min()
        if let user { throw .access(.roleInUse(role, by: user)) }
        state.removeRole(role)
        state.recordAccessChange()
        return AccessChange { $0.name = role }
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

// MARK: - Shared helpers

extension Rejection {
    static func access(_ rejection: AccessRejection) -> Rejection { .coordination(.access(rejection)) }
}

extension Keyspace {
    mutating func setUser(_ name: String, _ change: (inout AccessUser) -> Void) {
        var user = access.users[name] ?? AccessUser()
        if user.name.isEmpty { (user.name, user.createdAt) = (name, lastTime) }
        let old = user.password
        change(&user)
        if user.password != old { user.passwordVersion = coordination.nextNumber() }
        set(user)
    }

    /// Applies a change, unless it would lock out all administrators.
    fileprivate mutating func changeWithoutLockout(_ change: (inout Keyspace) -> Void) throws(Rejection) {
        let before = (access, coordination)
        change(&self)
        guard access.hasPermanentAdministrator else {
            (access, coordination) = before
            throw .access(.lastAdministrator)
        }
        recordAccessChange()
    }

    func tokenExpiry(after timeToLive: Int64) -> WallTime {
        WallTime(milliseconds: lastTime.milliseconds + min(timeToLive, 1 << 42))
    }

    fileprivate mutating func createToken(_ new: NewToken, for user: String) throws(Rejection) -> AccessChange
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
