// Users, roles, tokens and rate limits are managed in the root group. Each namespace holds a copy, so that it
// authorizes requests like any store, also while the root group is unavailable.

package import Primitives

/// One change to a namespace's copy of the access control state.
private enum AccessUpdate: BinaryCodable {
    case role(AccessRole)
    case user(AccessUser)
    case token(AccessToken)
    case limits(RateLimits)
    case removal(RowKind, String)

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .role(let role): writer.tagged(1, role)
        case .user(let user): writer.tagged(2, user)
        case .token(let token): writer.tagged(3, token)
        case .limits(let limits): writer.tagged(4, limits)
        case .removal(let kind, let name): writer.tagged(5, kind.rawValue, name)
        }
    }

    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .role(try reader.next())
        case 2: self = .user(try reader.next())
        case 3: self = .token(try reader.next())
        case 4: self = .limits(try reader.next())
        case 5:
            guard let kind = RowKind(rawValue: try reader.byte()) else { throw .malformed }
            self = .removal(kind, try reader.next())
        default: throw .malformed
        }
    }

    var byteCount: Int {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.take().count
    }
}

/// Brings a namespace's copy of the access control state closer to the root group's.
package struct MirrorAccess: AccessAction {
    package static let code = ActionCode(121, 5), minLevel = FormatLevel.namespaces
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
            _ update: (Value) -> AccessUpdate
        ) {
            removals += current.keys.filter { wanted[$0] == nil }.map { .removal(kind, $0) }
            changes += wanted.filter { current[$0.key] != $0.value }.map { update($0.value) }
        }
        compare(.role, root.roles.mapValues { $0.projected(to: namespace) }, copy.roles) { .role($0) }
        compare(.user, root.users.mapValues(\.withoutPassword), copy.users) { .user($0) }
        compare(.token, root.tokens.mapValues { $0.projected(to: namespace) }, copy.tokens) { .token($0) }
        compare(.rateLimits, root.limits, copy.limits) { .limits($0) }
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
    /// Returns whether this copy includes every change to the root group's state up to `rootVersion`.
    package func mirrors(_ version: UInt64) -> Bool { rootVersion.map { $0 >= version } ?? false }

    /// The newest version of the root group's state that this copy includes.
    package var rootVersion: UInt64? { mirroredVersion ?? (isBootstrapped ? nil : 0) }

    /// In the root group, throws unless a namespace's copy would grant the caller `admin` on `cluster`.
    package func requireAdministrator(of namespace: String, _ caller: Authorizer, at time: WallTime)
        throws(AccessRejection)
    {
        let required: RequiredPermission = RequiredPermission(.admin, .cluster)
        guard namespace != Namespace.defaultName else { return try caller.require(required) }
        var copy: Access = self
        copy.roles = roles.mapValues { $0.projected(to: namespace) }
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
        case .removal(.user, let name): removeUser(name)
        case .removal(.token, let id): removeToken(id)
        case .removal(.rateLimits, let name): removeLimits(of: name)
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
        guard let scope else { return self }
        var token = self
        token.scope = scope.namespace == namespace ? scope.moved(to: nil) : nil
        if scope.namespace != namespace { token.roles = [] }
        return token
    }
}
