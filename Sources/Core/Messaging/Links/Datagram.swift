// The binary encoding of datagrams between nodes. A checksum detects corruption; with a cluster key, a MAC
// also prevents forgery. The layout is described in this module's documentation.

public import Primitives

/// The protocol that a datagram's content belongs to.
public enum DatagramService: UInt8, Sendable, CaseIterable {
    /// The SWIM failure detector.
    case membership = 1
    /// Clock probes.
    case clocks = 2
    /// Messages sent over a ``Link``.
    case links = 3
    /// Event gossip.
    case events = 4
}

/// A datagram between two nodes. It may be lost, duplicated, delayed or reordered, which makes it a fair-loss
/// link (Cachin, Guerraoui and Rodrigues, section 2.4.2).
public struct Datagram: Sendable, Equatable {
    /// The maximum content size in bytes. It keeps a whole packet, with headers and MAC, below 1,280 bytes as
    /// long as node IDs are below 16,384. Every IPv6 path carries that size unfragmented (RFC 8200, section
    /// 5), and nearly all IPv4 paths do.
    public static let maxContentBytes = 1_200

    /// The sending node.
    public var sender: NodeID
    /// The protocol that the content belongs to.
    public var service: DatagramService
    /// The content.
    public var content: [UInt8]

    /// Creates a datagram.
    public init(sender: NodeID, service: DatagramService, content: [UInt8]) {
        self.sender = sender
        self.service = service
        self.content = content
    }
}

/// The reason why a datagram was dropped. The sender gets no reply, because it may not be a cluster member.
public enum DatagramRejection: String, Error, Sendable, CaseIterable {
    /// The datagram has an invalid length or structure.
    case malformed
    /// The datagram has an unknown format version.
    case version
    /// The datagram belongs to another cluster.
    case cluster
    /// The datagram is addressed to another node, or comes from this node or an unknown one.
    case misdirected
    /// The datagram has a MAC although this node has no key, or has none although this node has a key.
    case unsealed
    /// The checksum or MAC is wrong: the datagram was corrupted, or its sender does not have the key.
    case seal
    /// The datagram is for an unknown service.
    case service
}

/// Encodes and authenticates a node's outgoing datagrams, and verifies incoming ones.
public struct DatagramCodec: Sendable {
    private static let version: UInt8 = 1
    /// The maximum size of the header that precedes the content.
    private static let maxHeaderBytes = 32

    private let cluster: UInt64
    private let localID: NodeID
    /// The nodes whose datagrams are accepted.
    public var known: Set<NodeID>
    /// The cluster keys. The first one signs, and all are accepted, which allows key rotation. Without keys,
    /// datagrams carry only a checksum.
    public var keys: [SharedKey]

    /// Creates a codec for the given cluster and its keys, if any. Only datagrams from `peers` are accepted.
    public init(cluster: UInt64, localID: NodeID, peers: [NodeID], keys: [SharedKey]) {
        self.cluster = cluster
        self.localID = localID
        known = Set(peers)
        self.keys = keys
    }

    /// The maximum size of an encoded datagram, in bytes.
    public static let maxDatagramBytes = maxHeaderBytes + Datagram.maxContentBytes + 16

    /// Encodes an outgoing datagram. The content must not exceed ``Datagram/maxContentBytes``.
    public func seal(_ content: [UInt8], for service: DatagramService, to receiver: NodeID) -> [UInt8] {
        precondition(
            content.count <= Datagram.maxContentBytes, "\(content.count) bytes do not fit one datagram")
        var writer = ByteWriter(capacity: Self.maxHeaderBytes + content.count + 16)
        writer.byte(Self.version)
        writer.byte(keys.isEmpty ? 0 : 1)
        writer.fixed(cluster)
        writer.counter(localID)
        writer.counter(receiver)
        writer.byte(service.rawValue)
        writer.raw(content)
        if let key = keys.first {
            let tag = key.tag(of: unsafe writer.bytes.span.bytes)
            writer.fixed(tag.0)
            writer.fixed(tag.1)
        } else {
            writer.fixed(CRC32C.checksum(writer.bytes))
        }
        return writer.take()
    }

    /// Verifies and decodes an incoming datagram.
    public func open(_ bytes: ArraySlice<UInt8>) throws(DatagramRejection) -> Datagram {
        guard bytes.count <= Self.maxDatagramBytes, let version = bytes.first else { throw .malformed }
        guard version == Self.version else { throw .version }
        let tagLength = keys.isEmpty ? 4 : 16
        guard bytes.count > 1 + tagLength else { throw .malformed }
        guard bytes[bytes.startIndex + 1] == (keys.isEmpty ? 0 : 1) else { throw .unsealed }
        guard verify(unsafe bytes.span.bytes, tagLength: tagLength) else { throw .seal }
        var reader = ByteReader(bytes.dropFirst(2).dropLast(tagLength))
        guard let cluster = try? reader.fixed(UInt64.self), let sender = try? reader.counter(NodeID.self),
            let receiver = try? reader.counter(NodeID.self), let service = try? reader.byte()
        else { throw .malformed }
        return try accept(cluster, sender, receiver, service, reader.rest)
    }

    private func verify(_ bytes: RawSpan, tagLength: Int) -> Bool {
        let body = bytes.extracting(droppingLast: tagLength)
        let seal = body.byteCount
        guard !keys.isEmpty else {
            let checksum = unsafe body.withUnsafeBytes { unsafe CRC32C.checksum($0) }
            return littleEndian(bytes, at: seal, UInt32.self) == checksum
        }
        let (low, high) = (
            littleEndian(bytes, at: seal, UInt64.self), littleEndian(bytes, at: seal + 8, UInt64.self)
        )
        return keys.contains { key in
            let tag = key.tag(of: body)
            // Compare in constant time, so that timing does not reveal how much of the tag matched.
            return (tag.0 ^ low) | (tag.1 ^ high) == 0
        }
    }

    private func accept(
        _ cluster: UInt64, _ sender: NodeID, _ receiver: NodeID, _ service: UInt8,
        _ content: ArraySlice<UInt8>
    ) throws(DatagramRejection) -> Datagram {
        guard cluster == self.cluster else { throw .cluster }
        guard receiver == localID, known.contains(sender) else { throw .misdirected }
        guard let service = DatagramService(rawValue: service) else { throw .service }
        guard content.count <= Datagram.maxContentBytes else { throw .malformed }
        return Datagram(sender: sender, service: service, content: Array(content))
    }
}
