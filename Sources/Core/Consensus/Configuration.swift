public import Primitives

/// The cluster's members and their roles (thesis, chapter 4). A node uses the latest configuration in its
/// log, committed or not, and reverts to the previous one if that entry is truncated.
public struct Configuration: Sendable, Equatable {
    /// The voting members, in ascending order.
    public let voters: [NodeID]
    /// The voters of the old configuration during joint consensus, in ascending order; otherwise empty.
    public let outgoing: [NodeID]
    /// The nodes that only receive the log, in ascending order.
    public let learners: [NodeID]

    /// Creates a configuration. The arguments are sorted and deduplicated, and voters are removed from
    /// `learners`.
    public init(voters: [NodeID], outgoing: [NodeID] = [], learners: [NodeID] = []) {
        let voters = Self.sortedUnique(voters)
        let outgoing = Self.sortedUnique(outgoing)
        self.voters = voters
        self.outgoing = outgoing
        self.learners = Self.sortedUnique(learners).filter { !voters.contains($0) && !outgoing.contains($0) }
    }

    private static func sortedUnique(_ nodes: [NodeID]) -> [NodeID] {
        var result: [NodeID] = []
        for node in nodes.sorted() where result.last != node { result.append(node) }
        return result
    }

    /// The configuration of a node that has not received one yet.
    public static let empty = Configuration(voters: [])

    /// Whether decisions need a majority of both the old and the new voters.
    public var isJoint: Bool { !outgoing.isEmpty }

    /// The quorum of this configuration.
    public var quorum: Quorum { Quorum(voters: voters, outgoing: outgoing) }

    /// Whether `node` has a vote in the old or the new configuration.
    public func isVoter(_ node: NodeID) -> Bool { voters.contains(node) || outgoing.contains(node) }

    /// Whether `node` receives the log.
    public func contains(_ node: NodeID) -> Bool { isVoter(node) || learners.contains(node) }

    /// Every member once, in ascending order.
    public var members: [NodeID] { Self.sortedUnique(voters + outgoing + learners) }

    /// Whether `next` may follow this configuration in the log: either only learners change, or joint
    /// consensus is entered or left (thesis 4.3).
    public func mayBeFollowed(by next: Configuration) -> Bool {
        guard !next.voters.isEmpty else { return false }
        if isJoint { return next.voters == voters && (next.outgoing.isEmpty || next.outgoing == outgoing) }
        return next.isJoint ? next.outgoing == voters : next.voters == voters
    }
}

extension Configuration {
    /// The maximum number of nodes in each list. Decoding rejects longer lists.
    public static let maximumMembers = 1024
    private static let version: UInt8 = 1

    /// Returns the binary encoding: a version byte, then voters, outgoing voters and learners, each as a
    /// count and ascending IDs, all LEB128 varints.
    public func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 4 + voters.count + outgoing.count + learners.count)
        encode(into: &writer)
        return writer.take()
    }

    /// Appends the binary encoding to `writer`.
    public func encode(into writer: inout ByteWriter) {
        writer.byte(Self.version)
        for nodes in [voters, outgoing, learners] {
            writer.varint(UInt64(nodes.count))
            for node in nodes { writer.counter(node) }
        }
    }

    /// Decodes the output of ``encode()``. Rejects other versions, unsorted or overlapping lists, and
    /// trailing bytes.
    public init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.expectEnd()
    }

    /// Decodes one configuration from `reader`, leaving any following bytes unread.
    public init(from reader: inout ByteReader) throws(ByteReaderError) {
        guard try reader.byte() == Self.version else { throw .malformed }
        let voters = try Self.nodes(from: &reader)
        let outgoing = try Self.nodes(from: &reader)
        let learners = try Self.nodes(from: &reader)
        self.init(voters: voters, outgoing: outgoing, learners: learners)
        guard self.learners == learners else { throw .malformed }
    }

    private static func nodes(from reader: inout ByteReader) throws(ByteReaderError) -> [NodeID] {
        let count = try reader.count()
        guard count <= maximumMembers else { throw .malformed }
        var nodes: [NodeID] = []
        for _ in 0..<count {
            let node = try reader.counter(NodeID.self)
            guard node > (nodes.last ?? .zero) else { throw .malformed }
            nodes.append(node)
        }
        return nodes
    }
}

extension Configuration: CustomStringConvertible {
    /// The configuration as text, such as `voters 1,2,3 outgoing 1,2 learners 4`.
    public var description: String {
        func list(_ name: String, _ nodes: [NodeID]) -> String? {
            nodes.isEmpty ? nil : "\(name) \(nodes.map(\.description).joined(separator: ","))"
        }
        let parts = [list("voters", voters), list("outgoing", outgoing), list("learners", learners)]
        let text = parts.compactMap(\.self).joined(separator: " ")
        return text.isEmpty ? "nobody" : text
    }
}

/// A configuration and its log index.
public struct IndexedConfiguration: Sendable, Equatable {
    /// The index of the entry or snapshot that contains the configuration.
    public var index: LogIndex
    /// The configuration in effect from `index` on.
    public var configuration: Configuration

    /// Creates an indexed configuration.
    public init(index: LogIndex, configuration: Configuration) {
        self.index = index
        self.configuration = configuration
    }
}
