// The identifiers, messages and results of global snapshots.

public import Primitives

/// Identifies a global snapshot, which is a consistent cut across all nodes.
public struct GlobalSnapshotID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The maximum number of concurrent snapshots. This also limits the number of snapshot IDs (tags) that a
    /// message carries.
    public static let maxConcurrent = 8
    /// The maximum encoded size of an ID in bytes, for node IDs below 16,384.
    public static let maxEncodedBytes = 2 + 10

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
    public static func < (a: GlobalSnapshotID, b: GlobalSnapshotID) -> Bool {
        (a.origin, a.number) < (b.origin, b.number)
    }

    /// Writes a message's snapshot tags: the IDs of the snapshots for which the sender had recorded its state
    /// before sending the message.
    public static func write(_ snapshots: [GlobalSnapshotID], to writer: inout ByteWriter) {
        writer.byte(UInt8(snapshots.count))
        for snapshot in snapshots { snapshot.encode(into: &writer) }
    }

    /// Decodes the output of ``write(_:to:)``.
    public static func read(from reader: inout ByteReader) throws(ByteReaderError) -> [GlobalSnapshotID] {
        let count = try reader.byte()
        guard count <= maxConcurrent else { throw .malformed }
        var snapshots: [GlobalSnapshotID] = []
        for _ in 0..<count { snapshots.append(try GlobalSnapshotID(from: &reader)) }
        return snapshots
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
public struct GlobalSnapshotStamp: Sendable, Equatable {
    /// The sending node, and its process number (which increases with every restart) when it sent the
    /// message.
    public var node: NodeID, process: UInt64
    /// The snapshots for which the sender had already recorded its state when it sent the message.
    public var snapshots: [GlobalSnapshotID]

    package init(node: NodeID, process: UInt64, snapshots: [GlobalSnapshotID]) {
        self.node = node
        self.process = process
        self.snapshots = snapshots
    }

    /// Writes the binary encoding.
    public func encode(into writer: inout ByteWriter) {
        writer.counter(node)
        writer.varint(process)
        GlobalSnapshotID.write(snapshots, to: &writer)
    }

    /// Decodes the output of ``encode(into:)``.
    public init(from reader: inout ByteReader) throws(ByteReaderError) {
        node = try reader.counter()
        process = try reader.varint()
        snapshots = try GlobalSnapshotID.read(from: &reader)
    }
}

/// The reason why a node's state is missing from a snapshot.
public enum GlobalSnapshotGap: UInt8, Sendable, CaseIterable {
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
public struct GlobalSnapshotOptions: Sendable, Equatable {
    /// The maximum number of bytes that one node reports for one snapshot.
    public var maxBytes = 8 << 20
    /// The time after which a snapshot is abandoned. The timeout of a client's snapshot request must be
    /// shorter than this.
    public var timeout = Instant.TimeAmount.seconds(65)

    /// Creates the default options.
    public init() {}
}

/// The result of a global snapshot.
public struct GlobalSnapshotResult: Equatable, Sendable {
    /// One node's contribution.
    public struct Part: Equatable, Sendable {
        package var node: NodeID
        /// The node's state as passed to ``GlobalSnapshots/record(_:_:at:into:)``, followed by each message
        /// that was in flight to it, as passed to ``GlobalSnapshots/willDeliver(from:after:piece:at:into:)``.
        public var pieces: [[UInt8]]
    }

    /// A channel between two nodes that may have had more messages in flight than were reported.
    public struct Channel: Hashable, Sendable {
        /// The sender and the receiver.
        public var from, to: NodeID
    }

    package var id: GlobalSnapshotID
    /// The contributions, ordered by node.
    public var parts: [Part] = []
    /// The nodes that are missing from the snapshot, with the reason.
    public var missing: [NodeID: GlobalSnapshotGap] = [:]
    /// The incompletely recorded channels between nodes that are in the snapshot.
    public var open: [Channel] = []

    /// Whether all nodes and channels were recorded.
    public var isComplete: Bool { missing.isEmpty && open.isEmpty }
}

/// A message of the snapshot protocol.
struct GlobalSnapshotMessage: Equatable {
    enum Content: Equatable {
        /// The Chandy-Lamport marker. It carries the sender's Raft log position at the time when the sender
        /// recorded its state.
        case marker(UInt64)
        case piece([UInt8])
        /// Reports that the sender has recorded its state. It carries the process numbers (one per run of a
        /// node) of the sender and of each peer that the sender knew, so that the initiator can detect
        /// restarts.
        case recorded(process: UInt64, others: [NodeID: UInt64])
        case closed(NodeID)
        case declined(GlobalSnapshotGap)
        case restarted(NodeID)
        /// Reports the process number of a peer that the sender has heard from for the first time, so that
        /// the initiator can detect a restart of that peer.
        case met(NodeID, UInt64)
        case ended
    }

    var id: GlobalSnapshotID
    var content: Content

    var kind: GlobalSnapshotMessageKind {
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

    init(_ id: GlobalSnapshotID, _ content: Content) {
        self.id = id
        self.content = content
    }

    init(_ bytes: ArraySlice<UInt8>) throws(ByteReaderError) {
        var reader = ByteReader(bytes)
        guard let kind = GlobalSnapshotMessageKind(rawValue: try reader.byte()) else { throw .malformed }
        id = try GlobalSnapshotID(from: &reader)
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
            guard let gap = GlobalSnapshotGap(rawValue: try reader.byte()) else { throw .malformed }
            content = .declined(gap)
        }
        try reader.expectEnd()
    }
}
