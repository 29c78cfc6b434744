public import Primitives

// Users, roles and tokens as they were agreed upon: rows of the state, and beside them the same as values,
// for they are asked for with every request.

/// Bytes that nobody is to see: they have no description, wherever they are printed.
public struct Sealed: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible,
    CustomReflectable
{
    /// The bytes.
    public let bytes: [UInt8]
    /// Seals some bytes.
    public init(_ bytes: [UInt8]) { self.bytes = bytes }
    /// Says nothing.
    public var description: String { "(sealed)" }
    /// Says nothing.
    public var debugDescription: String { description }
    /// Shows nothing.
    public var customMirror: Mirror { Mirror(self, children: []) }
}

extension Sealed: Coded {
    package func encode(into writer: inout ByteWriter) { writer.sized(bytes) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        bytes = [UInt8](try reader.sized())
    }
}

/// Somebody who may do something.
public struct AccessUser: Sendable, Equatable {
    /// What he is called.
    public package(set) var name = ""
    /// What a password is checked against; nil if he has none.
    public package(set) var password: Sealed?
    /// What he may do.
    public package(set) var roles: [String] = []
    /// Another one after each change of the password.
    public package(set) var passwordNumber: UInt64 = 0
    /// The log's time when he was made known.
    public package(set) var createdAt = WallTime(milliseconds: 0)

    /// Whether he may do everything.
    public var isAdministrator: Bool { roles.contains(AccessRole.administrator) }
}

/// Rights under a name.
public struct AccessRole: Sendable, Equatable {
    /// What it is called.
    public package(set) var name = ""
    /// The rights.
    public package(set) var grants: [Grant] = []

    /// The role that is always there, with all rights.
    public static let administrator = "admin"

    fileprivate static let full = {
        var role = AccessRole()
        (role.name, role.grants) = (administrator, [.everything])
        return role
    }()
}

/// Something by which a user is recognised, for a time, perhaps for less than he may do.
public struct AccessToken: Sendable, Equatable {
    /// Which one.
    public package(set) var id = ""
    /// The SHA-256 of its secret.
    public package(set) var digest = Sealed([])
    /// Whose it is.
    public package(set) var user = ""
    /// What people call it.
    public package(set) var name = ""
    /// The only roles that count; nil: all of the user's.
    public package(set) var roles: [String]?
    /// The only things that it is for; nil: all.
    public package(set) var scope: Grant?
    /// From then on it is nothing; nil: never.
    public package(set) var end: WallTime?
    /// Whether it came of a login, and ends with the password.
    public package(set) var isLogin = false
    /// The log's time when it was made.
    public package(set) var createdAt = WallTime(milliseconds: 0)

    /// Whether it is for everything that its user may do.
    public var isWide: Bool { roles == nil && scope == nil }
}

/// Who asks for something: a user, and by which token he was recognised.
public struct Principal: Hashable, Sendable {
    /// The user's name.
    public let user: String
    /// The token's id; nil if it was a password or a certificate.
    public let token: String?

    /// Who this is.
    public init(user: String, token: String? = nil) { (self.user, self.token) = (user, token) }

    /// Reads ``text``.
    public init(_ text: String) {
        let colon = text.utf8.firstIndex(of: UInt8(ascii: ":"))
        user = String(text[..<(colon ?? text.endIndex)])
        token = colon.map { String(text[text.utf8.index(after: $0)...]) }
    }

    /// As it stands in commands: no user's name has a colon.
    public var text: String { token.map { "\(user):\($0)" } ?? user }

    /// A node, for what it does by itself. No user's name has a slash.
    public static let node = Principal(user: "/node")
}

/// Everybody who may do something.
public struct Access: Sendable {
    /// Whether requests are held to it.
    public internal(set) var isEnabled = false
    /// Grows with each change.
    public internal(set) var version: UInt64 = 0
    /// Users, roles and tokens by their names.
    public internal(set) var users: [String: AccessUser] = [:]
    /// The roles but that of administrators.
    public internal(set) var roles: [String: AccessRole] = [:]
    /// The tokens by their ids; some may have ended.
    public internal(set) var tokens: [String: AccessToken] = [:]
    /// For each derived token, the id of the token that it ends with.
    var tokenParents: [String: String] = [:]
    /// How much they may use of each node, by their names; ``UseLimits/everybody`` stands for all others.
    public internal(set) var limits: [String: UseLimits] = [:]

    /// Whether there are users. Then there always is an administrator.
    public var isFounded: Bool { !users.isEmpty }

