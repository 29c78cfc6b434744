package import Primitives

enum IdentityActions {
    static let all: [any Action.Type] = [
        PutIssuer.self, DeleteIssuer.self, PutBinding.self, DeleteBinding.self, RecordIssuerMetadata.self,
        LogInIdentity.self,
    ]
}

/// Why an action on issuers, bindings or their users failed. The raw values are part of the binary encoding.
public enum IdentityRejection: UInt8, StringEnumValue {
    case issuerNotFound = 1
    case bindingNotFound, tooManyIssuers, tooManyBindings, userNotLocal, boundUserPassword
    case settingsChanged, needsLocalCredential, userTaken, outdatedGroups
}

extension Limits {
    package static let issuers: Int = 100
    package static let bindings: Int = 10_000
}

/// Creates or replaces an issuer.
package struct PutIssuer: AccessAction, AuthorizedAction {
    package static let code: ActionCode = ActionCode(53, 60)

    package var issuer: Issuer = Issuer()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&issuer)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        guard state.hasCapacity else { throw .coordination(.full) }
        let name: String = issuer.name
        let old: Issuer? = state.access.identities.issuers[name]
        if let result = state.unchanged(name, if: old?.encoded == issuer.encoded) { return result }
        try state.checkSenderMayChangeTrust()
        guard old != nil || state.access.identities.issuers.count < Limits.issuers else {
            throw .access(.identity(.tooManyIssuers, name: name))
        }
        try state.changeWithoutLockout { state in
            if let old {
                if !issuer.covers(old) { state.revokeLogins(of: state.bindingNames(of: name)) }
                if !issuer.isKnown(as: old.url) { state.removeUsers(of: name) }
                if issuer.url != old.url || issuer.keyDigests != old.keyDigests {
                    state.removeMetadata(of: name)
                }
            }
            state.access.identities.issuers[name] = issuer
            state.coordination.set(RowKey(.issuer, name), issuer)
        }
        return AccessChange {
            $0.name = name
            $0.isNew = old == nil
        }
    }
}

/// Removes an issuer with its bindings and users, which a later issuer of that name must not inherit.
package struct DeleteIssuer: AccessAction, AuthorizedAction {
    package static let code: ActionCode = ActionCode(53, 61)

    package var issuer: String = ""

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("issuer", &issuer)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.identities.issuers[issuer] != nil else {
            throw .access(.identity(.issuerNotFound, name: issuer))
        }
        try state.changeWithoutLockout { $0.removeIssuer(issuer) }
        return AccessChange { $0.name = issuer }
    }
}

/// Creates or replaces a binding.
package struct PutBinding: AccessAction, AuthorizedAction {
    package static let code: ActionCode = ActionCode(53, 62)

    package var binding: ClaimBinding = ClaimBinding()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&binding)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.identities.issuers[binding.issuer] != nil else {
            throw .access(.identity(.issuerNotFound, name: binding.issuer))
        }
        if let user = binding.user {
            guard state.access.users[user] != nil else { throw .access(.userNotFound(user)) }
            guard state.boundUser(user) == nil else { throw .access(.identity(.userNotLocal, name: user)) }
        }
        if let role = binding.groups.flatMap(\.roles).first(where: { state.access.role($0) == nil }) {
            throw .access(.roleNotFound(role))
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        let old: ClaimBinding? = state.access.identities.bindings[binding.name]
        if let result = state.unchanged(binding.name, if: old?.encoded == binding.encoded) {
            return result
        }
        guard old != nil || state.access.identities.bindings.count < Limits.bindings else {
            throw .access(.identity(.tooManyBindings, name: binding.name))
        }
        let withdrawn: Set<String>? = binding.withdrawnRoles(since: old ?? binding)
        if withdrawn?.isEmpty != true {
            try state.changeWithoutLockout { $0.revokeLogins(of: [binding.name], withAnyOf: withdrawn) }
        }
        state.access.identities.bindings[binding.name] = binding
        state.coordination.set(RowKey(.binding, binding.name), binding)
        return AccessChange {
            $0.name = binding.name
            $0.isNew = old == nil
        }
    }
}

