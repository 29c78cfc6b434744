// Users, roles, tokens and rate limits are managed in the root group. Each namespace holds a copy, so that it
// authorizes requests like any store, also while the root group is unavailable. The copy has
// only the namespace's own users, and no logins.

package import Primitives

/// One change to a namespace's copy of the access control state.
private enum AccessUpdate: BinaryCodable {
    case role(AccessRole)
    case user(AccessUser)
    case token(AccessToken)
    case limits(RateLimits)
    case removal(RowKind, String)
    case revokedLogins(String, RevokedLogins)
    case removedUser(String, RemovedUser)

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .role(let role): writer.tagged(1, role)
        case .user(let user): writer.tagged(2, user)
        case .token(let token): writer.tagged(3, token)
        case .limits(let limits): writer.tagged(4, limits)
        case .removal(let kind, let name): writer.tagged(5, kind, name)
        case .revokedLogins(let user, let logins): writer.tagged(6, user, logins)
        case .removedUser(let user, let removal): writer.tagged(200, user, removal)
        }
    }

    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .role(try reader.next())
        case 2: self = .user(try reader.next())
        case 3: self = .token(try reader.next())
        case 4: self = .limits(try reader.next())
        case 5: self = .removal(try reader.next(), try reader.next())
        case 6: self = .revokedLogins(try reader.next(), try reader.next())
        case 200: self = .removedUser(try reader.next(), try reader.next())
        default: throw .malformed
        }
    }

    var byteCount: Int {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.take().count
    }
}

/// The part of the root group's state that a namespace holds.
private struct Projection {
    var roles: [String: AccessRole] = [:]
    var users: [String: AccessUser] = [:]
    var tokens: [String: AccessToken] = [:]
    var limits: [String: RateLimits] = [:]
    var revokedLogins: [String: RevokedLogins] = [:]
    var removedUsers: [String: RemovedUser] = [:]

    init(ofUsersIn namespace: String, _ root: Access, only names: Set<String>?, copied: [String: AccessToken])
    {
        let own: [String: AccessRole] = root.roles.mapValues { $0.projected(to: namespace) }
            .filter { !$0.value.grants.isEmpty }
        let applies: (String) -> Bool = { $0 == AccessRole.administrator || own[$0] != nil }
        roles = own
        limits[RateLimits.defaultUser] = root.limits[RateLimits.defaultUser]
        // Logins that an earlier release copied stay, because commands in flight name them.
        var ids: [String] = copied.values.filter(\.isPlainLogin).map(\.id)
        for (name, user) in root.users.only(names)
        where user.roles.contains(where: applies) && !root.isSuspended(name) {
            users[name] = user.withoutPassword
            users[name]?.roles = user.roles.filter(applies)
            limits[name] = root.limits[name]
            revokedLogins[name] = root.revokedLogins[name]
            removedUsers[name] = root.removedUsers[name]
            ids += root.tokens.explicitIDs(of: name)
        }
        for id in ids {
            guard var token = root.tokens[id]?.projected(to: namespace), users[token.user] != nil else {
                continue
            }
            token.roles = token.roles?.filter(applies)
            token.name = ""
            tokens[id] = token
        }
    }
}

extension Dictionary {
    /// Nil selects all entries.
    fileprivate func only(_ selected: Set<Key>?) -> [Key: Value] {
        guard let selected else { return self }
        var entries: [Key: Value] = [:]
        for key in selected { entries[key] = self[key] }
        return entries
    }
}

private func tokensByID(_ tokens: [AccessToken]) -> [String: AccessToken] {
    Dictionary(tokens.map { ($0.id, $0) }) { first, _ in first }
}

extension TokenTable {
    fileprivate var byID: [String: AccessToken] {
        loginCount == 0 ? explicit : tokensByID(Array(values))
    }
}

/// Brings a namespace's copy of the access control state closer to the root group's.
package struct MirrorAccess: AccessAction {
    package static let code = ActionCode(121, 5)
    /// Larger differences take several actions.
    private static let maxBytes = 512 << 10

    /// The version of the copy from which the updates were computed, and of the root group's state.
    private var baseVersion: UInt64 = 0, rootVersion: UInt64 = 0
    private var isEnabled = false
    private var updates: [AccessUpdate] = []
    /// Whether the copy equals the root group's state afterwards.
    private var isComplete = true
    package init() {}

    /// Computes the updates that turn `copy` into the part of `root` that applies to `namespace`.
    package init(from root: Access, to copy: Access, in namespace: String) {
        (baseVersion, rootVersion, isEnabled) = (copy.version, root.version, root.isEnabled)
        var (removals, changes): ([AccessUpdate], [AccessUpdate]) = ([], [])
        func compare<Value: Equatable>(
            _ kind: RowKind, _ wanted: [String: Value], _ current: [String: Value],
            _ update: (String, Value) -> AccessUpdate
        ) {
            removals += current.keys.filter { wanted[$0] == nil }.map { .removal(kind, $0) }
            changes += wanted.filter { current[$0.key] != $0.value }.map { update($0.key, $0.value) }
        }
        let changed: Set<String>? = root.usersChanged(since: copy.mirroredVersion)
        let owned: [AccessToken]? = changed?.flatMap { copy.tokens.owned(by: $0) }
        let copied: [String: AccessToken] = owned.map(tokensByID) ?? copy.tokens.byID
        let wanted: Projection = Projection(ofUsersIn: namespace, root, only: changed, copied: copied)
        compare(.role, wanted.roles, copy.roles) { .role($1) }
        // Before the users, so that a partial copy never has a new user in the old generation.
        compare(.removedUser, wanted.removedUsers, copy.removedUsers.only(changed)) { .removedUser($0, $1) }
        compare(.user, wanted.users, copy.users.only(changed)) { .user($1) }
        compare(.revokedLogins, wanted.revokedLogins, copy.revokedLogins.only(changed)) {
            .revokedLogins($0, $1)
        }
        compare(.token, wanted.tokens, copied) { .token($1) }
        compare(.rateLimits, wanted.limits.only(changed), copy.limits.only(changed)) { .limits($1) }
        var bytes = 0
        for update in removals + changes {
            bytes += update.byteCount
            isComplete = bytes <= Self.maxBytes || updates.isEmpty
            guard isComplete else { break }
            updates.append(update)
        }
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&baseVersion)
        try f.hidden(&rootVersion)
        try f.hidden(&isEnabled)
        try f.hidden(&updates)
        try f.hidden(&isComplete)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        // Any replica may propose the action, so ignore one that another has overtaken.
        guard state.access.version == baseVersion,
            state.access.mirroredVersion.map({ $0 < rootVersion }) ?? true
        else { return AccessChange() }
        for update in updates { state.apply(update) }
        if isComplete { state.setMirroredVersion(rootVersion) }
        state.recordAccessChange(isEnabled: isEnabled)
        return AccessChange()
    }
}

