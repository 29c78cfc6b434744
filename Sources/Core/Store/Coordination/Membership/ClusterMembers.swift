public import Primitives

// The desired cluster membership, stored as a row. The leader changes the Raft configuration until it matches
// this list.

/// The desired role of a member.
public enum DesiredRole: UInt8, StringEnumValue {
    /// A voting member.
    case voter = 1
    /// A non-voting replica.
    case learner = 2
    /// A member that is being removed.
    case leaver = 3
}

/// A member in the replicated membership list.
public struct ClusterMember: Sendable, Equatable {
    /// The node id. It is never reused.
    public package(set) var id = NodeID.zero
    /// A human-readable name.
    public package(set) var name = ""
    /// The peer URL at which other nodes reach the member.
    public package(set) var url = ""
    /// The member's desired role.
    public package(set) var role = DesiredRole.voter

    /// Creates a voting member.
    public init(id: NodeID, name: String, url: String) { (self.id, self.name, self.url) = (id, name, url) }

    /// Returns whether a member name is valid. The character set is restricted because names appear in URLs,
    /// files and lists.
    public static func isValidName(_ name: String) -> Bool {
        (1...64).contains(name.utf8.count)
            && name.utf8.allSatisfy { byte in
                switch byte {
                case 48...57, 65...90, 97...122, 45, 46, 95: true
                default: false
                }
            }
    }

    /// Returns the URL without trailing slashes, or nil unless it has the form `http://host:port` or
    /// `https://host:port`.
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

extension ClusterMember: FieldCodable {
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f("name", &name, .name.required)
        try f("peer_url", &url)
        try f("role", &role)
    }
}

extension NodeID: BinaryCodable {}

/// The replicated list of cluster members, including those that are joining or leaving.
public struct ClusterMembers: Sendable, Equatable {
    /// The list's version, incremented on each change. While it is 0, the members are those that the nodes
    /// were started with.
    public package(set) var version: UInt64 = 0
    /// The greatest node id ever assigned.
    var lastNumber: UInt64 = 0
    /// The members in id order.
    public package(set) var all: [ClusterMember] = []

    /// Removed members stay in the list so that they can be notified of their removal. At most this many are
    /// kept: those with the highest ids.
    static let maxRemovedMembers = 64
    /// The maximum number of members.
    static let maxMembers = 1_000

    /// Creates an empty list with version 0.
    package init() {}

    /// The members that are not being removed.
    public var active: [ClusterMember] { all.filter { $0.role != .leaver } }

    /// Returns whether this node id was assigned and later removed. Such an id is never reused.
    public func hasRemoved(_ id: NodeID) -> Bool {
        version > 0 && id.rawValue <= lastNumber && !all.contains { $0.id == id && $0.role != .leaver }
    }

    /// Returns the member with this name, unless it is being removed.
    public func member(named name: String) -> ClusterMember? {
        all.first { $0.name == name && $0.role != .leaver }
    }
}

extension ClusterMembers: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&version)
        try f.hidden(&lastNumber)
        try f.list("members", &all)
    }
}

extension ClusterMembers: ActionResult {
    package static let code = ActionCode(52)
}

/// The reason that a membership change was rejected.
public enum MembershipRejection: Error, Sendable, Equatable {
    /// No member has this name.
    case notFound(String)
    /// A member with this name already exists.
    case exists(String)
    /// Two members would have the same URL.
    case duplicateURL(String, of: String)
    /// No voter would remain.
    case noVoter
    /// The cluster would exceed the maximum number of members.
    case tooMany
    /// Some node runs a release that does not support membership changes.
    case unsupportedByCluster
    /// This node lacks the cluster's secret, but would be a voter or replace one; from level 6.
    case lacksSecret(String)
    /// The join token is for the replacement of this member; the name is empty if it replaces none.
    case otherReplacement(String)
}

extension MembershipRejection: BinaryCodable {
    var status: OutcomeStatus {
        switch self {
        case .notFound: .notFound
        case .exists, .duplicateURL, .noVoter, .unsupportedByCluster, .lacksSecret, .otherReplacement:
            .conflict
        case .tooMany: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .notFound(let name): writer.tagged(1, name)
        case .exists(let name): writer.tagged(2, name)
        case .duplicateURL(let url, let name): writer.tagged(3, url, name)
        case .noVoter: writer.byte(4)
        case .tooMany: writer.byte(5)
        case .unsupportedByCluster: writer.byte(6)
        case .lacksSecret(let name): writer.tagged(7, name)
        case .otherReplacement(let name): writer.tagged(8, name)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .notFound(try reader.next())
        case 2: self = .exists(try reader.next())
        case 3: self = .duplicateURL(try reader.next(), of: try reader.next())
        case 4: self = .noVoter
        case 5: self = .tooMany
        case 6: self = .unsupportedByCluster
        case 7: self = .lacksSecret(try reader.next())
        case 8: self = .otherReplacement(try reader.next())
        default: throw .malformed
        }
    }
}
