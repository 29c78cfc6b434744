package import Primitives

/// A message that is broadcast to all nodes in log order and does not change the store: total order broadcast
/// (Cachin, Guerraoui and Rodrigues, section 6.1) on top of the replicated log.
///
/// Each node delivers the message when it applies the log entry, so all nodes deliver announcements in the
/// same order. A node misses the entries that were applied before its process started, or that reached it
/// only as part of a snapshot.
public struct Announcement: Sendable, Equatable {
    /// The sender's name.
    public var sender: String
    /// The channel name, which separates streams of announcements.
    public var channel: String
    /// The payload.
    public var body: [UInt8]
    /// Metadata for the receiving nodes, like ``LoggedMessage/context``. Empty in old entries.
    public var context: [UInt8] = []

    /// Creates an announcement. The body is limited to ``Limits/valueBytes`` bytes.
    public init(sender: String, channel: String, body: [UInt8]) {
        self.sender = sender
        self.channel = channel
        self.body = body
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(sender, channel, body)
        if !context.isEmpty { writer.sized(context) }
    }

    package init(reading reader: inout ByteReader, hasContext: Bool) throws(ByteReaderError) {
        sender = try reader.string()
        channel = try reader.string()
        body = [UInt8](try reader.sized())
        guard sender.utf8.count <= 256, channel.utf8.count <= 256, body.count <= Limits.valueBytes else {
            throw .malformed
        }
        guard hasContext else { return }
        context = [UInt8](try reader.sized())
        guard 1...Limits.messageContextBytes ~= context.count else { throw .malformed }
    }
}

extension Keyspace {
    mutating func announce(_ announcement: Announcement, id: RequestID) -> Outcome {
        coordination.notifications.append(.announced(id, announcement))
        return .coordinated(.announced(appliedIndex))
    }
}
