package import Primitives

/// The command for an atomic broadcast. See `AtomicBroadcasts`.
public struct Announcement: Sendable, Equatable {
    /// The sender's name.
    public var sender: String
    /// The channel name, which separates streams of announcements.
    public var channel: String
    /// The payload.
    public var body: [UInt8]
    /// Begins with the sender's logical timestamps. Empty in old entries.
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
