// Long polls and streams of a topic's messages.

import HTTP
import JSON
package import Primitives
package import Store
package import Watches

/// A client's position in a topic.
package struct TopicReader: Sendable {
    /// Where a client reads.
    package struct Place {
        package let sequence: MessageSequence
        package let after: UInt64
        /// The subscriber's cursor and its generation; nil without a subscriber.
        package var cursor: (offset: UInt64, generation: UInt64)?
    }

    package let topic: String
    private let subscriber: String?
    /// The generation for which `after` is valid.
    private let generation: UInt64?
    /// Nil starts at the subscriber's cursor, or else at the oldest message.
    package private(set) var after: UInt64?

    init(_ request: RequestContext, _ api: HTTPAPI) throws(Problem) {
        topic = try api.resourceName("topic", request)
        subscriber = request.second == nil ? nil : try api.resourceName("subscriber", request, isSecond: true)
        after = try request.parameters.number(.after, in: 0...UInt64(Int64.max))
        generation = try request.parameters.number(.generation, in: 0...UInt64(Int64.max))
    }

    /// `Last-Event-ID` overrides `after`, because a reconnecting browser repeats the original URL.
    fileprivate mutating func resume(_ request: RequestContext) throws(Problem) {
        guard let id = request.http.fieldText("last-event-id") else { return }
        guard let offset = UInt64(id) else {
            throw Problem(.badRequest, "Last-Event-ID must be an offset from this stream")
        }
        after = offset
    }

    package func locate(in keyspace: Keyspace) -> Result<Place, TopicRejection> {
        if let subscriber {
            return keyspace.subscription(subscriber, to: topic).map { topic, cursor in
                let current: UInt64 = keyspace.generation(of: cursor)
                let own: UInt64? = generation ?? current == current ? after : nil
                return Place(
                    sequence: topic.sequence, after: own ?? cursor.offset, cursor: (cursor.offset, current))
            }
        }
        guard let sequence = keyspace.topic(topic)?.sequence else { return .failure(.notFound(topic)) }
        return .success(Place(sequence: sequence, after: after ?? sequence.floor))
    }

    /// The error for an offset that the topic has not reached.
    package func unreached(_ offset: UInt64) -> Problem {
        Problem(
            .compacted,
            "the topic '\(topic)' has not reached the offset \(offset), which is from another topic or "
                + "from before a restore; start again without after")
    }

    /// Returns why the client cannot begin to read. One without a subscriber can wait for the first message
    /// to create the topic.
    fileprivate func refusal(in keyspace: Keyspace, _ context: ResponseContext, canWait: Bool) -> Problem? {
        switch locate(in: keyspace) {
        case .failure(let rejection): return canWait && subscriber == nil ? nil : HTTPAPI.problem(rejection)
        case .success(let place):
            // A stale replica may not have reached the offset yet.
            let isAhead: Bool = place.after > place.sequence.last && context.consistency == .linearizable
            let isAbandoned: Bool =
                place.after == after && keyspace.isAbandoned(place.after, in: place.sequence)
            return isAhead || isAbandoned ? unreached(place.after) : nil
        }
    }

    func query(limit: Int) -> ReadQuery {
        ReadQuery(awaitedRow: RowKey(.topic, topic)) { api, keyspace, traits, context, canWait in
            if let problem = refusal(in: keyspace, context, canWait: canWait) {
                return .response(api.problem(problem, traits: traits, context: context))
            }
            guard case .success(let place) = locate(in: keyspace) else { return .wait }
            let page: SequencePage = keyspace.page(
                of: place.sequence, after: place.after, limit: limit, maxBytes: Store.Limits.receiveBytes)
            if page.count == 0, canWait { return .wait }
            return .response(
                api.json(revision: keyspace.revision, traits: traits, context: context) { json in
                    json.beginObject()
                    json.name("items")
                    json.beginArray()
                    page.forEachItem { _, _, members in
                        json.beginObject()
                        members(&json)
                        json.endObject()
                    }
                    json.endArray()
                    json.field("after", place.after)
                    json.field("offset", page.lastOffset ?? place.after)
                    if let cursor = place.cursor { json.field("generation", cursor.generation) }
                    json.field("more", page.hasMore)
                    json.endObject()
                })
        }
    }
}

/// An authorized stream of a topic.
public struct TopicStream: Sendable {
    package let reader: TopicReader
    package let format: WatchFormat
    /// The stream ends after this many items or this much time.
    package let maxItems: Int?
    package let wait: Instant.TimeAmount?
}

extension HTTPAPI {
    func planTopicStream(_ request: RequestContext) throws(Problem) -> Plan {
        var reader: TopicReader = try TopicReader(request, self)
        try reader.resume(request)
        let end: (most: Int?, wait: Instant.TimeAmount?) = try streamEnd(request.parameters)
        let stream: TopicStream = TopicStream(
            reader: reader, format: prefersEventStream(request.http) ? .events : .lines, maxItems: end.most,
            wait: end.wait)
        let query: ReadQuery = ReadQuery { api, keyspace, traits, context, _ in
            if let problem = stream.reader.refusal(in: keyspace, context, canWait: true) {
                return .response(api.problem(problem, traits: traits, context: context))
            }
            return .topic(
                api.streamHead(stream.format, revision: keyspace.revision, traits: traits, context: context),
                stream)
        }
        return .read(
            ReadPlan(
                target: .query(query), freshness: try freshness(request.parameters), traits: request.traits))
    }

    /// Renders the last item of a stream whose topic or subscriber was deleted.
    package func lastLine(_ rejection: TopicRejection, _ format: WatchFormat) -> [UInt8] {
        line(Self.problem(rejection), format, context: nil)
    }
}

extension SequencePage {
    /// Renders the items for a stream.
    package func lines(_ format: WatchFormat) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(messages.reduce(0) { $0 + $1.body.count + 96 })
        forEachItem { event, offset, members in
            if format == .events { bytes += "id: \(offset)\nevent: \(event)\ndata: ".utf8 }
            var json: JSONWriter = JSONWriter(continuing: exchange(&bytes, with: []))
            format.write(to: &json, members)
            bytes = json.take()
        }
        return bytes
    }

    /// A gap is an item with an offset, so that a client acknowledges it like a message.
    fileprivate func forEachItem(
        _ body: (_ event: StaticString, _ offset: UInt64, _ members: (inout JSONWriter) -> Void) -> Void
    ) {
        if let gap {
            body("gap", gap) { json in
                json.field("offset", gap)
                json.field("gap", true)
            }
        }
        // The messages of a batch share their time, which is slow to format.
        var formatted: (time: WallTime?, text: String) = (nil, "")
        for message in messages {
            if formatted.time != message.time { formatted = (message.time, message.time.rfc3339) }
            body("message", message.offset) { json in
                json.field("offset", message.offset)
                json.field("time", formatted.text)
                json.bytesField("body", message.body)
                if message.isRequest { json.field("request", true) }
                if let traceparent = message.traceparent { json.field("traceparent", traceparent) }
            }
        }
    }
}