package struct DeleteBinding: AccessAction, AuthorizedAction {
    package static let code: ActionCode = ActionCode(53, 63)

    package var binding: String = ""

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("binding", &binding)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.identities.bindings[binding] != nil else {
            throw .access(.identity(.bindingNotFound, name: binding))
        }
        try state.changeWithoutLockout { $0.removeBindings([binding]) }
        return AccessChange { $0.name = binding }
    }
}

/// Stores the result of a discovery, unless the issuer has moved meanwhile.
package struct RecordIssuerMetadata: AccessAction {
    package static let code: ActionCode = ActionCode(53, 64)

    package var issuer: String = ""
    package var url: String = ""
    package var metadata: IssuerMetadata = IssuerMetadata()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&issuer)
        try f.hidden(&url)
        try f.hidden(&metadata)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.identities.issuers[issuer]?.url == url else {
            throw .access(.identity(.settingsChanged, name: issuer))
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        state.access.identities.metadata[issuer] = metadata
        state.coordination.set(RowKey(.issuerMetadata, issuer), metadata)
        return AccessChange { $0.name = issuer }
    }
}

/// Creates a login token for a JWT that the proposing node has verified.
package struct LogInIdentity: AccessAction {
    package static let code: ActionCode = ActionCode(53, 65)

    /// The ``IdentitySettings/epoch`` of the verification.
    package var epoch: UInt64 = 0
    /// Without a binding, the user only loses its roles.
    package var user: BoundUser = BoundUser()
    /// The roles of the user's groups; nil for a local user.
    package var roles: [String]?
    package var token: NewToken = NewToken()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&epoch)
        try f.hidden(&user)
        try f.hidden(&roles)
        try f.hidden(&token)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    /// A node also checks this before it proposes the action, so that a refusal costs no log entry.
    package func rejection(in state: Keyspace) -> AccessRejection? {
        guard epoch == state.access.identities.epoch else {
            return .identity(.settingsChanged, name: user.issuer)
        }
        // Deleting a local user deletes its bindings, which changes the epoch.
        guard roles != nil else { return nil }
        let exists: Bool = state.access.users[user.name] != nil
        let owner: BoundUser? = state.boundUser(user.name)
        guard exists else {
            return state.hasUserCapacity || !state.idleUsers(limit: 1).isEmpty ? nil : .tooMany(Limits.users)
        }
        guard let owner, owner.issuer == user.issuer, owner.subject.hasSameBytes(as: user.subject) else {
            return .identity(.userTaken, name: user.name)
        }
        let isOutdated: Bool = user.issuedAt < owner.issuedAt && user.groupsHash != owner.groupsHash
        return isOutdated ? .identity(.outdatedGroups, name: user.name) : nil
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        if let rejection = rejection(in: state) { throw .access(rejection) }
        guard let current = roles?.filter({ state.access.role($0) != nil }) else {
            return try createToken(in: &state)
        }
        let isSame: Bool = current == state.access.users[user.name]?.roles
        let created: AccessChange = try isSame ? createToken(in: &state) : logIn(with: current, in: &state)
        var stored: BoundUser = user
        stored.issuedAt = max(user.issuedAt, state.boundUser(user.name)?.issuedAt ?? 0)
        state.coordination.set(RowKey(.boundUser, user.name), stored)
        return created
    }

    private func logIn(with roles: [String], in state: inout Keyspace) throws(Rejection) -> AccessChange {
        var changed: Keyspace = state
        if state.access.users[user.name] == nil, !state.hasUserCapacity { changed.removeIdleUsers() }
        try changed.changeWithoutLockout(only: user.name) { state in
            state.setUser(user.name) { $0.roles = roles }
        }
        let created: AccessChange = try createToken(in: &changed)
        state = changed
        return created
    }

    private func createToken(in state: inout Keyspace) throws(Rejection) -> AccessChange {
        guard let binding = user.bindings.first else { return AccessChange() }
        return try state.createToken(
            token, for: user.name, identity: TokenIdentity(binding: binding, subject: user.subject))
    }
}

extension Keyspace {
    /// A namespace that is restored from the root group's backup must not keep the cluster's issuers.
    mutating func removeIssuers() {
        for name in access.identities.issuers.keys.sorted() { removeIssuer(name) }
    }

