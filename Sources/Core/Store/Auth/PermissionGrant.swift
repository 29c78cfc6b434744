import Primitives

// Permissions, resource kinds, and the grants that combine them with resource names.

/// A kind of resource that permissions apply to. Grants use the case names. The raw values are part of the
/// binary encoding and must never be reused.
public enum ResourceKind: UInt8, StringEnumValue {
    case kv = 1
    case leases = 2
    case locks = 3
    case elections = 4
    case semaphores = 5
    case queues = 6
    case barriers = 7
    case groups = 8
    /// Tasks. A grant selects them by task kind, not by id.
    case tasks = 9
    case workers = 10
    case schedules = 11
    case jobs = 12
    /// Participants (client processes registered by name), with their published states and inboxes. Also
    /// covers the inboxes of nodes.
    case participants = 13
    /// Events. A grant selects them by topic.
    case events = 14
    /// The results of requests that other users sent.
    case requests = 15
    /// Cluster administration: nodes, leadership, membership, revision history and backups.
    case cluster = 16
    /// Users, roles and tokens.
    case auth = 17
    /// Services with their instances and checks. A grant selects them by name, in lower case.
    case services = 18
    /// Topics with their subscribers; from level 6.
    case topics = 19

    /// Whether resources of this kind have individual names.
    package var hasNames: Bool {
        switch self {
        case .jobs, .requests, .cluster, .auth: false
        default: true
        }
    }
}

/// A type of access to a resource. The raw values are part of the binary encoding.
public enum Permission: UInt8, StringEnumValue {
    /// Read resources.
    case read = 1
    /// Create, update and delete resources.
    case write = 2
    /// Watch resources for changes.
    case watch = 3
    /// Acquire locks, receive messages and claim tasks.
    case acquire = 4
    /// Administer resources. Implies all other permissions.
    case admin = 5

    /// This permission and those that it implies. For example, `watch` implies `read`.
    var implied: PermissionSet {
        switch self {
        case .read: [.read]
        case .write: [.write]
        case .watch: [.watch, .read]
        case .acquire: [.acquire, .read]
        case .admin: PermissionSet(Permission.allCases)
        }
    }
}

/// A set of permissions.
public struct PermissionSet: OptionSet, Hashable, Sendable {
    /// One bit per permission. The lowest bit is the permission with raw value 1.
    public let rawValue: UInt8

    /// Creates a set from its bits.
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Creates a set from a sequence of permissions.
    public init(_ permissions: some Sequence<Permission>) {
        rawValue = permissions.reduce(0) { $0 | 1 << ($1.rawValue - 1) }
    }

    static let read = PermissionSet([.read]), write = PermissionSet([.write]), watch = PermissionSet([.watch])
    static let acquire = PermissionSet([.acquire])

    /// The permissions in the set.
    public var all: [Permission] { Permission.allCases.filter { contains(PermissionSet([$0])) } }
    /// The set plus all permissions that it implies.
    var withImplied: PermissionSet { all.reduce(self) { $0.union($1.implied) } }
}

/// Grants or denies permissions on the resources of one kind that match a name or prefix. A denial takes
/// precedence.
public struct Grant: Sendable, Hashable {
    /// The namespace whose copy of the grant takes effect; nil for the store that holds the grant.
    public private(set) var namespace: String?
    /// The resource kind, or nil for all kinds.
    public let kind: ResourceKind?
    /// The resource name or name prefix.
    public let name: [UInt8]
    /// Whether `name` is a prefix.
    public let isPrefix: Bool
    /// The permissions that are granted or denied.
    public let permissions: PermissionSet
    /// Whether the permissions are denied instead of granted.
    public let isDenial: Bool

    /// The range of resource names that the grant matches.
    package private(set) var names: KeyRange
    /// Whether `names` is an arbitrary range that starts at `name`.
    private var isRange = false
    /// The granted permissions plus those that they imply. Unused for a denial.
    private let withImplied: PermissionSet

    /// Creates a grant.
    public init(
        _ permissions: PermissionSet, to kind: ResourceKind?, name: [UInt8] = [], isPrefix: Bool = true,
        isDenial: Bool = false
    ) {
        (self.permissions, self.kind, self.name) = (permissions, kind, name)
        (self.isPrefix, self.isDenial) = (isPrefix, isDenial)
        names = isPrefix ? .prefix(name) : .only(name)
        withImplied = permissions.withImplied
    }

    /// Grants permissions on a range of keys.
    package init(_ permissions: PermissionSet, toKeys range: KeyRange) {
        self.init(permissions, to: .kv, name: range.start, isPrefix: range == .prefix(range.start))
        (isRange, names) = (names != range, range)
    }

    /// All permissions on all resources.
    static let everything = Grant(PermissionSet(Permission.allCases), to: nil)

    /// Parses a resource pattern such as `kv:app/*`, `locks:deploy`, `queues` or `*`, which may follow a
    /// namespace and a slash. Returns nil if it is invalid.
    public init?(_ permissions: PermissionSet, to resource: String, isDenial: Bool = false) {
        guard let slash = resource.prefix(while: { $0 != ":" }).firstIndex(of: "/") else {
            self.init(permissions, local: resource, isDenial: isDenial)
            return
        }
        let name = String(resource[..<slash])
        guard Namespace.isValidName(name) else { return nil }
        self.init(permissions, local: String(resource[slash...].dropFirst()), isDenial: isDenial)
        namespace = name == Namespace.defaultName ? nil : name
    }

