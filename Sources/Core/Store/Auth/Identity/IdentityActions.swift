package import Primitives

enum IdentityActions {
    static let all: [any Action.Type] = [
        PutIssuer.self, DeleteIssuer.self, PutBinding.self, DeleteBinding.self, RecordIssuerMetadata.self,
        LogInIdentity.self, SuspendUser.self, RelinkUser.self,
    ]
}

/// Why an action on issuers, bindings or their users failed. The raw values are part of the binary encoding.
public enum IdentityRejection: UInt8, StringEnumValue {
    case issuerNotFound = 1
    case bindingNotFound, tooManyIssuers, tooManyBindings, userNotLocal, boundUserPassword
    case settingsChanged, needsLocalCredential, userTaken, outdatedGroups
    case clientSecretNeeded = 30
    case suspended = 40
    case issuedBeforeCutoff, tooManyUsers, otherServiceAccount
    case rolesFollowBindings, tokenNeedsLogin, mustResumeFirst, userIsLocal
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
        let name: String = self.issuer.name
        let old: Issuer? = state.access.identities.issuers[name]
        let issuer: Issuer = try self.issuer.resolvingSecret(replacing: old)
        if let result = state.unchanged(name, if: old?.encoded == issuer.encoded) { return result }
        try state.checkSenderMayChangeTrust()
        guard old != nil || state.access.identities.issuers.count < Limits.issuers else {
            throw .access(.identity(.tooManyIssuers, name: name))
        }
        if let old, !issuer.isKnown(as: old.url) {
            for user in state.boundUsers where user.issuer == name { try state.checkMayRemove(user.name) }
        }
        try state.changeWithoutLockout { state in
            if let old {
                if !issuer.covers(old) { state.revokeLogins(ofIssuer: name) }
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
        try state.replace(old, with: binding)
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

    mutating func removeIssuer(_ name: String) {
        removeBindings(bindingNames(of: name))
        removeUsers(of: name)
        removeMetadata(of: name)
        access.identities.issuers[name] = nil
        coordination.remove(RowKey(.issuer, name))
    }

    func bindingNames(of issuer: String) -> Set<String> {
        Set(access.identities.bindings.values.filter { $0.issuer == issuer }.map(\.name))
    }

    fileprivate mutating func replace(_ old: ClaimBinding?, with new: ClaimBinding) throws(Rejection) {
        let withdrawn: Set<String>? = new.withdrawnRoles(since: old ?? new)
        let isShorter: Bool = new.timeToLive < old?.timeToLive ?? 0
        func store(in state: inout Keyspace) {
            state.access.identities.bindings[new.name] = new
            state.coordination.set(RowKey(.binding, new.name), new)
        }
        let isNarrower: Bool = withdrawn?.isEmpty != true
        guard isNarrower || isShorter || rules.tracksSubjects && new.user == nil else {
            return store(in: &self)
        }
        try changeWithoutLockout { state in
            store(in: &state)
            guard state.rules.tracksSubjects else {
                return state.revokeLogins(of: [new.name], withAnyOf: isShorter ? nil : withdrawn)
            }
            if isNarrower { state.advanceIdentityEpoch() }
            if withdrawn == nil { state.coordination.remove(RowKey(.boundAccount, new.name)) }
            state.updateLogins(replacing: old.map { [$0] } ?? [], with: new)
        }
    }

    /// The users keep their roles, so that replacing a key stops no schedule.
    fileprivate mutating func revokeLogins(ofIssuer name: String) {
        let bindings: Set<String> = bindingNames(of: name)
        guard rules.tracksSubjects else { return revokeLogins(of: bindings) }
        let issuers: [String: String] = access.identities.issuerOfUser
        removeTokens { issuers[$0.user] == name || $0.identity.map { bindings.contains($0.binding) } == true }
        advanceIdentityEpoch()
    }

    /// The rule before level 6. With `roles`, users that have none of them stay logged in.
    private mutating func revokeLogins(of bindings: Set<String>, withAnyOf roles: Set<String>? = nil) {
        var users: [String] = boundUsers.filter { !bindings.isDisjoint(with: $0.bindings) }.map(\.name)
        if let roles { users.removeAll { roles.isDisjoint(with: access.users[$0]?.roles ?? []) } }
        for user in users { setUser(user) { $0.roles = [] } }
        // A token names only one of the bindings that gave its user roles.
        let names: Set<String> = Set(users)
        removeTokens { token in
            if names.contains(token.user) { return true }
            return roles == nil && token.identity.map { bindings.contains($0.binding) } == true
        }
        advanceIdentityEpoch()
    }

    mutating func advanceIdentityEpoch() {
        access.identities.epoch += 1
        coordination.set(RowKey(.identityEpoch), access.identities.epoch)
    }

    mutating func removeBindings(_ names: Set<String>) {
        let old: [ClaimBinding] = names.sorted().compactMap { access.identities.bindings[$0] }
        for name in names.sorted() {
            access.identities.bindings[name] = nil
            coordination.remove(RowKey(.binding, name))
            coordination.remove(RowKey(.boundAccount, name))
            coordination.remove(OwnerLabel.row(.binding, name))
        }
        guard rules.tracksSubjects else { return revokeLogins(of: names) }
        advanceIdentityEpoch()
        updateLogins(replacing: old, with: nil)
    }

    fileprivate mutating func removeUsers(of issuer: String) {
        let users: Set<String> = Set(boundUsers.filter { $0.issuer == issuer }.map(\.name))
        removeSubjects(of: issuer)
        for user in users.sorted() { removeUser(user) }
        removeTokens { users.contains($0.user) }
    }

    mutating func removeMetadata(of issuer: String) {
        access.identities.metadata[issuer] = nil
        coordination.remove(RowKey(.issuerMetadata, issuer))
    }
}
