// Actions (replicated commands) on users, roles and tokens. The node that received the request has already
// generated the password hashes, token ids and secrets.

package import Primitives

enum AccessActions {
    static let all: [any Action.Type] = [
        BootstrapAccess.self, SetAccessEnabled.self, PutUser.self, DeleteUser.self, PutRole.self,
        DeleteRole.self,
        CreateToken.self, RevokeToken.self, PutRateLimits.self, DeleteRateLimits.self,
        PutQuota.self, DeleteQuota.self, RenewTokens.self, RecordTokenUse.self,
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

/// An action that changes access control.
package protocol AccessAction: Action where Output == AccessChange {}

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
        if state.access.isEnabled, !isEnabled { try state.checkSenderMayChangeTrust() }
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
    /// In milliseconds; zero removes the limit.
    package var maxTokenLifetime: Int64?
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&user)
        try f.hidden(&password)
        try f.hidden(&roles)
        try f.hidden(&removesPassword, extendedBy: &maxTokenLifetime, unless: nil)
    }

    /// A user that authenticated without a token may change its own password.
    package func requiredPermissions(in _: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        let principal = authorizer.principal
        let isOwn =
            principal == Principal(user: user) && roles == nil && !removesPassword && maxTokenLifetime == nil
        return isOwn ? [] : [RequiredPermission(.admin, .auth)]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        let isNew = state.access.users[user] == nil
        if isNew, let rejection = state.rejectionOfNewUser(of: nil) { throw .access(rejection) }
        if let roles, Set(roles) != Set(state.access.users[user]?.roles ?? []) {
            try state.checkRolesMayChange(of: user)
        }
        if let role = roles?.first(where: { state.access.role($0) == nil }) {
            throw .access(.roleNotFound(role))
        }
        if password != nil { try state.checkSenderMaySetPassword(of: user) }
        if let result = state.unchanged(user, if: hasNoEffect(on: state.access)) { return result }
        try state.changeWithoutLockout { state in
            if isNew { state.makeRoom(forUserOf: nil) }
            let changesPassword = password != nil || removesPassword
            state.setUser(user) { user in
                if changesPassword { user.password = password }
                user.roles = roles ?? user.roles
            }
            if changesPassword { state.revokeLogins(of: user) }
            if let maxTokenLifetime { state.limitTokens(of: user, to: maxTokenLifetime) }
        }
        return AccessChange { ($0.name, $0.isNew) = (user, isNew) }
    }

    private func hasNoEffect(on access: Access) -> Bool {
        guard let old = access.users[user], password == nil, !removesPassword else { return false }
        let lifetime: Int64 = access.maxTokenLifetime(of: user) ?? 0
        return roles ?? old.roles == old.roles && maxTokenLifetime ?? lifetime == lifetime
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
        try state.checkMayRemove(user)
        try state.changeWithoutLockout { state in
            state.removeUser(user)
            state.revokeTokens(state.access.tokens.ids(of: user))
        }
        return AccessChange { $0.name = user }
    }
}

/// Creates a role or replaces its grants, including those that a restore would bring back.
package struct PutRole: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 5)
    package func usesReserve(in _: Keyspace) -> Bool { true }
    package var role = "", grants: [Grant] = []
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&role)
        try f.hidden(&grants)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        if let result = state.unchanged(role, if: state.access.role(role)?.grants == grants) {
            state.setSuspendedGrants([], of: role)
            return result
        }
        guard role != AccessRole.administrator else { throw .access(.builtInRole) }
        let isNew = state.access.roles[role] == nil
        guard grants.count <= Limits.roles, !isNew || state.access.roles.count < Limits.roles else {
            throw .access(.tooMany(Limits.roles))
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        var created = AccessRole()
        (created.name, created.grants) = (role, grants)
        state.set(created)
        state.setSuspendedGrants([], of: role)
        state.recordAccessChange()
        return AccessChange { ($0.name, $0.isNew) = (role, isNew) }
    }
}

/// Removes a role that no user has and no binding gives.
package struct DeleteRole: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 6)
    package var role = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("role", &role) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard role != AccessRole.administrator else { throw .access(.builtInRole) }
        guard let old = state.access.roles[role] else { throw .access(.roleNotFound(role)) }
        try state.requireNoBinding(toRole: role)
        // Report the first user by name, so that all replicas produce the same outcome.
        let user = state.access.users.values.filter { $0.roles.contains(role) }.map(\.name).min()
        if let user { throw .access(.roleInUse(role, by: user)) }
        state.deleteRole(old)
        state.recordAccessChange()
        return AccessChange { $0.name = role }
    }
}

// MARK: - Shared helpers

extension Rejection {
    static func access(_ rejection: AccessRejection) -> Rejection { .coordination(.access(rejection)) }
}

extension Keyspace {
    /// Returns the result of a write that repeats the stored settings, and so need not reach the namespaces.
    func unchanged(_ name: String, if isSame: Bool) -> AccessChange? {
        guard isSame, rules.ignoresRepeatedSettings else { return nil }
        return AccessChange { $0.name = name }
    }

    mutating func setUser(_ name: String, _ change: (inout AccessUser) -> Void) {
        var user = access.users[name] ?? AccessUser()
        if user.name.isEmpty {
            (user.name, user.createdAt) = (name, lastTime)
            assumeForgottenRemoval(of: name)
        }
        let old = user.password
        change(&user)
        if user.password != old { user.passwordVersion = coordination.nextNumber() }
        set(user)
    }

    /// Applies a change, unless it would lock out all administrators.
    /// `user` promises that it concerns nothing but that user and its tokens.
    mutating func changeWithoutLockout(only user: String? = nil, _ change: (inout Keyspace) -> Void)
        throws(Rejection)
    {
        let before = (access, coordination)
        change(&self)
        guard access.hasPermanentAdministrator else {
            (access, coordination) = before
            throw .access(.lastAdministrator)
        }
        recordAccessChange()
        if let user {
            access.changedUsers = Array(before.0.changedUsers.suffix(Access.maxChangedUsers - 1)) + [user]
        }
    }
}