    private init?(_ permissions: PermissionSet, local resource: String, isDenial: Bool) {
        guard resource != "*" else {
            self.init(permissions, to: nil, isDenial: isDenial)
            return
        }
        let parts = resource.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        guard let kind = ResourceKind(.text(String(parts[0]))) else { return nil }
        guard parts.count == 2 else {
            self.init(permissions, to: kind, isDenial: isDenial)
            return
        }
        let isPrefix = parts[1].utf8.last == UInt8(ascii: "*")
        let pattern = kind == .services ? ServiceName.folded(String(parts[1]))[...] : parts[1]
        let name = [UInt8](pattern.utf8.dropLast(isPrefix ? 1 : 0))
        guard isPrefix || !name.isEmpty, name.isEmpty || kind.hasNames, name.count <= Limits.keyBytes else {
            return nil
        }
        self.init(permissions, to: kind, name: name, isPrefix: isPrefix, isDenial: isDenial)
    }

    /// The resource pattern, such as `kv:app/*`. A range is shown as `kv:[a, m)`.
    public var resource: String {
        let prefix = namespace.map { "\($0)/" } ?? ""
        guard let kind else { return prefix + "*" }
        if isRange {
            let bounds = [name, names.end ?? []].map { String(decoding: $0, as: UTF8.self) }
            return "\(prefix)\(kind.word):[\(bounds[0]), \(bounds[1]))"
        }
        if isPrefix, name.isEmpty { return prefix + kind.word }
        return "\(prefix)\(kind.word):\(String(decoding: name, as: UTF8.self))\(isPrefix ? "*" : "")"
    }

    /// Reads a key of the form `[a, m)` as the range that ``resource`` shows in that way. Returns nil if the
    /// text does not determine a range, or for a denial, which cannot have one.
    package func resolvingRange() -> Grant? {
        guard kind == .kv, !isPrefix, name.first == UInt8(ascii: "["), name.last == UInt8(ascii: ")") else {
            return self
        }
        let commas: [Int] = name.indices.filter { name[$0...].starts(with: ", ".utf8) }
        guard let comma = commas.first else { return self }
        let start: [UInt8] = Array(name[1..<comma])
        let end: [UInt8] = Array(name[(comma + 2)...].dropLast())
        // Bytes that are not UTF-8 are shown as replacement characters.
        let isLossy: Bool = resource.unicodeScalars.contains("\u{FFFD}")
        guard commas.count == 1, !isDenial, !isLossy, end.isEmpty || start.lexicographicallyPrecedes(end)
        else { return nil }
        let range: KeyRange = KeyRange(start: start, end: end.isEmpty ? nil : end)
        return Grant(permissions, toKeys: range).moved(to: namespace)
    }

    func moved(to namespace: String?) -> Grant {
        var grant = self
        grant.namespace = namespace
        return grant
    }

    /// Returns whether the grant concerns this store's resources of a kind.
    package func covers(_ kind: ResourceKind) -> Bool {
        (self.kind == nil || self.kind == kind) && namespace == nil
    }

    /// Returns whether the grant applies to this permission and resource kind.
    func applies(_ permission: Permission, _ kind: ResourceKind) -> Bool {
        guard covers(kind) else { return false }
        // Denying `read` also denies the permissions that imply it.
        return isDenial
            ? !permissions.isDisjoint(with: permission.implied)
            : withImplied.contains(PermissionSet(CollectionOfOne(permission)))
    }

    /// Returns whether the grant matches this resource name.
    func matches(_ name: UnsafeRawBufferPointer) -> Bool {
        if isRange { return unsafe names.contains(name) }
        guard isPrefix ? name.count >= self.name.count : name.count == self.name.count else { return false }
        return unsafe name.starts(with: self.name)
    }
}

extension PermissionSet: BinaryCodable {}

extension Grant: FieldCodable {
    /// Precedes the name of a namespace. Other grants begin with 0 or 1, which says whether a kind follows.
    private static let namespaceTag: UInt8 = 2
    /// Precedes a range of keys and the permissions on it.
    private static let rangeTag: UInt8 = 3

    package init() { self.init([], to: nil) }

    // The fields pass through an initializer, which derives the others from them.
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var (namespace, permissions) = (namespace, permissions)
        var hasNamespace: Bool = namespace != nil
        try f.marker(Self.namespaceTag, &hasNamespace)
        try f.hidden(&namespace, if: hasNamespace)
        try f.marker(Self.rangeTag, &isRange)
        if isRange {
            try f.hidden(&names, &permissions)
            self = Grant(permissions, toKeys: names)
        } else {
            var (kind, name, isPrefix, isDenial) = (kind, name, isPrefix, isDenial)
            try f.hidden(&kind, &name, &isPrefix)
            try f.hidden(&permissions, &isDenial)
            try f.check(name.count <= Limits.keyBytes && (kind != nil || name.isEmpty && isPrefix))
            self = Grant(permissions, to: kind, name: name, isPrefix: isPrefix, isDenial: isDenial)
        }
        self.namespace = namespace
    }
}
