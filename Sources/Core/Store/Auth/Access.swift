public import Primitives

// The replicated users, roles and tokens. They are stored as rows of the coordination state. A decoded copy
// is also cached, because every request reads them.

/// Secret bytes that are hidden from descriptions and reflection, so that they cannot be logged by accident.
public struct Redacted: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible,
    CustomReflectable
{
    /// The secret bytes.
    public let bytes: [UInt8]
    /// Wraps secret bytes.
    public init(_ bytes: [UInt8]) { self.bytes = bytes }
    /// A placeholder that does not reveal the bytes.
    public var description: String { "(sealed)" }
    /// The same placeholder as ``description``.
    public var debugDescription: String { description }
    /// A mirror without children, which hides the bytes from `dump`.
    public var customMirror: Mirror { Mirror(self, children: []) }
}

extension Redacted: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.sized(bytes) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        bytes = [UInt8](try reader.sized())
    }
}

/// A user account.
public struct AccessUser: Sendable, Equatable {
    /// The user's name.
    public package(set) var name = ""
    /// The password hash, or nil if the user has no password.
    public package(set) var password: Redacted?
    /// The names of the user's roles.
    public package(set) var roles: [String] = []
    /// A number that changes whenever the password changes.
    public package(set) var passwordVersion: UInt64 = 0
    /// The time at which the user was created, taken from the leader's timestamp on the log entry.
    public package(set) var createdAt = WallTime(milliseconds: 0)

    /// Whether the user has the `admin` role.
    public var isAdministrator: Bool { roles.contains(AccessRole.administrator) }

    package init() {}
}

/// A named list of grants.
public struct AccessRole: Sendable, Equatable {
    /// The role's name.
    public package(set) var name = ""
    /// The permissions that the role grants or denies.
    public package(set) var grants: [Grant] = []

    /// The name of the built-in role that has all permissions.
    public static let administrator = "admin"

    fileprivate static let full = {
        var role = AccessRole()
        (role.name, role.grants) = (administrator, [.everything])
        return role
    }()

    package init() {}
}

/// The access control state: users, roles, tokens and rate limits.
public struct Access: Sendable {
    static let maxChangedUsers: Int = 256

    /// The user of each of the latest versions, back to the last one that changed more than a single user.
    /// It is not replicated, and only saves ``MirrorAccess`` from comparing all users.
    var changedUsers: [String] = []
    /// Whether access control is enforced.
    public internal(set) var isEnabled = false
    /// A counter that is incremented on every change that can affect a namespace or an open request.
    public internal(set) var version: UInt64 = 0
    /// The users by name.
    public internal(set) var users: [String: AccessUser] = [:]
    /// The roles by name, except the built-in `admin` role.
    public internal(set) var roles: [String: AccessRole] = [:]
    /// The tokens by id. Some may have expired.
    package internal(set) var tokens: TokenTable = TokenTable()
    /// By user name.
    var revokedLogins: [String: RevokedLogins] = [:]
    /// By user name. A namespace has the entries of its own users.
    var removedUsers: [String: RemovedUser] = [:]
    /// The grants on deleted namespaces, by role. Only the root group has them.
    var suspendedGrants: [String: [Grant]] = [:]
    /// The per-node rate limits by user name. The entry ``RateLimits/defaultUser`` applies to users without
    /// their own.
    public internal(set) var limits: [String: RateLimits] = [:]
    /// The maximum lifetime of tokens by user, in milliseconds. Only the root group has it.
    var tokenLifetimes: [String: Int64] = [:]
    /// Since when each suspended user has been so. Namespaces get no copy of these users.
    package internal(set) var suspensions: [String: WallTime] = [:]
    /// Only the root group has issuers and bindings.
    package internal(set) var identities: IdentitySettings = IdentitySettings()
    /// In a namespace, the ``version`` of the root group's state that was copied last; nil if none was.
    var mirroredVersion: UInt64?

    /// Whether the first user has been created. From then on, at least one user is an administrator, unless
    /// ``EditAccess`` created the users and authentication is disabled.
    public var isBootstrapped: Bool { !users.isEmpty }

