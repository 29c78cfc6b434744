package import Admission
package import HTTP
package import Primitives
import Security
package import Store
package import Transport

/// The body of `POST /peer/relay`, with which a node passes a client's request to a node that has a replica.
/// The response to the POST is the response for the client.
package struct RelayMessage {
    package static let path = "/peer/relay"
    /// Marks the response of a replica. One without it is the node's refusal, or comes from a proxy.
    package static let servedHeader: StaticString = "Parley-Relayed"
    /// The value of ``servedHeader`` if the body has no length, and ends with the ``terminator``.
    package static let terminatedValue: StaticString = "terminated"
    /// Marks the error of a replica whose group no longer serves the shard, or does not yet.
    package static let movedHeader: StaticString = "Parley-Shard-Moved"
    package static let terminator: UInt8 = 0

    /// A notice about this number, which no request has, is a heartbeat of the relaying process.
    package static let heartbeatNumber: UInt64 = 0

    /// Identifies one attempt to relay a request.
    package struct ID: Hashable, Sendable {
        package let process: UInt64, number: UInt64

        package init(process: UInt64, number: UInt64) {
            self.process = process
            self.number = number
        }
    }

    /// The identity of a write in all its attempts.
    package struct Write: Sendable, Equatable {
        package let id: RequestID
        /// Its `copy` is zero unless an earlier attempt may still arrive.
        package var stamp: WriteStamp

        package init(id: RequestID, stamp: WriteStamp) {
            self.id = id
            self.stamp = stamp
        }
    }

    /// A client's request, and what only the relaying node knows about it.
    package struct Content {
        package var request: Request
        package var group: GroupID
        /// Nil for the group's own store. Needs the format level ``FormatLevel/sharedGroups``.
        package var shard: ShardID?
        /// The version of the permissions that the relaying node has.
        package var accessVersion: UInt64
        /// A certificate's time of issue needs the format level ``FormatLevel/datedCertificates``.
        package var client: ConnectionInfo
        /// The hold that the request continues.
        package var hold: HoldDescriptor?
        /// Needs the format level ``FormatLevel/writeIDs``.
        package var write: Write?

        package init(
            request: Request, group: GroupID, accessVersion: UInt64, client: ConnectionInfo,
            hold: HoldDescriptor? = nil
        ) {
            self.request = request
            self.group = group
            self.accessVersion = accessVersion
            self.client = client
            self.hold = hold
        }
    }

    package let cluster: ClusterID, recipient: NodeID, id: ID
    /// Nil in the notice that the client of an earlier request has disconnected.
    package let content: Content?
    /// Whether a request is to appear in each ``RelayReport``, or a heartbeat asks for one. In any other
    /// notice, it means that the relay has given up the attempt, and that the client may still be connected.
    /// Needs the format level ``FormatLevel/liveChannels``.
    package let isMonitored: Bool

    package init(cluster: ClusterID, recipient: NodeID, id: ID, content: Content?, isMonitored: Bool = false)
    {
        self.isMonitored = isMonitored
        self.cluster = cluster
        self.recipient = recipient
        self.id = id
        self.content = content
    }
}

