import JSON
import Primitives

extension AsyncParley {
    /// A message for a participant's inbox.
    public struct OutgoingMessage: Sendable {
        let json: [UInt8]

        /// Creates a message. Without `ttl`, it stays in the inbox until it is acknowledged.
        public init(_ body: Value, to recipient: String, channel: String? = nil, ttl: Duration? = nil) {
            json = jsonObject {
                $0.field("to", recipient)
                $0.bytesField("body", body.bytes)
                if let channel { $0.field("channel", channel) }
                if let ttl { $0.field("ttl_ms", ttl.span.milliseconds) }
            }
        }
    }

    /// A message in an inbox.
    public struct InboxMessage: Sendable {
        /// The recipient's name and the message's ID.
        public let recipient, id: String
        /// The sender's name; nil for a gap.
        public let sender: String?
        /// The channel; nil for a gap that can concern any channel.
        public let channel: String?
        /// The content; empty for a gap.
        public let body: Value
        /// When the message arrived, in the format of RFC 3339; nil in a global snapshot.
        public let time: String?
        /// The W3C `traceparent` with which the message was sent.
        public let traceparent: String?
        /// Whether this replaces messages that were lost.
        public let isGap: Bool
        /// The cause of a gap.
        public let reason: String?
        /// The number of messages that a gap replaces, if it is known.
        public let missed: UInt64?

        init(_ item: Fields, recipient: String) throws {
            (self.recipient, id) = (recipient, try item.text("id"))
            (sender, channel) = (item.json.text("from"), item.json.text("channel"))
            (time, traceparent) = (item.json.text("time"), item.json.text("traceparent"))
            isGap = item.json["gap"]?.bool == true
            body = Value(bytes: isGap ? [] : try item.bytes("body"))
            (reason, missed) = (item.json.text("reason"), item.json.number("missed"))
        }
    }

    /// Adds a message to a participant's inbox, and returns its ID. `sender` defaults to a node's name.
    @discardableResult
    public func sendMessage(
        _ body: Value, to recipient: String, from sender: String? = nil, channel: String? = nil,
        ttl: Duration? = nil
    ) async throws -> String {
        var request: ParleyRequest = ParleyRequest(
            "POST", ParleyRequest.path("/messages", recipient), query: [("delivery", "logged")],
            body: body.bytes)
        request.add("from", sender)
        request.add("channel", channel)
        request.add("ttl", ttl?.parameter)
        return try await write(request).text("id")
    }

    /// Sends all of up to 1,000 messages or none, and returns their IDs.
    @discardableResult
    public func sendMessages(_ messages: [OutgoingMessage], from sender: String? = nil) async throws
        -> [String]
    {
        guard !messages.isEmpty else { return [] }
        var json: JSONWriter = JSONWriter()
        json.rawArray(messages.map(\.json))
        var request: ParleyRequest = ParleyRequest(
            "POST", "/messages", query: [("delivery", "logged")],
            headers: [("Content-Type", "application/json")], body: json.take())
        request.add("from", sender)
        return try await write(request).objects("items").map { try $0.text("id") }
    }

    /// Adds a message to the inbox of every node, in the same order everywhere, and returns its ID.
    @discardableResult
    public func broadcast(_ body: Value, from sender: String? = nil, channel: String? = nil) async throws
        -> String
    {
        var request: ParleyRequest = ParleyRequest(
            "POST", "/broadcast", query: [("abstraction", "atomic")], body: body.bytes)
        request.add("from", sender)
        request.add("channel", channel)
        return try await write(request).text("id")
    }
}
