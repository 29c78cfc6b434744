// The identifiers, messages and results of global snapshots.

public import Primitives

/// Identifies a global snapshot, which is a consistent cut across all nodes.
public struct CutID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The maximum number of concurrent snapshots, and thus of snapshot tags on a message.
    public static let most = 8
    /// The maximum encoded size of an ID in bytes, for node IDs below 16,384.
    public static let longest = 2 + 10

    /// The node that initiated the snapshot.
    public var origin: NodeID
    /// Increases with each snapshot that the node initiates, also across restarts.
    public var number: UInt64

    package init(origin: NodeID, number: UInt64) {
        self.origin = origin
        self.number = number
    }

    /// Origin and number, the latter in hexadecimal: `1-63d2f0a1b7c01`.
    public var description: String { "\(origin)-\(String(number, radix: 16))" }

    /// Orders by origin and number.
    public static func < (a: CutID, b: CutID) -> Bool { (a.origin, a.number) < (b.origin, b.number) }

    /// Writes a message's snapshot tags: the snapshots that were recorded before it was sent.
    public static func write(_ cuts: [CutID], to writer: inout ByteWriter) {
        writer.byte(UInt8(cuts.count))
        for cut in cuts { cut.encode(into: &writer) }
    }

    /// Decodes the output of ``write(_:to:)``.
    public static func read(from reader: inout ByteReader) throws(ByteReaderError) -> [CutID] {
        let count = try reader.byte()
        guard count <= most else { throw .malformed }
        var cuts: [CutID] = []
        for _ in 0..<count { cuts.append(try CutID(from: &reader)) }
        return cuts
    }

    func encode(into writer: inout ByteWriter) {
        writer.counter(origin)
        writer.varint(number)
    }

    init(from reader: inout ByteReader) throws(ByteReaderError) {
        self.init(origin: try reader.counter(), number: try reader.varint())
    }
}

/// The snapshot metadata of a message that is sent through the Raft log.
public struct CutLetter: Sendable, Equatable {
    /// The sending node, and its process number at the time.
    public var node: NodeID, process: UInt64
    /// The snapshots for which that node had recorded its state.
    public var cuts: [CutID]

    package init(node: NodeID, process: UInt64, cuts: [CutID]) {
        self.node = node
        self.process = process
        self.cuts = cuts
    }

    /// Writes the binary encoding.
    public func encode(into writer: inout ByteWriter) {
        writer.counter(node)
        writer.varint(process)
        CutID.write(cuts, to: &writer)
    }

    /// Decodes the output of ``encode(into:)``.
    public init(from reader: inout ByteReader) throws(ByteReaderError) {
        node = try reader.counter()
        process = try reader.varint()
        cuts = try CutID.read(from: &reader)
    }
}

/// The reason why a node's state is missing from a snapshot.
public enum CutGap: UInt8, Sendable, CaseIterable {
    /// The node did not report in time.
    case silent = 0
    /// The node already had the maximum number of snapshots in progress.
    case busy = 1
    /// The node's state and messages exceed ``GlobalSnapshotOptions/maxBytes``.
    case tooLarge = 2
    /// The node's process ended during the snapshot.
    case restarted = 3
}

/// The settings of ``GlobalSnapshots``.
public struct CutOptions: Sendable, Equatable {
    /// The maximum number of bytes that one node reports for one snapshot.
    public var mostBytes = 8 << 20
    /// The time after which a snapshot is abandoned. Request timeouts must be shorter.
    public var patience = Instant.Span.seconds(65)

    /// Creates the default options.
    public init() {}
}

/// The result of a global snapshot.
public struct CutRecord: Equatable, Sendable {
    /// One node's contribution.
    public struct Part: Equatable, Sendable {
        package var node: NodeID
        /// The node's state as passed to ``GlobalSnapshots/record(_:_:at:into:)``, followed by each message
        /// that was in flight to it, as passed to ``GlobalSnapshots/willDeliver(from:after:piece:at:into:)``.
        public var pieces: [[UInt8]]
    }

    /// A channel between two nodes that may have had more messages in flight than were reported.
    public struct Way: Hashable, Sendable {
        /// The sender and the receiver.
        public var from, to: NodeID
    }

    package var id: CutID
    /// The contributions, ordered by node.
    public var parts: [Part] = []
    /// The nodes that are missing from the snapshot, with the reason.
    public var missing: [NodeID: CutGap] = [:]
    /// The incompletely recorded channels between nodes that are in the snapshot.
    public var open: [Way] = []

    /// Whether all nodes and channels were recorded.
    public var isComplete: Bool { missing.isEmpty && open.isEmpty }
}

/// A message of the snapshot protocol.
struct CutMessage: Equatable {
    enum Content: Equatable {
        /// Carries the sender's log position when it recorded its state.
        case marker(UInt64)
        case piece([UInt8])
        /// Carries the sender's process number, and the peers' process numbers that it knew when it recorded
        /// its state.
        case recorded(process: UInt64, others: [NodeID: UInt64])
        case closed(NodeID)
        case declined(CutGap)
        case restarted(NodeID)
        /// Carries a newly discovered peer and its process number.
        case met(NodeID, UInt64)
        case ended
    }

    var id: CutID
    var content: Content

    var kind: CutMessageKind {
        switch content {
        case .marker: .marker
        case .piece: .piece
        case .recorded: .recorded
        case .closed: .closed
        case .declined: .declined
        case .restarted: .restarted
        case .met: .met
        case .ended: .ended
        }
    }

    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 32)
        writer.byte(kind.rawValue)
        id.encode(into: &writer)
        switch content {
        case .ended: break
        case .marker(let position): writer.varint(position)
        case .piece(let bytes): writer.raw(bytes)
        case .recorded(let process, let others):
            writer.varint(process)
            for (node, process) in others.sorted(by: { $0.key < $1.key }) {
                writer.counter(node)
                writer.varint(process)
            }
        case .closed(let peer), .restarted(let peer): writer.counter(peer)
        case .met(let peer, let process):
            writer.counter(peer)
            writer.varint(process)
        case .declined(let gap): writer.byte(gap.rawValue)
        }
        return writer.take()
    }

    init(_ id: CutID, _ content: Content) {
        self.id = id
        self.content = content
    }

    init(_ bytes: ArraySlice<UInt8>) throws(ByteReaderError) {
        var reader = ByteReader(bytes)
        guard let kind = CutMessageKind(rawValue: try reader.byte()) else { throw .malformed }
        id = try CutID(from: &reader)
        switch kind {
        case .marker: content = .marker(try reader.varint())
        case .ended: content = .ended
        case .piece:
            content = .piece(Array(reader.rest))
            return
        case .recorded:
            let process = try reader.varint()
            var others: [NodeID: UInt64] = [:]
            while !reader.isAtEnd { others[try reader.counter()] = try reader.varint() }
            content = .recorded(process: process, others: others)
        case .closed: content = .closed(try reader.counter())
        case .restarted: content = .restarted(try reader.counter())
        case .met: content = .met(try reader.counter(), try reader.varint())
        case .declined:
            guard let gap = CutGap(rawValue: try reader.byte()) else { throw .malformed }
            content = .declined(gap)
        }
        try reader.expectEnd()
    }
}
