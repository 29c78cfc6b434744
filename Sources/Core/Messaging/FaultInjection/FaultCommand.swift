// The message that distributes faults between nodes. Its layout is described in FaultInjection.docc.

public import Primitives

/// A command to set or heal faults, sent to a peer by the node that received the client's request.
public struct FaultCommand: Sendable, Equatable {
    /// The change to make.
    public enum Action: Sendable, Equatable {
        /// Starts a fault that expires after `ttl`.
        case set(id: String, Fault.Kind, ttl: Instant.TimeAmount)
        /// Heals the fault with this ID, or all faults if it is nil.
        case heal(id: String?)
    }

    /// The cluster that both nodes belong to.
    public var cluster: ClusterID
    /// The node that received the client's request.
    public var from: NodeID
    /// The recipient.
    public var to: NodeID
    /// The change to make.
    public var action: Action

    /// Creates a command.
    public init(cluster: ClusterID, from: NodeID, to: NodeID, action: Action) {
        self.cluster = cluster
        self.from = from
        self.to = to
        self.action = action
    }

    private static let magic: UInt32 = 0x544c_4650  // "PFLT"
    private static let version: UInt8 = 1

    /// Returns the binary encoding.
    public func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 96)
        writer.fixed(Self.magic)
        writer.byte(Self.version)
        writer.fixed(cluster.rawValue)
        writer.counter(from)
        writer.counter(to)
        switch action {
        case .heal(nil): writer.byte(0)
        case .heal(let id?):
            writer.byte(1)
            writer.string(id)
        case .set(let id, let kind, let ttl):
            writer.byte(2)
            writer.string(id)
            writer.varint(UInt64(max(0, ttl.nanoseconds)))
            kind.encode(into: &writer)
        }
        writer.fixed(CRC32C.checksum(writer.bytes))
        return writer.take()
    }

    /// Decodes the binary encoding. Throws if it is malformed.
    public init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        guard bytes.count > 4 else { throw .truncated }
        var tail = ByteReader(bytes[(bytes.count - 4)...])
        guard try tail.fixed(UInt32.self) == CRC32C.checksum(Array(bytes.dropLast(4))) else {
            throw .malformed
        }
        var reader = ByteReader(bytes[..<(bytes.count - 4)])
        guard try reader.fixed(UInt32.self) == Self.magic, try reader.byte() == Self.version else {
            throw .malformed
        }
        cluster = ClusterID(try reader.fixed())
        from = try reader.counter()
        to = try reader.counter()
        switch try reader.byte() {
        case 0: action = .heal(id: nil)
        case 1: action = .heal(id: try reader.string())
        case 2:
            let id = try reader.string()
            guard let ttl = Int64(exactly: try reader.varint()) else { throw .malformed }
            action = .set(
                id: id, try Fault.Kind(from: &reader), ttl: Instant.TimeAmount(nanoseconds: ttl))
        default: throw .malformed
        }
        try reader.expectEnd()
    }
}

extension Fault.Kind {
    fileprivate func encode(into writer: inout ByteWriter) {
        switch self {
        case .link(let from, let to, let effect):
            writer.byte(0)
            // Node ID 0 is never assigned, so it encodes "any node".
            writer.counter(from ?? .zero)
            writer.counter(to ?? .zero)
            effect.encode(into: &writer)
        case .partition(.groups(let groups, let bridge)):
            writer.byte(1)
            writer.varint(UInt64(groups.count))
            for group in groups { writer.nodes(group) }
            writer.nodes(bridge)
        case .partition(.oneWay(let from, let to)):
            writer.byte(2)
            writer.nodes(from)
            writer.nodes(to)
        case .pause(let node):
            writer.byte(3)
            writer.counter(node)
        case .slowDisk(let node, let delay):
            writer.byte(4)
            writer.counter(node)
            writer.varint(UInt64(max(0, delay.nanoseconds)))
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 0:
            let from: NodeID = try reader.counter()
            let to: NodeID = try reader.counter()
            self = .link(
                from: from == .zero ? nil : from, to: to == .zero ? nil : to, try LinkEffect(from: &reader))
        case 1:
            let count = try reader.count()
            guard count <= Partition.maxNodes else { throw .malformed }
            var groups: [[NodeID]] = []
            for _ in 0..<count { groups.append(try reader.nodes()) }
            self = .partition(.groups(groups, bridge: try reader.nodes()))
        case 2: self = .partition(.oneWay(from: try reader.nodes(), to: try reader.nodes()))
        case 3: self = .pause(try reader.counter())
        case 4:
            let node: NodeID = try reader.counter()
            guard let delay = Int64(exactly: try reader.varint()) else { throw .malformed }
            self = .slowDisk(node, Instant.TimeAmount(nanoseconds: delay))
        default: throw .malformed
        }
    }
}

extension LinkEffect {
    fileprivate func encode(into writer: inout ByteWriter) {
        for probability in [drop, duplicate, reorder] { writer.fixed(probability.bitPattern) }
        writer.bool(blocks)
        writer.fixed(seed)
        writer.bool(delay != nil)
        guard let delay else { return }
        writer.signed(delay.minimum.nanoseconds)
        writer.signed(delay.maximum.nanoseconds)
        writer.byte(UInt8(FaultDelay.Distribution.allCases.firstIndex(of: delay.distribution) ?? 0))
    }

    fileprivate init(from reader: inout ByteReader) throws(ByteReaderError) {
        self.init()
        drop = Double(bitPattern: try reader.fixed())
        duplicate = Double(bitPattern: try reader.fixed())
        reorder = Double(bitPattern: try reader.fixed())
        blocks = try reader.bool()
        seed = try reader.fixed()
        if try reader.bool() {
            let minimum = Instant.TimeAmount(nanoseconds: try reader.signed())
            let maximum = Instant.TimeAmount(nanoseconds: try reader.signed())
            let index = Int(try reader.byte())
            guard index < FaultDelay.Distribution.allCases.count else { throw .malformed }
            delay = FaultDelay(
                minimum: minimum, maximum: maximum, distribution: FaultDelay.Distribution.allCases[index])
        }
        guard isValid else { throw .malformed }
    }
}

extension ByteWriter {
    fileprivate mutating func nodes(_ nodes: [NodeID]) {
        varint(UInt64(nodes.count))
        for node in nodes { counter(node) }
    }
}

extension ByteReader {
    fileprivate mutating func nodes() throws(ByteReaderError) -> [NodeID] {
        let count = try count()
        guard count <= Partition.maxNodes else { throw .malformed }
        var nodes: [NodeID] = []
        for _ in 0..<count { nodes.append(try counter()) }
        return nodes
    }
}