    /// A later user of that name must not inherit them.
    mutating func removeBindings(to user: String) {
        let names: [String] = access.identities.bindings.values.filter { $0.user == user }.map(\.name)
        if !names.isEmpty { removeBindings(Set(names)) }
    }

    fileprivate mutating func removeIssuer(_ name: String) {
        removeBindings(bindingNames(of: name))
        removeUsers(of: name)
        removeMetadata(of: name)
        access.identities.issuers[name] = nil
        coordination.remove(RowKey(.issuer, name))
    }

    fileprivate func bindingNames(of issuer: String) -> Set<String> {
        Set(access.identities.bindings.values.filter { $0.issuer == issuer }.map(\.name))
    }

    /// With `roles`, users that have none of them stay logged in.
    fileprivate mutating func revokeLogins(of bindings: Set<String>, withAnyOf roles: Set<String>? = nil) {
        var users: [String] = boundUsers.filter { !bindings.isDisjoint(with: $0.bindings) }.map(\.name)
        if let roles { users.removeAll { roles.isDisjoint(with: access.users[$0]?.roles ?? []) } }
        for user in users { setUser(user) { $0.roles = [] } }
        // A token names only one of the bindings that gave its user roles.
        let names: Set<String> = Set(users)
        removeTokens { token in
            if names.contains(token.user) { return true }
            return roles == nil && token.identity.map { bindings.contains($0.binding) } == true
        }
        access.identities.epoch += 1
        coordination.set(RowKey(.identityEpoch), access.identities.epoch)
    }

    fileprivate mutating func removeBindings(_ names: Set<String>) {
        revokeLogins(of: names)
        for name in names.sorted() {
            access.identities.bindings[name] = nil
            coordination.remove(RowKey(.binding, name))
            coordination.remove(OwnerLabel.row(.binding, name))
        }
    }

    fileprivate mutating func removeUsers(of issuer: String) {
        let users: Set<String> = Set(boundUsers.filter { $0.issuer == issuer }.map(\.name))
        for user in users.sorted() { removeUser(user) }
        removeTokens { users.contains($0.user) }
    }

    fileprivate mutating func removeMetadata(of issuer: String) {
        access.identities.metadata[issuer] = nil
        coordination.remove(RowKey(.issuerMetadata, issuer))
    }
}

// MARK: - Idle users

// Logins create users, and nothing tells the cluster when a person or a job has gone. So at the limit of
// users, those that are no longer in use make room for new ones.

extension Limits {
    /// For this long after its last login, no other subject can take a user's name.
    static let idleUserMilliseconds: Int64 = 30 * 86_400_000
    /// A removal makes all namespaces compare all users, so it takes this many at once.
    fileprivate static let usersPerEviction: Int = 500
}

extension Keyspace {
    fileprivate var hasUserCapacity: Bool { access.users.count < Limits.users }

    /// Returns the users of logins that may be removed, with the least recent login first. A user stays
    /// while it has a valid token, a schedule, or a setting that its next login would not restore.
    fileprivate func idleUsers(limit: Int) -> [String] {
        let cutoff: Int64 = lastTime.milliseconds - Limits.idleUserMilliseconds
        let idle: [BoundUser] = boundUsers.filter { user in
            user.issuedAt <= cutoff / 1_000
                && access.users[user.name].map { $0.createdAt.milliseconds <= cutoff } == true
        }
        guard !idle.isEmpty else { return [] }
        let owners: Set<String> = Set(schedules(limit: Limits.schedules).compactMap(\.owner))
        var names: [String] = []
        for user in idle.sorted(by: { ($0.issuedAt, $0.name) < ($1.issuedAt, $1.name) })
        where names.count < limit && !owners.contains(user.name) && !isInUse(user.name) {
            names.append(user.name)
        }
        return names
    }

    private func isInUse(_ user: String) -> Bool {
        access.limits[user] != nil || access.maxTokenLifetime(of: user) != nil
            || coordination.contains(OwnerLabel.row(.user, user))
            || access.tokens.owned(by: user).contains { !$0.hasExpired(at: lastTime) }
    }

    fileprivate mutating func removeIdleUsers() {
        for user in idleUsers(limit: Limits.usersPerEviction) {
            removeUser(user)
            revokeTokens(access.tokens.ids(of: user))
        }
        recordAccessChange()
    }
}
