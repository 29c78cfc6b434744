import Primitives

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
}

extension Announcement: FieldCodable {
    package init() { self.init(sender: "", channel: "", body: []) }

    /// The command appends the context, because its tag says whether there is one.
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&sender, &channel, &body)
        try f.check(sender.utf8.count <= 256 && channel.utf8.count <= 256 && body.count <= Limits.valueBytes)
    }
}
