public import Primitives

// Who is to belong to the cluster: a row of the state. The leader takes the steps of consensus that lead
// there.

/// What a member is to be.
public enum MemberPart: UInt8, WordValue {
    /// It decides with the others.
    case voter = 1
    /// It only holds a copy.
    case learner = 2
    /// It goes away.
    case leaver = 3
}

/// A member as it was agreed upon.
public struct ClusterMember: Sendable, Equatable {
    /// Its number, which no other node ever has.
    public package(set) var id = NodeID.zero
    /// What people call it.
    public package(set) var name = ""
    /// Where the other nodes reach it.
    public package(set) var url = ""
    /// What it is to be.
    public package(set) var part = MemberPart.voter

    /// Makes a member that decides with the others.
    public init(id: NodeID, name: String, url: String) { (self.id, self.name, self.url) = (id, name, url) }

    /// Whether a text can be a member's name: it stands in URLs, files and lists.
    public static func isName(_ name: String) -> Bool {
        (1...64).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                switch byte {
                case 48...57, 65...90, 97...122, 45, 46, 95: true
                default: false
                }
            }
    }

    /// A member's URL without a slash at the end; nil unless it is `http://host:port`, or
    /// the same with `https`.
    public static func normalised(url: String) -> String? {
        var text = Substring(url)
        while text.hasSuffix("/") { text.removeLast() }
        guard let scheme = ["http://", "https://"].first(where: { text.hasPrefix($0) }),
            let colon = text.lastIndex(of: ":"), text.utf8.count <= 512,
            text[text.index(after: colon)...].utf8.allSatisfy({ (48...57).contains($0) }),
            let port = UInt16(text[text.index(after: colon)...]), port > 0,
            text.distance(from: text.startIndex, to: colon) > scheme.count,
            text.dropFirst(scheme.count).utf8.allSatisfy({ $0 > 32 && $0 < 127 && !"/?#@".utf8.contains($0) })
        else { return nil }
        return String(text)
    }
}

extension ClusterMember: Fielded {
    package init() {}

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f("name", &name, .name.needed)
        try f("peer_url", &url)
        try f("role", &part)
    }
}

extension NodeID: Coded {}

/// Everybody who belongs to the cluster, comes or goes.
public struct ClusterMembers: Sendable, Equatable {
    /// Grows with each change; 0 as long as nothing was agreed upon: then the members are those that the
    /// nodes were started with.
    public package(set) var version: UInt64 = 0
    /// The greatest number that any member ever had.
    var lastNumber: UInt64 = 0
    /// In the order of their numbers.
    public package(set) var all: [ClusterMember] = []

    /// Who goes away is remembered so that it can be told; of many the last ones.
    static let mostLeavers = 64
    /// No cluster has more.
    static let most = 1_000

    /// Nothing was agreed upon.
    package init() {}

    /// Those who stay.
    public var staying: [ClusterMember] { all.filter { $0.part != .leaver } }

    /// Whether a node was a member once, or was to be one: its number is never given again.
    public func hasRemoved(_ id: NodeID) -> Bool {
        version > 0 && id.rawValue <= lastNumber && !all.contains { $0.id == id && $0.part != .leaver }
    }

    /// Who is called so and stays.
    public func member(named name: String) -> ClusterMember? {
        all.first { $0.name == name && $0.part != .leaver }
    }
}

extension ClusterMembers: Fielded {
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&version)
        try f.hidden(&lastNumber)
        try f.list("members", &all)
    }
}

extension ClusterMembers: ActionResult {
    package static let code = ActionCode(52)
}

/// Why the members stay as they are.
public enum MemberRefusal: Error, Sendable, Equatable {
    /// Nobody is called so.
    case notFound(String)
    /// Somebody is called so already.
    case exists(String)
    /// Two would have the same URL.
    case sameURL(String, of: String)
    /// Nobody would be left to decide.
    case noVoter
    /// There are as many as there can be.
    case tooMany
    /// Some node runs a release that does not know of changes.
    case notYet
}

extension MemberRefusal: Coded {
    var verdict: Verdict {
        switch self {
        case .notFound: .notFound
        case .exists, .sameURL, .noVoter, .notYet: .conflict
        case .tooMany: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.form(1, name)
        case .exists(let name): writer.form(2, name)
        case .sameURL(let url, let name): writer.form(3, url, name)
        case .noVoter: writer.byte(4)
        case .tooMany: writer.byte(5)
        case .notYet: writer.byte(6)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .exists(try reader.next())
        case 3: self = .sameURL(try reader.next(), of: try reader.next())
        case 4: self = .noVoter
        case 5: self = .tooMany
        case 6: self = .notYet
        default: throw .malformed
        }
    }
}
