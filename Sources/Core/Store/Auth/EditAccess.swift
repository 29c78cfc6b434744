package import Primitives

/// One incremental change of users or roles, with the rules of etcd's Auth service.
///
/// In etcd, any client may manage users while authentication is disabled. That holds here only if this action
/// created the first user. Users that were bootstrapped natively are always protected.
package struct EditAccess: Action {
    /// The raw values are part of the binary encoding.
    package enum Kind: UInt8, StringEnumValue {
        case addUser = 1
        case deleteUser, setPassword, grantRole, revokeRole
        case addRole, deleteRole, grantPermission, revokePermission, enable, disable
    }

    /// The raw values are part of the binary encoding.
    package enum Status: UInt8, StringEnumValue, ActionResult {
        package static let code = ActionCode(140, 3)
        case done = 1
        case userExists, roleExists, roleNotGranted, permissionNotGranted
    }

    package static let code = ActionCode(140, 4)
    /// etcd's name for the built-in administrator role. A stored role of this name only marks that it was
    /// added.
    package static let rootRole = "root"
    /// A role is one row, so the total size of its keys is limited.
    private static let maxRoleBytes = 256 << 10

    package var kind = Kind.addUser, user = "", role = ""
    package var password: Redacted?, grant: Grant?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind)
        try f.hidden(&user)
        try f.hidden(&role)
        try f.hidden(&password)
        try f.hidden(&grant)
    }

    package func usesReserve(in _: Keyspace) -> Bool {
        [.addUser, .addRole, .grantPermission].contains(kind)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [RequiredPermission(.admin, .auth)]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Status {
        let wasProtected = state.protectsUsers
        if wasProtected, state.sender?.authorizer.allows(RequiredPermission(.admin, .auth)) != true {
            throw .access(.denied(user: state.sender?.principal.user ?? "", .admin, .auth, name: []))
        }
        if password != nil { try state.checkSenderMaySetPassword(of: user) }
        if state.access.isEnabled, kind == .disable { try state.checkSenderMayChangeTrust() }
        let before = (state.access, state.coordination)
        let status = try edit(&state)
        guard status == .done else { return status }
        if wasProtected || kind == .enable, !state.access.hasPermanentAdministrator {
            (state.access, state.coordination) = before
            throw .access(.lastAdministrator)
        }
        if !state.access.isBootstrapped {
            state.coordination.remove(RowKey(.openUserManagement))
        } else if !before.0.isBootstrapped {
            state.coordination.set(RowKey(.openUserManagement))
        }
        state.recordAccessChange(isEnabled: kind == .enable ? true : kind == .disable ? false : nil)
        return .done
    }

    private func edit(_ state: inout Keyspace) throws(Rejection) -> Status {
        switch kind {
        case .enable, .disable: return .done
        case .addUser:
            guard state.access.users[user] == nil else { return .userExists }
            if let rejection = state.rejectionOfNewUser(of: nil) { throw .access(rejection) }
            state.makeRoom(forUserOf: nil)
            state.setUser(user) { $0.password = password }
            return .done
        case .addRole:
            guard state.access.role(role) == nil else { return .roleExists }
            guard state.access.roles.count < Limits.roles else { throw .access(.tooMany(Limits.roles)) }
            state.set(AccessRole { ($0.name, $0.grants) = (role, [.etcdLeases]) })
            return .done
        case .deleteUser, .setPassword, .grantRole, .revokeRole: return try editUser(&state)
        case .deleteRole, .grantPermission, .revokePermission: return try editRole(&state)
        }
    }

    /// The role as it is stored in a user.
    private var assignedRole: String { role == Self.rootRole ? AccessRole.administrator : role }

    private func editUser(_ state: inout Keyspace) throws(Rejection) -> Status {
        guard let roles = state.access.users[user]?.roles else { throw .access(.userNotFound(user)) }
        if kind == .grantRole || kind == .revokeRole { try state.checkRolesMayChange(of: user) }
        switch kind {
        case .deleteUser:
            try state.checkMayRemove(user)
            state.removeUser(user)
            state.revokeTokens(state.access.tokens.ids(of: user))
        case .setPassword:
            state.setUser(user) { $0.password = password }
            state.revokeLogins(of: user)
        case .grantRole:
            guard state.access.role(assignedRole) != nil else { throw .access(.roleNotFound(role)) }
            if !roles.contains(assignedRole) { state.setUser(user) { $0.roles.append(assignedRole) } }
        default:
            guard roles.contains(assignedRole) else { return .roleNotGranted }
            state.setUser(user) { $0.roles.removeAll { $0 == assignedRole } }
        }
        return .done
    }

    private func editRole(_ state: inout Keyspace) throws(Rejection) -> Status {
        guard var edited = state.access.roles[role] else { throw .access(.roleNotFound(role)) }
        if kind == .deleteRole {
            try state.requireNoBinding(toRole: role)
            state.deleteRole(edited)
            for user in state.access.users.values where user.roles.contains(where: isDeleted) {
                state.setUser(user.name) { $0.roles.removeAll(where: isDeleted) }
            }
            return .done
        }
        guard let grant else { throw .malformedCommand }
        let count = edited.grants.count
        edited.grants.removeAll { $0.isKeyPermission && $0.names == grant.names }
        if kind == .grantPermission {
            guard edited.grants.count < Limits.roles else { throw .access(.tooMany(Limits.roles)) }
            edited.grants.append(grant)
            let bytes = edited.grants.reduce(0) { $0 + $1.name.count + ($1.names.end?.count ?? 0) }
            guard bytes <= Self.maxRoleBytes else { throw .access(.tooMany(Self.maxRoleBytes)) }
        } else if edited.grants.count == count {
            return .permissionNotGranted
        }
        state.set(edited)
        return .done
    }

    private func isDeleted(_ name: String) -> Bool { name == role || name == assignedRole }
}

extension Grant {
    /// etcd has no permission for leases: every user with a role may use them.
    package static let etcdLeases = Grant([.acquire], to: .leases)

    /// Whether the grant allows access to keys of this store, which is all that etcd's roles can express.
    package var isKeyPermission: Bool { kind == .kv && namespace == nil && !isDenial }
}

extension Keyspace {
    /// Whether ``EditAccess`` requires an administrator.
    package var protectsUsers: Bool {
        access.isEnabled || access.isBootstrapped && !coordination.contains(RowKey(.openUserManagement))
    }
}
