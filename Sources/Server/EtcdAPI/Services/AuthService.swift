import Admission
import Primitives
import Store

/// Serves the Auth service from the store's users and roles.
final class AuthService {
    private static let permissionTypes = ["READ", "WRITE", "READWRITE"]
    private static let permissionSets = [
        PermissionSet([.watch, .read]), PermissionSet([.write]), PermissionSet([.watch, .read, .write]),
    ]
    private static let maxPasswordBytes = 1_024

    private let executor: CallExecutor

    init(_ executor: CallExecutor) { self.executor = executor }

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        switch call.method {
        case .authenticate:
            let (user, password) = (try fields.string(1, "name"), try Self.password(fields))
            executor.authority.logIn(user, password, for: call) { [executor] result in
                switch result {
                case .success(let token): executor.respond(call) { $0.string(2, "token", token) }
                case .failure(let error): call.finish(error)
                }
            }
        case .authStatus:
            executor.read(call) { [executor] in
                let access = executor.replica.keyspace.access
                executor.respond(call) { writer in
                    writer.bool(2, "enabled", access.isEnabled)
                    writer.uint64(3, "authRevision", access.version + 1)
                }
            }
        case _ where executor.replica.isNamespace:
            throw EtcdError(.unimplemented, "users and roles belong to the whole cluster: see parley user")
        case .userGet, .userList, .roleGet, .roleList:
            let name = call.method == .roleGet ? try fields.string(1, "role") : try fields.string(1, "name")
            executor.read(call) { [self] in
                authorize(call, .read, isOwn: isOwn(name, call)) { [self] in show(name, call) }
            }
        default:
            let (edit, password) = try Self.edit(call.method, fields)
            call.audit([edit.user, edit.role].filter { !$0.isEmpty }.map { Array($0.utf8) })
            executor.read(call) { [self] in
                authorize(call, .admin) { [self] in apply(edit, password: password, for: call) }
            }
        }
    }

    private func authorize(
        _ call: EtcdCall, _ permission: Permission, isOwn: Bool = false, then body: @escaping () -> Void
    ) {
        guard executor.replica.keyspace.protectsUsers else { return body() }
        executor.authorize(
            call, isOwn ? [] : [RequiredPermission(permission, .auth)], when: .onceUsersExist, then: body)
    }

    // MARK: Reads

    /// Whether the call asks about its own user, or about a role of that user.
    private func isOwn(_ name: String, _ call: EtcdCall) -> Bool {
        guard let user = call.caller?.principal.user else { return false }
        return call.method == .userGet && name == user
            || call.method == .roleGet
                && executor.replica.keyspace.access.users[user]?.roles.contains(name) == true
    }

    private func show(_ name: String, _ call: EtcdCall) {
        let access = executor.replica.keyspace.access
        switch call.method {
        case .userList: executor.respond(call) { $0.strings(2, "users", access.users.keys.sorted()) }
        case .roleList: executor.respond(call) { $0.strings(2, "roles", access.roles.keys.sorted()) }
        case .userGet:
            guard let user = access.users[name] else { return call.finish(.userNotFound) }
            // The native role of this name is a placeholder, and must not look like the administrators' role.
            let roles = user.roles.filter { $0 != EditAccess.rootRole }
                .map { $0 == AccessRole.administrator ? EditAccess.rootRole : $0 }
            executor.respond(call) { $0.strings(2, "roles", roles.sorted()) }
        default:
            guard let role = access.roles[name] else { return call.finish(.roleNotFound) }
            let grants = role.grants.filter { $0.covers(.kv) && !$0.isDenial }.sorted {
                $0.name.lexicographicallyPrecedes($1.name)
            }
            executor.respond(call) { writer in
                writer.messages(2, "perm", grants, Self.write)
                // etcd has no such fields. Without them, a migration could give users more permissions.
                writer.bool(1_000, "parley_has_denials", role.grants.contains(where: \.isDenial))
                writer.bool(
                    1_001, "parley_has_other_grants",
                    role.grants.contains { !$0.isKeyPermission && $0 != .etcdLeases })
            }
        }
    }

    private static func write(to writer: inout MessageWriter, _ grant: Grant) {
        let mayWrite = !grant.permissions.isDisjoint(with: PermissionSet([.write, .admin]))
        let mayRead = grant.permissions != PermissionSet([.write])
        writer.choice(1, "permType", mayWrite ? mayRead ? 2 : 1 : 0, of: permissionTypes)
        writer.bytes(2, "key", grant.name.isEmpty ? [0] : grant.name)
        if grant.names.onlyKey == nil { writer.bytes(3, "range_end", grant.names.end ?? [0]) }
    }

    // MARK: Changes

    private static func password(_ fields: MessageReader) throws(EtcdError) -> Redacted {
        let password = Array(try fields.string(2, "password").utf8)
        guard password.count <= maxPasswordBytes else {
            throw .invalidArgument("a password may have at most \(maxPasswordBytes) bytes")
        }
        return Redacted(password)
    }

    private static func grant(type: Int, key: [UInt8], end: [UInt8]) throws(EtcdError) -> Grant {
        for bound in [key, end] where !bound.isEmpty { try validate(key: bound) }
        let isAll = end == [0] && (key.isEmpty || key == [0])
        let range = isAll ? KeyRange.all : KeyRange(key: key, rangeEnd: end)
        guard isAll || !key.isEmpty && !range.isEmpty else { throw .invalidAuthManagement }
        return Grant(permissionSets[type], toKeys: range)
    }

    /// Returns the change that a request asks for, and the password that must be hashed for it.
    private static func edit(_ method: EtcdMethod, _ fields: MessageReader) throws(EtcdError) -> (
        EditAccess, Redacted?
    ) {
        var (edit, password) = (EditAccess(), Redacted?.none)
        switch method {
        case .authEnable: edit.kind = .enable
        case .authDisable: edit.kind = .disable
        case .userAdd, .userChangePassword:
            (edit.kind, edit.user) = (
                method == .userAdd ? .addUser : .setPassword, try fields.string(1, "name")
            )
            guard try fields.string(method == .userAdd ? 4 : 3, "hashedPassword").isEmpty else {
                throw EtcdError(.unimplemented, "bcrypt hashes are not supported: send the password")
            }
            let options = method == .userAdd ? try fields.message(3, "options") : nil
            let hasNone = try options?.bool(1, "no_password") == true
            password = hasNone ? nil : try self.password(fields)
        case .userDelete: (edit.kind, edit.user) = (.deleteUser, try fields.string(1, "name"))
        case .userGrantRole:
            (edit.kind, edit.user, edit.role) = (
                .grantRole, try fields.string(1, "user"), try fields.string(2, "role")
            )
        case .userRevokeRole:
            (edit.kind, edit.user, edit.role) = (
                .revokeRole, try fields.string(1, "name"), try fields.string(2, "role")
            )
        case .roleAdd: (edit.kind, edit.role) = (.addRole, try fields.string(1, "name"))
        case .roleDelete: (edit.kind, edit.role) = (.deleteRole, try fields.string(1, "role"))
        case .roleGrantPermission:
            (edit.kind, edit.role) = (.grantPermission, try fields.string(1, "name"))
            guard let fields = try fields.message(2, "perm"),
                let type = try fields.choice(1, "permType", of: permissionTypes)
            else { throw .invalidArgument("etcdserver: permission not given") }
            edit.grant = try grant(type: type, key: fields.bytes(2, "key"), end: fields.bytes(3, "range_end"))
        default:
            (edit.kind, edit.role) = (.revokePermission, try fields.string(1, "role"))
            edit.grant = try grant(type: 0, key: fields.bytes(2, "key"), end: fields.bytes(3, "range_end"))
        }
        try validateNames(in: edit)
        return (edit, password)
    }

    private static func validateNames(in edit: EditAccess) throws(EtcdError) {
        if edit.kind == .addUser, edit.user.isEmpty { throw .emptyUserName }
        if edit.kind == .addRole, edit.role.isEmpty { throw .emptyRoleName }
        guard edit.user.isEmpty || Access.isValidUserName(edit.user) else {
            throw .invalidArgument("a user name \(Access.userNameRule)")
        }
        guard edit.role.isEmpty || Access.isValidName(edit.role) else {
            throw .invalidArgument("a name may have at most 64 letters, digits and the characters -_.@+'")
        }
        // In etcd this would be an ordinary role, so granting it must not make an administrator.
        guard edit.role != AccessRole.administrator else {
            throw .invalidArgument(
                "the role name admin is reserved: the administrators' role is called root here")
        }
    }

    private func apply(_ edit: EditAccess, password: Redacted?, for call: EtcdCall) {
        if let password {
            return executor.authority.hash(password, for: call) { [self] result in
                var edit = edit
                switch result {
                case .success(let hash): edit.password = hash
                case .failure(let error): return call.finish(error)
                }
                if !call.isFinished { apply(edit, password: nil, for: call) }
            }
        }
        let access = executor.replica.keyspace.access
        if edit.kind == .enable, !access.hasPermanentAdministrator {
            guard let root = access.users["root"] else { return call.finish(.noRootUser) }
            let needsPassword = EtcdError(.failedPrecondition, "the user root needs a password")
            return call.finish(root.isAdministrator ? needsPassword : .noRootRole)
        }
        call.auditDetails.access = AuditedAccess.fields(of: edit)
        executor.write(call, action: edit) { [executor] status in
            call.auditDetails.isUnchanged = status != .done
            switch status {
            case .done: executor.respond(call)
            case .userExists: call.finish(.userExists)
            case .roleExists: call.finish(.roleExists)
            case .roleNotGranted: call.finish(.roleNotGranted)
            case .permissionNotGranted: call.finish(.permissionNotGranted)
            }
        }
    }
}