extension RelayMessage {
    private static let plainVersion: UInt8 = 1
    /// Adds `isMonitored` and `write`.
    private static let extendedVersion: UInt8 = 2
    /// Adds `shard` too.
    private static let addressedVersion: UInt8 = 3
    private static let maxFields = 1_024

    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 512 + (content?.request.body.count ?? 0))
        let isExtended: Bool = isMonitored || content?.write != nil || content?.shard != nil
        let version: UInt8 = content?.shard == nil ? Self.extendedVersion : Self.addressedVersion
        writer.byte(isExtended ? version : Self.plainVersion)
        if isExtended { writer.bool(isMonitored) }
        for number in [cluster.rawValue, recipient.rawValue, id.process, id.number] { writer.varint(number) }
        guard let content else { return writer.take() }
        writer.varint(content.group.rawValue)
        if let shard = content.shard { writer.varint(shard.rawValue) }
        writer.varint(content.accessVersion)
        content.client.encode(into: &writer)
        writer.string(content.hold?.encoded ?? "")
        if isExtended { writer.bool(content.write != nil) }
        content.write?.encode(into: &writer)
        let (request, fields) = (content.request, content.request.fields)
        writer.byte(request.method.rawValue)
        writer.sized(request.path)
        writer.sized(request.query)
        writer.varint(UInt64(fields.count))
        for (name, value) in fields {
            writer.sized(name)
            writer.sized(value)
        }
        writer.sized(request.body)
        return writer.take()
    }

    package init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var reader = ByteReader(bytes)
        let version: UInt8 = try reader.byte()
        let isExtended: Bool = version == Self.extendedVersion || version == Self.addressedVersion
        guard isExtended || version == Self.plainVersion else { throw .malformed }
        isMonitored = isExtended ? try reader.bool() : false
        (cluster, recipient) = (ClusterID(try reader.varint()), NodeID(try reader.varint()))
        id = ID(process: try reader.varint(), number: try reader.varint())
        content = reader.isAtEnd ? nil : try Self.content(&reader, version: version)
        try reader.expectEnd()
    }

    private static func content(_ reader: inout ByteReader, version: UInt8) throws(ByteReaderError)
        -> Content
    {
        let isExtended: Bool = version != plainVersion
        let group: GroupID = GroupID(try reader.varint())
        let shard: ShardID? = version == addressedVersion ? ShardID(try reader.varint()) : nil
        let accessVersion: UInt64 = try reader.varint()
        let client: ConnectionInfo = try ConnectionInfo(reading: &reader)
        let hold = HoldDescriptor(encoded: try reader.string())
        var write: Write?
        if isExtended, try reader.bool() { write = try Write(reading: &reader) }
        guard let method = Method(rawValue: try reader.byte()) else { throw .malformed }
        let (path, query, count) = (Array(try reader.sized()), Array(try reader.sized()), try reader.count())
        guard path.first == UInt8(ascii: "/"), count <= maxFields else { throw .malformed }
        var fields: [(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>)] = []
        for _ in 0..<count {
            let (name, value) = (try reader.sized(), try reader.sized())
            guard max(name.count, value.count) <= UInt16.max else { throw .malformed }
            fields.append((name, value))
        }
        var request = Request(
            method: method, path: path, query: query, fields: fields, body: Array(try reader.sized()))
        request.isHostVerified = true
        var content: Content = Content(
            request: request, group: group, accessVersion: accessVersion, client: client, hold: hold)
        content.write = write
        content.shard = shard
        return content
    }
}

extension RelayMessage.Write {
    func encode(into writer: inout ByteWriter) {
        writer.fixed(id.high)
        writer.fixed(id.low)
        stamp.encode(into: &writer)
    }

    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        let id: RequestID = RequestID(high: try reader.fixed(), low: try reader.fixed())
        self.init(id: id, stamp: try WriteStamp(reading: &reader))
    }
}

extension ConnectionInfo {
    /// In place of the Boolean before a certificate, it adds the time of issue.
    private static let datedCertificate: UInt8 = 2

    func encode(into writer: inout ByteWriter) {
        writer.string(address)
        writer.bool(isEncrypted)
        guard let certificate else { return writer.byte(0) }
        writer.byte(certificate.issuedAt == nil ? 1 : Self.datedCertificate)
        writer.string(certificate.name)
        writer.bool(certificate.isNode)
        if let issuedAt = certificate.issuedAt { writer.signed(issuedAt.milliseconds) }
    }

    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(address: try reader.string())
        isRemote = !address.isEmpty && !CheckTarget.isLoopback(address)
        isEncrypted = try reader.bool()
        let form: UInt8 = try reader.byte()
        guard form <= Self.datedCertificate else { throw .malformed }
        guard form > 0 else { return }
        certificate = ClientCertificate(
            name: try reader.string(), isNode: try reader.bool(),
            issuedAt: form == Self.datedCertificate ? WallTime(milliseconds: try reader.signed()) : nil)
    }
}

extension Request {
    private static var deferredLimitField: StaticString { "parley-over-limit" }

    /// The limit that the relaying node found exceeded. A client that sets the field only limits itself.
    package var deferredLimit: LimitExceeded? {
        fieldText(Self.deferredLimitField).flatMap { LimitExceeded($0) }
    }

    package func deferring(_ limit: LimitExceeded) -> Request {
        let name: ArraySlice<UInt8> = ArraySlice(Self.deferredLimitField.description.utf8)
        // Of repeated fields, the first one counts.
        return Request(
            method: method, path: path, query: query,
            fields: [(name, ArraySlice(limit.description.utf8))] + fields, body: body)
    }
}