    /// A name for a user or a role: 1 to 64 letters, digits and `-_.@`.
    public static func isName(_ name: String) -> Bool {
        (1...64).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                switch byte {
                case 48...57, 64...90, 97...122, 45, 46, 95: true
                default: false
                }
            }
    }

    /// A principal's permissions; nil if it is unknown or has expired. Commands are applied by the rules of
    /// the agreed `level`; everything else uses the newest.
    public func permissions(
        of who: Principal, at time: WallTime, level: FormatLevel = .newest
    ) -> Permissions? {
        guard let user = users[who.user] else { return nil }
        guard let id = who.token else { return Permissions(grants(of: user.roles), nil) }
        guard let token = tokens[id], token.user == who.user, token.end.map({ time < $0 }) ?? true else {
            return nil
        }
        guard let roles = token.roles else { return Permissions(grants(of: user.roles), token.scope) }
        let valid = user.isAdministrator ? roles : roles.filter(user.roles.contains)
        let denials = level >= .owners ? grants(of: user.roles).filter(\.isDenial) : []
        return Permissions(grants(of: valid) + denials, token.scope)
    }

    /// The role that is called so, that of administrators too.
    public func role(_ name: String) -> AccessRole? { name == AccessRole.administrator ? .full : roles[name] }

    private func grants(of names: [String]) -> [Grant] {
        // Most have one, whose list need not be copied.
        names.count == 1 ? role(names[0])?.grants ?? [] : names.flatMap { role($0)?.grants ?? [] }
    }

    /// Whether some administrator can come in for ever.
    var hasWayIn: Bool {
        users.values.contains { user in
            user.isAdministrator
                && (user.password != nil
                    || tokens.values.contains { $0.user == user.name && $0.end == nil && $0.isWide })
        }
    }
}

/// What somebody may do.
public struct Permissions: Sendable, Equatable {
    private let grants: [Grant]
    /// The only things that count; nil: all.
    private let scope: Grant?

    init(_ grants: [Grant], _ scope: Grant?) { (self.grants, self.scope) = (grants, scope) }

    /// Whether something may be done with the thing of this name.
    func allow(_ right: Right, _ kind: ThingKind, _ name: UnsafeRawBufferPointer) -> Bool {
        if let scope {
            guard scope.kind == nil || scope.kind == kind, unsafe scope.isAbout(name) else { return false }
        }
        var isAllowed = false
        for grant in grants where unsafe grant.concerns(right, kind) && grant.isAbout(name) {
            if grant.isDenial { return false }
            isAllowed = true
        }
        return isAllowed
    }

    /// Whether something may be done with these things.
    public func allow(_ right: Right, _ kind: ThingKind, _ reach: Reach) -> Bool {
        switch reach {
        case .name(let name): unsafe name.withUnsafeBytes { unsafe allow(right, kind, $0) }
        case .all(let range): sight(right, kind).seesAll(of: range)
        case .some: !sight(right, kind).isEmpty || kind == .leases && includesLeases(right)
        }
    }

    /// Whether a denial covers this name.
    func denies(_ right: Right, _ kind: ThingKind, _ name: [UInt8]) -> Bool {
        grants.contains { $0.isDenial && $0.concerns(right, kind) && $0.names.contains(name) }
    }

    /// Whether a denial covers a name that Unicode treats as equal to this one.
    func deniesEquivalent(of name: [UInt8], _ right: Right, _ kind: ThingKind) -> Bool {
        grants.contains { grant in
            guard grant.isDenial, grant.concerns(right, kind) else { return false }
            let (name, denied) = (
                String(decoding: name, as: UTF8.self), String(decoding: grant.name, as: UTF8.self)
            )
            return grant.isPrefix ? name.hasPrefix(denied) : name == denied
        }
    }

    /// Whether the permissions for other resources reach some leases: those that the resources are under.
    private func includesLeases(_ right: Right) -> Bool {
        guard right == .read || right == .acquire, !denies(right, .leases, Lease.generatedPrefix) else {
            return false
        }
        return ThingKind.leased.contains { allow(right, $0, .some) } || allow(.write, .kv, .some)
            || right == .read && allow(.read, .kv, .some)
    }

    /// Whether a grant covers a lease whichever user owns it. To use a lease, the grant must name it:
    /// `leases` and `leases:l-*` only say that a user may have leases. To read it, `read` is enough, unless
    /// it is only implied by `acquire`.
    func sharesLease(_ id: String, for right: Right) -> Bool {
        grants.contains { grant in
            guard !grant.isDenial, grant.concerns(right, .leases), grant.names.contains(id.utf8) else {
                return false
            }
            if right == .read, !grant.rights.isDisjoint(with: Rights([.read, .watch, .admin])) {
                return true
            }
            return !grant.name.isEmpty && !(grant.isPrefix && Lease.isGenerated(id))
        } && allow(right, .leases, .name(id))
    }

    /// The names of the things with which something may be done.
    public func sight(_ right: Right, _ kind: ThingKind) -> Sight {
        let found = grants.filter { $0.concerns(right, kind) }
        let sight = Sight(
            found.filter { !$0.isDenial }.map(\.names), without: found.filter(\.isDenial).map(\.names))
        guard let scope else { return sight }
        return scope.kind == nil || scope.kind == kind ? sight.within(scope.names) : sight.within(.nothing)
    }
}