    /// Returns whether `name` is valid for a role, issuer or binding: 1 to 64 letters, digits and `-_.@+'`.
    public static func isValidName(_ name: String) -> Bool {
        (1...64).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                switch byte {
                case 48...57, 64...90, 97...122, 39, 43, 45, 46, 95: true
                default: false
                }
            }
    }

    /// Returns a principal's permissions, or nil if the principal is unknown or its token has expired.
    /// When applying a command, pass the keyspace's `rules`, so that all replicas decide alike.
    package func permissions(
        of principal: Principal, at time: WallTime, rules: ReplayRules = .current
    ) -> Permissions? {
        if principal.attestation == .foreignUser { return Permissions([], nil) }
        guard let user = users[principal.user], !isSuspended(user.name),
            user.name.hasSameBytes(as: principal.user) || !rules.tracksSubjects
        else { return nil }
        guard let id = principal.token else { return Permissions(grants(of: user.roles), nil) }
        if principal.attestation == .login {
            let isRevoked: Bool = revokedLogins[principal.user]?.contains(id) == true
            return isRevoked ? nil : Permissions(grants(of: user.roles), nil)
        }
        guard let token = tokens[id], token.user == principal.user, !token.hasExpired(at: time) else {
            return nil
        }
        guard let roles = token.roles else { return Permissions(grants(of: user.roles), token.scope) }
        let valid = user.isAdministrator ? roles : roles.filter(user.roles.contains)
        let denials = rules.tokensInheritDenials ? grants(of: user.roles).filter(\.isDenial) : []
        return Permissions(grants(of: valid) + denials, token.scope)
    }

    /// Returns the role with this name, including the built-in `admin` role.
    public func role(_ name: String) -> AccessRole? { name == AccessRole.administrator ? .full : roles[name] }

    private func grants(of names: [String]) -> [Grant] {
        // Most users have exactly one role. In that case, return the role's grants without copying them.
        names.count == 1 ? role(names[0])?.grants ?? [] : names.flatMap { role($0)?.grants ?? [] }
    }

    /// Whether some administrator has a password or an unrestricted token that never expires.
    package var hasPermanentAdministrator: Bool {
        users.values.contains { user in
            user.isAdministrator && !isSuspended(user.name)
                && (user.password != nil
                    || tokens.explicit.values.contains {
                        $0.user == user.name && $0.expiresAt == nil && $0.isUnrestricted
                    })
        }
    }
}

/// The effective permissions of a principal.
public struct Permissions: Sendable, Equatable {
    private let grants: [Grant]
    /// The resources that the permissions are restricted to, or nil for all resources.
    private let scope: Grant?

    init(_ grants: [Grant], _ scope: Grant?) { (self.grants, self.scope) = (grants, scope) }

    /// Returns whether the permission is granted on the named resource.
    func allows(_ permission: Permission, _ kind: ResourceKind, _ name: UnsafeRawBufferPointer) -> Bool {
        if let scope {
            guard scope.covers(kind), unsafe scope.matches(name) else { return false }
        }
        var isAllowed = false
        for grant in grants where unsafe grant.applies(permission, kind) && grant.matches(name) {
            if grant.isDenial { return false }
            isAllowed = true
        }
        return isAllowed
    }

    /// Returns whether the permission is granted on the resources in a scope.
    public func allows(_ permission: Permission, _ kind: ResourceKind, _ resources: ResourceScope) -> Bool {
        switch resources {
        case .name(let name): unsafe name.withUnsafeBytes { unsafe allows(permission, kind, $0) }
        case .all(let range) where range.isSingleKey: allows(permission, kind, .name(range.start))
        case .all(let range): readableRanges(permission, kind).containsAll(of: range)
        case .some: !readableRanges(permission, kind).isEmpty || kind == .leases && includesLeases(permission)
        }
    }

    /// Returns whether a deny rule forbids the permission on the named resource.
    func denies(_ permission: Permission, _ kind: ResourceKind, _ name: [UInt8]) -> Bool {
        grants.contains { $0.isDenial && $0.applies(permission, kind) && $0.names.contains(name) }
    }

    /// Returns whether a deny rule forbids the permission on a Unicode-equivalent spelling of `name`.
    func deniesEquivalent(of name: [UInt8], _ permission: Permission, _ kind: ResourceKind) -> Bool {
        grants.contains { grant in
            guard grant.isDenial, grant.applies(permission, kind) else { return false }
            let (name, denied) = (
                String(decoding: name, as: UTF8.self), String(decoding: grant.name, as: UTF8.self)
            )
            return grant.isPrefix ? name.hasPrefix(denied) : name == denied
        }
    }

    /// Returns whether the permission on leases is implied by a permission on keys, locks or other resources
    /// that can be attached to a lease.
    private func includesLeases(_ permission: Permission) -> Bool {
        guard permission == .read || permission == .acquire,
            !denies(permission, .leases, Lease.generatedPrefix)
        else {
            return false
        }
        return ResourceKind.leased.contains { allows(permission, $0, .some) } || allows(.write, .kv, .some)
            || permission == .read && allows(.read, .kv, .some)
    }

    /// Returns whether a grant gives access to a lease even if another user owns the lease. The grant must
    /// name the lease: broad patterns (`leases`, `leases:l-*`) cover only the user's own leases. For reading,
    /// a broad grant of `read`, `watch` or `admin` is also enough.
    func sharesLease(_ id: String, for permission: Permission) -> Bool {
        grants.contains { grant in
            guard !grant.isDenial, grant.applies(permission, .leases), grant.names.contains(id.utf8) else {
                return false
            }
            if permission == .read,
                !grant.permissions.isDisjoint(with: PermissionSet([.read, .watch, .admin]))
            {
                return true
            }
            return !grant.name.isEmpty && !(grant.isPrefix && Lease.isGenerated(id))
        } && allows(permission, .leases, .name(id))
    }

