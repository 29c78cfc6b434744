// Requests for events, which spread by gossip and need no leader or quorum.

public import Clocks
public import HTTP
import JSON
public import Messaging
public import Primitives
import Store
public import Watches

extension RouteEntry {
    static let events: [RouteEntry] = [
        RouteEntry("publishEvent", .post, "/events/{name}", .write(.events), [.ttl, .scope, .timeout]) {
            api, request throws(Problem) in
            .events(EventPlan(action: try api.publication(request), traits: request.traits))
        }
        .unlogged()
        .readingBody()
        .parameter(.ttl, .init(.duration(1...86_400_000), default: "1h")),
        RouteEntry(
            "listEvents", .get, "/events", .watch(.events, .parameter(.topic)),
            [.topic, .from, .after, .max, .wait]
        ) { api, request throws(Problem) in
            .events(EventPlan(action: try api.eventListing(request), traits: request.traits))
        }
        .parameter(.wait, .streamDuration)
        .parameter(.after, .init(.anyText))
        .errors(.compacted, .tooManyWatchers),
        RouteEntry("showEvent", .get, "/events/{name}", .read(.events, .some)) { _, request throws(Problem) in
            let text: String = try request.name("event id")
            guard let id = EventID(text) else { throw HTTPAPI.eventNotFound(text) }
            return .events(EventPlan(action: .show(id), traits: request.traits))
        }
        .errors(.eventNotFound),
    ]
    .scope(.unsupported)
}

/// An event request.
public struct EventPlan: Sendable {
    /// The operations on events.
    public enum Action: Sendable {
        /// Publish an event.
        case publish(topic: String, body: [UInt8], ttl: Instant.TimeAmount)
        /// List the events that this node retains, up to `limit`.
        case list(EventQuery, limit: Int)
        /// Stream the retained events, and then new ones.
        case follow(EventQuery, WatchFormat, maximum: Int?, wait: Instant.TimeAmount?)
        /// Report which nodes have received this event.
        case show(EventID)
    }

    /// The requested operation.
    public let action: Action
    /// The client's response preferences.
    public let traits: RequestTraits
}

/// A filter for events.
public struct EventQuery: Sendable, Equatable {
    /// The topic to include; nil includes all.
    public var topic: String?
    /// Selects the events after the one with this ID.
    public var after: EventID?
    /// Selects the events after this cursor. Without it and ``after``, all retained events are selected.
    public var cursor: EventCursor?

    /// Creates a query.
    public init(topic: String?, after: EventID?) {
        self.topic = topic
        self.after = after
    }
}

/// The result of publishing an event.
public enum EventOutcome: Sendable {
    /// The event was published with this ID and these timestamps.
    case published(EventID, Stamp)
    /// The event was rejected.
    case rejected(EventRejection)
}

/// An event, prepared for rendering.
public struct EventView: Sendable {
    /// The event, with the user's payload as its body.
    public var event: Event
    /// The logical timestamps of the event's publication.
    public var stamp: Stamp
    /// The name of the node that published the event.
    public var origin: String

    /// Pairs an event with its logical timestamps and the name of the node that published it.
    public init(event: Event, stamp: Stamp, origin: String) {
        self.event = event
        self.stamp = stamp
        self.origin = origin
    }
}

/// An item of a list or stream of events, prepared for rendering.
public enum EventItemView: Sendable {
    case event(EventView)
    /// The reader will not get some events of the node with this name.
    case gap(origin: String)
}

extension HTTPAPI {
    fileprivate func publication(_ request: RequestContext) throws(Problem) -> EventPlan.Action {
        let parameters: Parameters = request.parameters
        let topic = try request.name("topic")
        guard topic.utf8.count <= EventOptions.maxTopicBytes else {
            throw Problem(.badRequest, "a topic must be at most \(EventOptions.maxTopicBytes) bytes")
        }
        if let scope = try parameters.text(.scope), scope != "all" {
            throw Problem(.notImplemented, "only scope=all is supported")
                .with("parameter", .text(Parameter.scope.rawValue))
        }
        let body = request.http.body
        guard body.count <= EventOptions.maxPayloadBytes else {
            throw Problem(
                .contentTooLarge,
                """
                an event must be at most \(EventOptions.maxPayloadBytes) bytes; this one has \
                \(body.count)
                """
            )
        }
        let ttl = try parameters.duration(.ttl, maximum: .seconds(1 << 32)) ?? .seconds(3_600)
        guard ttl.milliseconds > 0, ttl <= EventOptions.maxTTL else {
            throw Problem(.badDuration, "an event's ttl must be from 1ms to 24h")
                .with("parameter", .text(Parameter.ttl.rawValue))
        }
        return .publish(topic: topic, body: body, ttl: ttl)
    }

    fileprivate func eventListing(_ request: RequestContext) throws(Problem) -> EventPlan.Action {
        let parameters: Parameters = request.parameters
        let query: EventQuery = try eventQuery(request)
        let isResumed: Bool =
            try parameters.text(.from) != nil
            || query.cursor != nil && request.http.fieldText("last-event-id") != nil
        let end = try streamEnd(parameters)
        if prefersEventStream(request.http) {
            return .follow(query, .events, maximum: end.most, wait: end.wait)
        } else if end.wait != nil || isResumed || request.traits.flags.contains(.lines) {
            return .follow(query, .lines, maximum: end.most, wait: end.wait)
        } else {
            return .list(query, limit: min(end.most ?? 1_000, 1_000))
        }
    }