extension Access {
    /// Returns nil if more than single users may have changed.
    fileprivate func usersChanged(since old: UInt64?) -> Set<String>? {
        guard let old, old < version, version - old <= UInt64(changedUsers.count) else { return nil }
        return Set(changedUsers.suffix(Int(version - old)))
    }

    /// Returns whether this copy includes every change to the root group's state up to `rootVersion`.
    package func mirrors(_ version: UInt64) -> Bool { rootVersion.map { $0 >= version } ?? false }

    /// The newest version of the root group's state that this copy includes.
    package var rootVersion: UInt64? { mirroredVersion ?? (isBootstrapped ? nil : 0) }

    /// In the root group, returns the principal with an attestation if it is valid and `copy` omits it.
    func attest(_ claimed: Principal, for copy: Access, at time: WallTime) -> Principal {
        var principal: Principal = Principal(user: claimed.user, token: claimed.token)
        guard let user = users[principal.user], permissions(of: principal, at: time) != nil else {
            return principal
        }
        // The copy may still have an earlier user of the same name.
        guard let copied = copy.users[user.name], copy.generation(of: user.name) >= generation(of: user.name)
        else {
            principal.attestation = .foreignUser
            return principal
        }
        // This replica may be behind the copy, and have an earlier user of the same name.
        if let id = principal.token, tokens.explicit[id] == nil, copied.createdAt == user.createdAt,
            version >= copy.revokedLogins[user.name]?.minVersion ?? 0
        {
            principal.attestation = .login
        }
        return principal
    }

    /// In the root group, throws unless a namespace's copy would grant the caller `admin` on `cluster`.
    package func requireAdministrator(of namespace: String, _ caller: Authorizer, at time: WallTime)
        throws(AccessRejection)
    {
        let required: RequiredPermission = RequiredPermission(.admin, .cluster)
        guard namespace != Namespace.defaultName else { return try caller.require(required) }
        var copy: Access = self
        // The administrator of a deleted namespace may restore it.
        for (name, grants) in suspendedGrants { copy.roles[name]?.grants += grants }
        copy.roles = copy.roles.mapValues { $0.projected(to: namespace) }
        if let id = caller.principal.token { copy.tokens[id] = tokens[id]?.projected(to: namespace) }
        guard copy.authorizer(caller.principal, at: time).allows(required) else {
            throw .denied(user: caller.principal.user, .admin, .cluster, name: Array(namespace.utf8))
        }
    }
}

extension Keyspace {
    fileprivate mutating func apply(_ update: AccessUpdate) {
        switch update {
        case .role(let role): set(role)
        case .user(let user): set(user)
        case .token(let token): set(token)
        case .limits(let limits): set(limits)
        case .removal(.role, let name): removeRole(name)
        case .removal(.user, let name): dropUser(name)
        case .removedUser(let user, let removal): setRemoval(removal, of: user)
        case .removal(.removedUser, let user): setRemoval(nil, of: user)
        case .removal(.token, let id): removeToken(id)
        case .removal(.rateLimits, let name): removeLimits(of: name)
        case .revokedLogins(let user, let logins): setRevokedLogins(logins, of: user)
        case .removal(.revokedLogins, let user): setRevokedLogins(nil, of: user)
        case .removal: break
        }
    }

    mutating func setMirroredVersion(_ version: UInt64?) {
        access.mirroredVersion = version
        if let version {
            coordination.set(RowKey(.mirroredAccess), version)
        } else {
            coordination.remove(RowKey(.mirroredAccess))
        }
    }
}

extension AccessUser {
    /// Only the root group checks passwords, so that failed attempts are limited in one place.
    fileprivate var withoutPassword: AccessUser {
        var user = self
        user.password = nil
        return user
    }
}

extension AccessRole {
    fileprivate func projected(to namespace: String) -> AccessRole {
        var role = self
        role.grants = grants.filter { $0.namespace == namespace }.map { $0.moved(to: nil) }
        return role
    }
}

extension AccessToken {
    /// A token that is restricted to resources of another namespace has no permissions in this one.
    fileprivate func projected(to namespace: String) -> AccessToken {
        var token = self
        token.identity = nil
        token.lastUsedAt = nil
        guard let scope else { return token }
        token.scope = scope.namespace == namespace ? scope.moved(to: nil) : nil
        if scope.namespace != namespace { token.roles = [] }
        return token
    }
}
