// Responses to the readers of inboxes.

package import Clocks
package import HTTP
import JSON
package import Primitives
package import Store
package import Watches

/// A message as its reader gets it, or a gap in place of missing ones.
package struct InboxItem: Sendable {
    package var id: RequestID
    package var from: String = ""
    /// A gap without a channel concerns all.
    package var channel: String = ""
    package var body: [UInt8] = []
    /// When it entered the inbox.
    package var time: WallTime
    package var trace: TraceContext?
    /// The sender's logical timestamps, where known.
    package var stamp: Stamp = Stamp()
    /// The offset of a logged message.
    package var order: UInt64?
    /// How often this node has shown the message.
    package var attempt: Int = 1
    /// Whether the same message was already in the inbox.
    package var isDuplicate: Bool = false
    package var gap: InboxGap?
    /// For a gap, the most messages that are missing; 0 if that is unknown.
    package var missed: UInt64 = 0
    /// The channels whose readers have acknowledged a gap in a node's memory.
    package var passedBy: [String] = []

    package init(id: RequestID, time: WallTime) { (self.id, self.time) = (id, time) }

    package init(_ message: SequenceMessage) {
        let envelope: MessageEnvelope = message.envelope ?? MessageEnvelope()
        self.init(id: envelope.id, time: message.time)
        (from, channel, body, gap) = (envelope.sender, envelope.channel, message.body, envelope.gap)
        (stamp, order) = (Stamp(leading: envelope.stamp), message.offset)
        trace = message.traceparent.flatMap {
            TraceContext(traceparent: Array($0.utf8)[...], state: envelope.traceState)
        }
    }

    package func belongs(to wanted: String?) -> Bool {
        guard let wanted else { return true }
        return channel.isEmpty
            ? !passedBy.contains(where: wanted.hasSameBytes) : channel.hasSameBytes(as: wanted)
    }
}

extension InboxGap {
    fileprivate var explanation: String {
        switch self {
        case .retention: "atomic broadcasts were removed before they were acknowledged"
        case .homeChanged:
            "messages that were not logged may have been lost in a restart, a move or an expiry"
        case .inboxFull: "messages that were not logged arrived while the inbox was full"
        case .undelivered: "messages that were not logged may have been lost"
        }
    }
}

extension HTTPAPI {
    private func write(_ item: InboxItem, to json: inout JSONWriter) {
        json.field("id", item.id.description)
        if let gap = item.gap {
            json.field("gap", true)
            json.field("reason", gap.explanation)
            if item.missed > 0 { json.field("missed", item.missed) }
            if !item.channel.isEmpty { json.field("channel", item.channel) }
            return json.field("time", item.time.rfc3339)
        }
        json.field("from", item.from)
        json.field("channel", item.channel)
        json.bytesField("body", item.body)
        json.field("time", item.time.rfc3339)
        if let order = item.order { json.field("order", order) }
        json.field("attempt", item.attempt)
        if item.isDuplicate { json.field("duplicate", true) }
        write(item.stamp, to: &json)
        guard let trace = item.trace else { return }
        json.field("traceparent", trace.traceparent)
        if !trace.state.isEmpty { json.field("tracestate", trace.state) }
    }

    package func render(inbox items: [InboxItem], depth: Int, traits: RequestTraits, context: ResponseContext)
        -> HTTP.Response
    {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for item in items {
                json.beginObject()
                write(item, to: &json)
                json.endObject()
            }
            json.endArray()
            json.field("depth", depth)
            json.endObject()
        }
    }

    package func render(acknowledged count: Int, depth: Int, traits: RequestTraits, context: ResponseContext)
        -> HTTP.Response
    {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("acknowledged", count)
            json.field("depth", depth)
            json.endObject()
        }
    }

    /// Returns the response head of an inbox stream.
    package func inboxStream(_ stream: InboxStream, traits: RequestTraits, context: ResponseContext)
        -> HTTP.Response
    {
        streamHead(stream.format, revision: context.revision, traits: traits, context: context)
    }

    /// Renders a stream item. It has no event `id:` for resuming, because unacknowledged messages are
    /// redelivered anyway.
    package func line(of item: InboxItem, _ format: WatchFormat) -> [UInt8] {
        watchLine(item.gap == nil ? "message" : "gap", format) { write(item, to: &$0) }
    }

    /// Renders the last item of a stream whose participant was removed, or must be read at its home.
    package func inboxGone(
        _ name: String, to location: ParticipantLocation, _ format: WatchFormat, context: ResponseContext
    ) -> [UInt8] {
        guard case .remote(let node, _) = location else {
            return line(Self.participantNotFound(name), format, context: context)
        }
        return watchLine("bye", format) { json in
            json.field("bye", "redirected")
            json.field("home", node)
        }
    }
}