/// Which things of a kind are meant.
public enum Reach: Sendable, Hashable {
    /// The one with this name.
    case name([UInt8])
    /// All with such names.
    case all(KeyRange)
    /// Any: what may not be seen is left out.
    case some

    /// All things of the kind.
    public static let whole = Reach.all(.all)
    /// The one with this name.
    public static func name(_ name: String) -> Reach { .name(Array(name.utf8)) }
}

extension KeyRange {
    fileprivate static let nothing = KeyRange(start: [], end: [])
}

// MARK: - Rows

extension AccessUser: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.values(name, password, roles, passwordNumber, createdAt)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        (name, password) = (try reader.next(), try reader.next())
        (roles, passwordNumber, createdAt) = (try reader.next(), try reader.next(), try reader.next())
    }
}

extension AccessRole: Coded {
    package func encode(into writer: inout ByteWriter) { writer.values(name, grants) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        (name, grants) = (try reader.next(), try reader.next())
    }
}

extension AccessToken: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.values(id, digest, user, name, roles, scope, end, isLogin, createdAt)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        (id, digest, user, name) = (
            try reader.next(), try reader.next(), try reader.next(), try reader.next()
        )
        (roles, scope, end) = (try reader.next(), try reader.next(), try reader.next())
        (isLogin, createdAt) = (try reader.next(), try reader.next())
    }
}

/// Whether requests are held to the rules, and how often any of them changed.
private struct AccessSettings: Coded {
    var isEnabled = false, version: UInt64 = 0
    init() {}
    package func encode(into writer: inout ByteWriter) { writer.values(isEnabled, version) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        (isEnabled, version) = (try reader.next(), try reader.next())
    }
}

extension Access {
    /// What the rows say; nil if they make no sense, for they may come from a checkpoint.
    init?(_ state: Coordination) {
        guard let settings = state.only(.access, or: AccessSettings()),
            let users: [String: AccessUser] = Self.read(.user, state),
            let roles: [String: AccessRole] = Self.read(.role, state),
            let tokens: [String: AccessToken] = Self.read(.token, state),
            let parents: [String: String] = Self.read(.tokenParent, state),
            let limits: [String: UseLimits] = Self.read(.useLimits, state)
        else { return nil }
        (isEnabled, version) = (settings.isEnabled, settings.version)
        (self.users, self.roles, self.tokens, self.limits) = (users, roles, tokens, limits)
        tokenParents = parents
    }

    private static func read<Value: Coded>(_ kind: RowKind, _ state: Coordination) -> [String: Value]? {
        var (values, isSound): ([String: Value], Bool) = ([:], true)
        state.forEach(RowKey(kind)) { key, bytes in
            var reader = ByteReader(bytes)
            let name = String(decoding: key.bytes.dropFirst().dropLast(), as: UTF8.self)
            values[name] = try? Value(reading: &reader)
            isSound = values[name] != nil && (try? reader.expectEnd()) != nil
            return isSound
        }
        return isSound ? values : nil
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

    mutating func set(_ token: AccessToken) {
        access.tokens[token.id] = token
        coordination.set(RowKey(.token, token.id), token)
    }

    mutating func removeUser(_ name: String) {
        access.users[name] = nil
        coordination.remove(RowKey(.user, name))
        removeLimits(of: name)
    }

    mutating func removeRole(_ name: String) {
        access.roles[name] = nil
        coordination.remove(RowKey(.role, name))
    }

    mutating func setParent(_ parent: String, ofToken id: String) {
        access.tokenParents[id] = parent
        coordination.set(RowKey(.tokenParent, id), parent)
    }

    /// Removes tokens, and all that were derived from them.
    mutating func removeTokens(where isDoomed: (AccessToken) -> Bool) {
        // In whatever order: each is a row of its own.
        var doomed = access.tokens.values.filter(isDoomed).map(\.id)
        let children = Dictionary(grouping: access.tokenParents, by: \.value)
        while let id = doomed.popLast() {
            guard access.tokens.removeValue(forKey: id) != nil else { continue }
            access.tokenParents[id] = nil
            coordination.remove(RowKey(.token, id))
            coordination.remove(RowKey(.tokenParent, id))
            doomed += children[id, default: []].map(\.key)
        }
    }

    /// Notes that something has changed, and whether the rules count from now on.
    mutating func changeAccess(isEnabled: Bool? = nil) {
        access.isEnabled = isEnabled ?? access.isEnabled
        access.version += 1
        var settings = AccessSettings()
        (settings.isEnabled, settings.version) = (access.isEnabled, access.version)
        coordination.set(RowKey(.access), settings)
    }
}
