// The messages that one node sends another at the end of a loop iteration, as the body of one HTTP request or
// response. The layout is in Wire.docc/PeerFormat.md.
public import Clocks
import Consensus
public import Primitives

/// A batch of messages from one node to another.
public struct Envelope: Sendable, Equatable {
    /// The cluster that the sender and the recipient belong to.
    public var cluster: ClusterID
    /// The consensus group that the messages are about.
    public var group: GroupID
    /// The sender.
    public var from: NodeID
    /// The recipient. Any other node rejects the batch.
    public var to: NodeID
    /// A number that identifies the sender's process. It differs after every restart.
    public var incarnation: UInt64
    /// The batch's sequence number for this peer within the sender's incarnation, used to detect duplicates.
    public var batch: UInt64
    /// The sender's hybrid logical clock when the batch was sent, if included.
    public var clock: HybridTime?
    /// The format level of the sender's replica. It is sent as at least ``FormatLevel/oldestServed``, so that
    /// older nodes reject the batch.
    public var level: FormatLevel = .oldestServed
    /// Identifies the bootstrap or restore that the sender's state descends from.
    public var history = HistoryStamp()
    /// The history ID (the cluster's random identity) in the sender's log, if the sender is a leader or
    /// candidate and has not applied that entry yet.
    public var unappliedHistoryID: HistoryID?
    /// The messages, in order.
    public var messages: [PeerMessage]

    /// Creates a batch.
    public init(
        cluster: ClusterID, group: GroupID = .first, from: NodeID, to: NodeID, incarnation: UInt64,
        batch: UInt64,
        messages: [PeerMessage]
    ) {
        self.cluster = cluster
        self.group = group
        self.from = from
        self.to = to
        self.incarnation = incarnation
        self.batch = batch
        self.messages = messages
    }
}

/// An error in decoding an envelope.
public enum WireError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The body is too short or has the wrong magic number.
    case notAnEnvelope
    /// This build does not support the version.
    case unknownVersion(UInt16)
    /// The checksum does not match.
    case damaged
    /// The checksum matches, but the contents are invalid.
    case malformed

    /// A human-readable message.
    public var description: String {
        switch self {
        case .notAnEnvelope: "the body is not a batch of peer messages"
        case .unknownVersion(let version):
            "peer message version \(version) is unknown; this node supports up to "
                + "\(Envelope.version(of: .newest))"
        case .damaged: "the checksum of the batch of peer messages does not match"
        case .malformed: "the batch of peer messages is malformed"
        }
    }
}

extension Envelope {
    /// Returns the wire protocol version for a format level. Format level 1 uses wire version 2.
    static func version(of level: FormatLevel) -> UInt16 { level.rawValue + 1 }
    /// Release 0.5.0 sends the lower versions while one of its replicas is new, or replays an old log.
    private static let minVersion: UInt16 = 2
    private static let minVersionWithHistory: UInt16 = 4
    /// The media type of the binary encoding.
    public static let mediaType = "application/x-parley-frames"
    /// Room for the fields before the messages.
    private static let headerBytes: Int = 96
    private static let magic: UInt32 = 0x594c_5250  // The ASCII bytes "PRLY", little-endian.

    /// Returns the binary encoding. Every put travels in an envelope, so the header is written in one piece.
    public func encode() -> [UInt8] {
        var size = Self.headerBytes
        for message in messages { size += message.encodedSizeHint }
        var writer = ByteWriter(capacity: size)
        writer.write(atMost: Self.headerBytes) {
            $0.fixed(Self.magic)
            $0.fixed(Self.version(of: max(level, .oldestServed)))
            $0.fixed(cluster.rawValue)
            $0.varint(group.rawValue)
            $0.varint(from.rawValue)
            $0.varint(to.rawValue)
            $0.fixed(incarnation)
            $0.varint(batch)
            $0.byte(clock == nil ? 0 : 1)
        }
        clock?.encode(into: &writer)
        history.encode(into: &writer)
        writer.varint(unappliedHistoryID?.rawValue ?? 0)
        writer.varint(UInt64(messages.count))
        for message in messages { message.encode(into: &writer) }
        writer.fixed(CRC32C.checksum(writer.bytes))
        return writer.take()
    }

    /// Decodes the binary encoding.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count > 10 else { throw .notAnEnvelope }
        var reader = ByteReader(bytes[..<(bytes.count - 4)])
        var trailer = ByteReader(bytes[(bytes.count - 4)...])
        guard (try? reader.fixed(UInt32.self)) == Self.magic else { throw .notAnEnvelope }
        let version = (try? reader.fixed(UInt16.self)) ?? 0
        guard (Self.minVersion...Self.version(of: .newest)).contains(version) else {
            throw .unknownVersion(version)
        }
        level = FormatLevel(version - 1)
        var isIntact = (try? trailer.fixed(UInt32.self)) == CRC32C.checksum(bytes[..<(bytes.count - 4)])
        if isPlanted(.messagesUnchecked) { isIntact = true }
        guard isIntact else { throw .damaged }
        do throws(ByteReaderError) {
            cluster = ClusterID(try reader.fixed())
            group = try reader.counter()
            from = try reader.counter()
            to = try reader.counter()
            incarnation = try reader.fixed()
            batch = try reader.varint()
            switch try reader.byte() {
            case 0: clock = nil
            case 1: clock = try HybridTime(from: &reader)
            default: throw .malformed
            }
            if version >= Self.minVersionWithHistory {
                history = try HistoryStamp(reading: &reader)
                let unapplied = try reader.varint()
                unappliedHistoryID = unapplied == 0 ? nil : HistoryID(unapplied)
            }
            let count = try reader.count()
            messages = []
            messages.reserveCapacity(min(count, 1024))
            for _ in 0..<count {
                messages.append(try PeerMessage(from: &reader, sender: from, recipient: to))
            }
            try reader.expectEnd()
        } catch {
            throw .malformed
        }
    }
}