    /// `Last-Event-ID` overrides the parameters, because a reconnecting browser repeats the original URL.
    private func eventQuery(_ request: RequestContext) throws(Problem) -> EventQuery {
        var query: EventQuery = EventQuery(topic: try request.parameters.text(.topic), after: nil)
        let starts: [(name: String, text: String?)] = [
            ("after", try request.parameters.text(.after)), ("from", try request.parameters.text(.from)),
            ("Last-Event-ID", request.http.fieldText("last-event-id")),
        ]
        for case (let name, let text?) in starts {
            (query.after, query.cursor) = (EventID(text), EventCursor(text))
            guard query.after == nil, query.cursor == nil else { continue }
            throw Problem(
                .badRequest,
                """
                \(name) must be a 'position' of events, or an event id such as 1-18f2a-7, not \
                '\(readable(text.utf8))'
                """)
        }
        return query
    }

    fileprivate static func eventNotFound(_ text: String) -> Problem {
        Problem(
            .eventNotFound,
            """
            this node has no event '\(readable(text.utf8))': it has not arrived yet, has expired, or never \
            existed
            """
        )
    }

    // MARK: Responses

    /// Renders the result of publishing an event.
    public func render(
        event plan: EventPlan, outcome: EventOutcome, context: ResponseContext
    ) -> HTTP.Response {
        switch outcome {
        case .published(let id, let stamp):
            var response = json(
                status: 202, revision: context.revision, traits: plan.traits, context: context
            ) {
                json in
                json.beginObject()
                json.field("id", id.description)
                write(stamp, to: &json)
                json.endObject()
            }
            response.addField("Location", "/events/\(id)")
            return response
        case .rejected(let rejection):
            return problem(.badRequest, detail: "\(rejection)", traits: plan.traits, context: context)
        }
    }

    /// Renders the events that this node retains.
    public func render(
        events: [EventItemView], upTo cursor: EventCursor, hasMore: Bool, of plan: EventPlan,
        isComplete: Bool,
        context: ResponseContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: plan.traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for event in events {
                json.beginObject()
                write(item: event, to: &json)
                json.endObject()
            }
            json.endArray()
            json.field("position", cursor.description)
            if hasMore { json.field("next", cursor.description) }
            if !isComplete { json.field("missed", true) }
            json.endObject()
        }
    }

    /// Renders an event and the nodes that are known to have received it.
    public func render(
        event id: EventID, _ view: EventView?, coverage: EventCoverage?, of plan: EventPlan,
        names: (NodeID) -> String, isOrigin: Bool, context: ResponseContext
    ) -> HTTP.Response {
        guard let view, let coverage else {
            return problem(Self.eventNotFound(id.description), traits: plan.traits, context: context)
        }
        return json(revision: context.revision, traits: plan.traits, context: context) { json in
            json.beginObject()
            write(view, to: &json)
            // Only the node that published the event gets delivery receipts from the others. Any other node
            // can only report that it has the event itself.
            json.field("coverage", isOrigin ? "receipts" : "own")
            json.name("reached")
            json.beginArray()
            for entry in coverage.reached { json.string(names(entry.node)) }
            json.endArray()
            json.name("hops")
            json.beginObject()
            for entry in coverage.reached { json.field(names(entry.node), entry.hops) }
            json.endObject()
            let ages = coverage.reached.map(\.age.milliseconds).sorted()
            json.name("infection_ms")
            json.beginObject()
            json.field("p50", ages[(ages.count - 1) / 2])
            json.field("p99", ages[(ages.count - 1) * 99 / 100])
            json.endObject()
            json.endObject()
        }
    }

    private func write(_ view: EventView, to json: inout JSONWriter) {
        json.field("id", view.event.id.description)
        json.field("topic", view.event.topic)
        json.field("origin", view.origin)
        json.bytesField("body", view.event.body)
        write(view.stamp, to: &json)
        json.field("age_ms", view.event.age.milliseconds)
        json.field("ttl_ms", view.event.ttl.milliseconds)
    }

    private func write(item: EventItemView, to json: inout JSONWriter) {
        switch item {
        case .event(let view):
            write(view, to: &json)
            json.field("hops", view.event.hops)
        case .gap(let origin):
            json.field("gap", true)
            json.field("origin", origin)
        }
    }

    // MARK: Streams

    /// Returns the response head of an event stream.
    public func eventStream(_ format: WatchFormat, of plan: EventPlan, context: ResponseContext)
        -> HTTP.Response
    {
        streamHead(format, revision: context.revision, traits: plan.traits, context: context)
    }

    /// Renders a stream item. The cursor after it is also the ID of a server-sent event.
    public func line(of item: EventItemView, at cursor: EventCursor, _ format: WatchFormat) -> [UInt8] {
        let name: String = if case .gap = item { "gap" } else { "event" }
        let position: String = cursor.description
        let line: [UInt8] = watchLine(name, format) { json in
            write(item: item, to: &json)
            json.field("position", position)
        }
        return format == .events ? Array("id: \(position)\n".utf8) + line : line
    }

    /// Renders the heartbeat of an event stream.
    public func heartbeatLine(at cursor: EventCursor, _ format: WatchFormat) -> [UInt8] {
        guard format != .events else { return Array("id: \(cursor)\n".utf8) + heartbeatLine(format) }
        return watchLine("hb", format) { json in
            json.field("hb", true)
            json.field("position", cursor.description)
        }
    }

    /// Renders the stream item that warns the client that this node does not know the ID in `after`.
    public func missedLine(_ format: WatchFormat) -> [UInt8] {
        watchLine("missed", format) { $0.field("missed", true) }
    }

    /// Renders a stream heartbeat.
    public func heartbeatLine(_ format: WatchFormat) -> [UInt8] {
        format == .events ? Array(": hb\n\n".utf8) : watchLine("hb", format) { $0.field("hb", true) }
    }
}
