package import API
package import HTTP
package import Primitives
import Store
package import Transport

/// The body of `POST /peer/relay/commands`: plain requests for keys that a node has admitted, all for the
/// shards of one carrier.
package struct CommandFrame: Equatable {
    package static let path: String = "/peer/relay/commands"
    package static let maxItems: Int = 128
    /// Declines all items of a frame. It is marked, because a proxy may send any status.
    package static var refusal: Response {
        var response: Response = Response(status: 204)
        response.addField(RelayMessage.servedHeader, "1" as StaticString)
        return response
    }
    private static let version: UInt8 = 1

    package struct Header: Equatable {
        package let cluster: ClusterID, recipient: NodeID, group: GroupID
        /// The version of the permissions under which the senders have proven their identity.
        package let accessVersion: UInt64

        package init(cluster: ClusterID, recipient: NodeID, group: GroupID, accessVersion: UInt64) {
            self.cluster = cluster
            self.recipient = recipient
            self.group = group
            self.accessVersion = accessVersion
        }
    }

    package struct Sender: Equatable {
        package let client: ConnectionInfo
        /// As it is encoded in commands; empty while authentication is off.
        package let principal: String

        package init(client: ConnectionInfo, principal: String) {
            self.client = client
            self.principal = principal
        }
    }

    package struct Item: Equatable {
        package let sender: Sender
        package let shard: ShardID
        package let command: KeyCommand
        /// Nil for a read.
        package let write: RelayMessage.Write?

        package init(
            _ command: KeyCommand, in shard: ShardID, from sender: Sender, as write: RelayMessage.Write?
        ) {
            self.sender = sender
            self.shard = shard
            self.command = command
            self.write = write
        }

        /// Approximately.
        package var encodedBytes: Int { 96 + command.key.count + command.value.count }
    }

    package let header: Header
    package let items: [Item]

    package init(header: Header, items: [Item]) {
        self.header = header
        self.items = items
    }

    package func encode() -> [UInt8] {
        var writer: ByteWriter = ByteWriter(capacity: items.reduce(128) { $0 + $1.encodedBytes })
        writer.byte(Self.version)
        writer.varint(header.cluster.rawValue)
        writer.varint(header.recipient.rawValue)
        writer.varint(header.group.rawValue)
        writer.varint(header.accessVersion)
        writer.varint(UInt64(items.count))
        for index in items.indices {
            let hasSender: Bool = index == 0 || items[index].sender != items[index - 1].sender
            writer.bool(hasSender)
            if hasSender {
                items[index].sender.client.encode(into: &writer)
                writer.string(items[index].sender.principal)
            }
            writer.varint(items[index].shard.rawValue)
            items[index].command.encode(into: &writer)
            items[index].write?.encode(into: &writer)
        }
        return writer.take()
    }

    /// Decodes only what is needed to pass a frame to its replica.
    package static func header(of bytes: [UInt8]) -> Header? {
        var reader: ByteReader = ByteReader(bytes)
        return try? header(&reader)
    }

    private static func header(_ reader: inout ByteReader) throws(ByteReaderError) -> Header {
        guard try reader.byte() == version else { throw .malformed }
        return Header(
            cluster: ClusterID(try reader.varint()), recipient: NodeID(try reader.varint()),
            group: GroupID(try reader.varint()), accessVersion: try reader.varint())
    }

    package init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var reader: ByteReader = ByteReader(bytes)
        header = try Self.header(&reader)
        let count: Int = try reader.count()
        guard (1...Self.maxItems).contains(count) else { throw .malformed }
        var items: [Item] = []
        items.reserveCapacity(count)
        var latest: Sender?
        for _ in 0..<count {
            if try reader.bool() {
                latest = Sender(client: try ConnectionInfo(reading: &reader), principal: try reader.string())
            }
            guard let sender = latest else { throw .malformed }
            let shard: ShardID = ShardID(try reader.varint())
            let command: KeyCommand = try KeyCommand(reading: &reader)
            let write: RelayMessage.Write? = command.isWrite ? try RelayMessage.Write(reading: &reader) : nil
            items.append(Item(command, in: shard, from: sender, as: write))
        }
        try reader.expectEnd()
        self.items = items
    }
}

extension Request {
    package var isCommandFrame: Bool {
        hasPathPrefix("/peer/relay/") && path.elementsEqual(CommandFrame.path.utf8)
    }
}
