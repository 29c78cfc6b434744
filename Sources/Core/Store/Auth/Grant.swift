package import Primitives

// Rights: what may be done with which kind of thing, and under which names.

/// A kind of thing that rights are given for, called as in grants. The numbers are those of the binary form,
/// and never given to another kind.
public enum ThingKind: UInt8, WordValue {
    case kv = 1
    case leases = 2
    case locks = 3
    case elections = 4
    case semaphores = 5
    case queues = 6
    case barriers = 7
    case groups = 8
    /// By what kind of work they are.
    case tasks = 9
    case workers = 10
    case schedules = 11
    case jobs = 12
    /// Processes with a name, their states and their inboxes; nodes have inboxes too.
    case participants = 13
    /// By their topics.
    case events = 14
    /// What became of other people's requests.
    case requests = 15
    /// Nodes, leadership, members, history and backups.
    case cluster = 16
    /// Users, roles and tokens.
    case auth = 17

    /// Whether its things have names by which they are told apart.
    package var hasNames: Bool {
        switch self {
        case .jobs, .requests, .cluster, .auth: false
        default: true
        }
    }
}

/// Something that may be done. The numbers are those of the binary form.
public enum Right: UInt8, WordValue {
    /// To look at things.
    case read = 1
    /// To make, change and delete them.
    case write = 2
    /// To be told whenever they change.
    case watch = 3
    /// To hold them, or to take out of them: locks, messages, tasks.
    case acquire = 4
    /// Everything.
    case admin = 5

    /// What comes with it: whoever is told of changes sees them, for example.
    var implied: Rights {
        switch self {
        case .read: [.read]
        case .write: [.write]
        case .watch: [.watch, .read]
        case .acquire: [.acquire, .read]
        case .admin: Rights(Right.allCases)
        }
    }
}

/// Several rights.
public struct Rights: OptionSet, Hashable, Sendable {
    /// A bit for each, that of the number 1 first.
    public let rawValue: UInt8

    /// The rights with these bits.
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// These rights.
    public init(_ rights: some Sequence<Right>) {
        rawValue = rights.reduce(0) { $0 | 1 << ($1.rawValue - 1) }
    }

    static let read = Rights([.read]), write = Rights([.write]), watch = Rights([.watch])
    static let acquire = Rights([.acquire])

    /// The rights one by one.
    public var all: [Right] { Right.allCases.filter { contains(Rights([$0])) } }
    /// With what comes with them.
    var widened: Rights { all.reduce(self) { $0.union($1.implied) } }
}

/// Rights to the things of one kind whose names are alike, or the denial of such rights, which counts more.
public struct Grant: Sendable, Hashable {
    /// What they are; nil: everything.
    public let kind: ThingKind?
    /// What they are called, or how that begins.
    public let name: [UInt8]
    /// Whether the name may go on.
    public let isPrefix: Bool
    /// What may be done with them, or may not.
    public let rights: Rights
    /// Whether the rights are denied.
    public let isDenial: Bool

    /// The names as a range.
    let names: KeyRange
    /// Of a grant: its rights with what comes with them.
    private let widened: Rights

    /// Makes a grant.
    public init(
        _ rights: Rights, to kind: ThingKind?, name: [UInt8] = [], isPrefix: Bool = true,
        isDenial: Bool = false
    ) {
        (self.rights, self.kind, self.name) = (rights, kind, name)
        (self.isPrefix, self.isDenial) = (isPrefix, isDenial)
        names = isPrefix ? .prefix(name) : .only(name)
        widened = rights.widened
    }

    /// All rights to everything.
    static let everything = Grant(Rights(Right.allCases), to: nil)

    /// Reads a resource as people write it: `kv:app/*`, `locks:deploy`, `queues`, or `*`. Nil if it is none.
    public init?(_ rights: Rights, to resource: String, isDenial: Bool = false) {
        guard resource != "*" else {
            self.init(rights, to: nil, isDenial: isDenial)
            return
        }
        let parts = resource.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        guard let kind = ThingKind(.text(String(parts[0]))) else { return nil }
        guard parts.count == 2 else {
            self.init(rights, to: kind, isDenial: isDenial)
            return
        }
        let isPrefix = parts[1].utf8.last == UInt8(ascii: "*")
        let name = [UInt8](isPrefix ? parts[1].utf8.dropLast() : parts[1].utf8[...])
        guard isPrefix || !name.isEmpty, name.isEmpty || kind.hasNames, name.count <= Limits.keyBytes else {
            return nil
        }
        self.init(rights, to: kind, name: name, isPrefix: isPrefix, isDenial: isDenial)
    }

    /// The resource as people write it.
    public var resource: String {
        guard let kind else { return "*" }
        if isPrefix, name.isEmpty { return kind.word }
        return "\(kind.word):\(String(decoding: name, as: UTF8.self))\(isPrefix ? "*" : "")"
    }

    /// Whether it says something about a right to things of this kind.
    func concerns(_ right: Right, _ kind: ThingKind) -> Bool {
        guard self.kind == nil || self.kind == kind else { return false }
        // Who may not read may not do either what would show the same.
        return isDenial
            ? !rights.isDisjoint(with: right.implied) : widened.contains(Rights(CollectionOfOne(right)))
    }

    /// Whether it is about the thing with this name.
    func isAbout(_ name: UnsafeRawBufferPointer) -> Bool {
        guard isPrefix ? name.count >= self.name.count : name.count == self.name.count else { return false }
        return unsafe name.starts(with: self.name)
    }
}

extension Grant: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.values(kind, name, isPrefix, rights.rawValue, isDenial)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let (kind, name): (ThingKind?, [UInt8]) = (try reader.next(), try reader.next())
        let (isPrefix, rights): (Bool, UInt8) = (try reader.next(), try reader.next())
        guard name.count <= Limits.keyBytes, kind != nil || name.isEmpty && isPrefix else { throw .malformed }
        self.init(
            Rights(rawValue: rights), to: kind, name: name, isPrefix: isPrefix,
            isDenial: try reader.next())
    }
}