    /// Returns the ranges of resource names on which the permission is granted.
    public func readableRanges(_ permission: Permission, _ kind: ResourceKind) -> ReadableRanges {
        let found = grants.filter { $0.applies(permission, kind) }
        let readableRanges = ReadableRanges(
            found.filter { !$0.isDenial }.map(\.names), without: found.filter(\.isDenial).map(\.names))
        guard let scope else { return readableRanges }
        return readableRanges.within(scope.covers(kind) ? scope.names : .empty)
    }
}

/// A selection of resources of one kind.
public enum ResourceScope: Sendable, Hashable {
    /// The resource with this name.
    case name([UInt8])
    /// All resources whose names are in this range.
    case all(KeyRange)
    /// At least one resource of the kind. Used for listings, which omit the resources that the caller may not
    /// access.
    case some

    /// All resources of the kind.
    public static let whole = ResourceScope.all(.all)
    /// Returns the scope of the resource with this name.
    public static func name(_ name: String) -> ResourceScope { .name(Array(name.utf8)) }
}

extension KeyRange {
    fileprivate static let empty = KeyRange(start: [], end: [])
}

// MARK: - Rows

extension AccessUser: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &password, &roles)
        try f.hidden(&passwordVersion, &createdAt)
    }
}

extension AccessRole: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &grants)
    }
}

/// The stored form of `Access.isEnabled` and `Access.version`.
private struct AccessSettings: FieldCodable {
    var isEnabled = false, version: UInt64 = 0
    init() {}
    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&isEnabled, &version)
    }
}

extension Access {
    /// Decodes the state from its rows. Returns nil if they are malformed, which can happen when they come
    /// from a checkpoint.
    init?(_ state: Coordination) {
        guard let settings = state.singleton(.access, or: AccessSettings()),
            let users: [String: AccessUser] = Self.read(.user, state),
            let roles: [String: AccessRole] = Self.read(.role, state),
            let tokens: [String: StoredToken] = Self.read(.token, state),
            let revoked: [String: RevokedLogins] = Self.read(.revokedLogins, state),
            let removed: [String: RemovedUser] = Self.read(.removedUser, state),
            let suspended: [String: [Grant]] = Self.read(.suspendedGrants, state),
            let parents: [String: String] = Self.read(.tokenParent, state),
            let lifetimes: [String: Int64] = Self.read(.tokenLifetime, state),
            let suspensions: [String: WallTime] = Self.read(.suspension, state),
            let identities = IdentitySettings(state),
            let limits: [String: RateLimits] = Self.read(.rateLimits, state)
        else { return nil }
        (isEnabled, version) = (settings.isEnabled, settings.version)
        self.users = users
        self.roles = roles
        self.limits = limits
        self.identities = identities
        self.suspensions = suspensions
        revokedLogins = revoked
        removedUsers = removed
        suspendedGrants = suspended
        for (id, stored) in tokens { self.tokens[id] = stored.token }
        for (id, parent) in parents { self.tokens.link(id, to: parent) }
        tokenLifetimes = lifetimes
        if state.contains(RowKey(.mirroredAccess)) {
            mirroredVersion = state.singleton(.mirroredAccess, or: UInt64.zero)
        }
    }

    static func read<Value: BinaryCodable>(_ kind: RowKind, _ state: Coordination) -> [String: Value]? {
        var (values, isValid): ([String: Value], Bool) = ([:], true)
        state.forEach(RowKey(kind)) { key, bytes in
            var reader = ByteReader(bytes)
            let name = String(decoding: key.bytes.dropFirst().dropLast(), as: UTF8.self)
            values[name] = try? Value(reading: &reader)
            isValid = values[name] != nil && (try? reader.expectEnd()) != nil
            return isValid
        }
        return isValid ? values : nil
    }
}

extension Keyspace {
    mutating func set(_ user: AccessUser) {
        access.users[user.name] = user
        coordination.set(RowKey(.user, user.name), user)
    }

    mutating func set(_ role: AccessRole) {
        access.roles[role.name] = role
        coordination.set(RowKey(.role, role.name), role)
    }

    mutating func removeUser(_ name: String) {
        recordRemoval(of: name)
        expel(name)
        dropUser(name)
    }

    /// Removes a user from a copy of the root group's state, where its name stays in use.
    mutating func dropUser(_ name: String) {
        removeBindings(to: name)
        access.users[name] = nil
        coordination.remove(RowKey(.user, name))
        unbind(name)
        setSuspension(nil, of: name)
        coordination.remove(OwnerLabel.row(.user, name))
        removeLimits(of: name)
        removeTokenLifetime(of: name)
        setRevokedLogins(nil, of: name)
    }

    mutating func removeRole(_ name: String) {
        access.roles[name] = nil
        coordination.remove(RowKey(.role, name))
        coordination.remove(OwnerLabel.row(.role, name))
        setSuspendedGrants([], of: name)
    }

    /// Increments `Access.version`, and optionally enables or disables access control.
    mutating func recordAccessChange(isEnabled: Bool? = nil) {
        access.isEnabled = isEnabled ?? access.isEnabled
        access.version += 1
        access.changedUsers = []
        trimRemovedUsers()
        var settings = AccessSettings()
        (settings.isEnabled, settings.version) = (access.isEnabled, access.version)
        coordination.set(RowKey(.access), settings)
    }
}
