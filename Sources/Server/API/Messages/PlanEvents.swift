// Requests for events, which spread by gossip and need no leader or quorum.

public import Clocks
public import Gossip
public import HTTP
import JSON
public import Primitives
public import WatchProtocol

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
    /// Selects events that reached this node after the event with this ID; nil selects all retained events.
    public var after: EventID?
    /// The position from which a stream resumes. It overrides ``after``.
    public var position: StreamPosition?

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

extension HTTPAPI {
    func planEvents(_ route: RouteID, _ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let action: EventPlan.Action
        switch route {
        case .publishEvent:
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
            action = .publish(topic: topic, body: body, ttl: ttl)
        case .listEvents:
            var query = EventQuery(topic: try parameters.text(.topic), after: nil)
            query.after = try eventID(parameters.text(.after), "after")
            query.position = try position(request)
            if query.position == nil, let last = request.http.fieldText("last-event-id") {
                query.after = try eventID(last, "Last-Event-ID")
            }
            let end = try streamEnd(parameters)
            if prefersEventStream(request.http) {
                action = .follow(query, .events, maximum: end.most, wait: end.wait)
            } else if end.wait != nil || query.position != nil || request.traits.flags.contains(.lines) {
                action = .follow(query, .lines, maximum: end.most, wait: end.wait)
            } else {
                action = .list(query, limit: min(end.most ?? 1_000, 1_000))
            }
        default:
            let text = try request.name("event id")
            guard let id = EventID(text) else { throw Self.eventNotFound(text) }
            action = .show(id)
        }
        return .events(EventPlan(action: action, traits: request.traits))
    }

    private func eventID(_ text: String?, _ name: String) throws(Problem) -> EventID? {
        guard let text else { return nil }
        guard let id = EventID(text) else {
            throw Problem(
                .badRequest, "\(name) must be an event id such as 1-18f2a-7, not '\(readable(text.utf8))'")
        }
        return id
    }

    private static func eventNotFound(_ text: String) -> Problem {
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
                json.field("lamport", stamp.lamport ?? 0)
                json.field("hlc", stamp.hybrid?.text ?? "")
                json.endObject()
            }
            response.addField("Location", "/events/\(id)")
            return response
        case .rejected(.tooMany):
            return problem(
                .queueFull,
                detail: "this node has reached its limit of published events; wait until some expire",
                traits: plan.traits, context: context)
        case .rejected(let rejection):
            return problem(.badRequest, detail: "\(rejection)", traits: plan.traits, context: context)
        }
    }

    /// Renders the events that this node retains.
    public func render(
        events: [EventView], of plan: EventPlan, isComplete: Bool, context: ResponseContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: plan.traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for event in events {
                json.beginObject()
                write(event, to: &json)
                json.field("hops", event.event.hops)
                json.endObject()
            }
            json.endArray()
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
        json.field("lamport", view.stamp.lamport ?? 0)
        json.field("hlc", view.stamp.hybrid?.text ?? "")
        json.field("age_ms", view.event.age.milliseconds)
        json.field("ttl_ms", view.event.ttl.milliseconds)
    }

    // MARK: Streams

    /// Returns the response head of an event stream.
    public func eventStream(_ format: WatchFormat, of plan: EventPlan, context: ResponseContext)
        -> HTTP.Response
    {
        streamHead(format, revision: context.revision, traits: plan.traits, context: context)
    }

    /// Renders an event as a stream item.
    public func line(of view: EventView, _ format: WatchFormat) -> [UInt8] {
        watchLine("event", format) { json in
            write(view, to: &json)
            json.field("hops", view.event.hops)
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

extension EventOptions {
    /// The maximum size of a user's payload in bytes. The rest of the event body holds the timestamps.
    public static let maxPayloadBytes = maxBodyBytes - EventStamp.byteCount
}

/// Encodes the timestamps that precede the user's payload in an event body.
public enum EventStamp {
    /// The encoded size: the Lamport time, and the hybrid time's milliseconds and counter.
    public static let byteCount = 18

    /// Returns the timestamps followed by the payload.
    public static func encode(_ stamp: Stamp, before payload: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: payload.count + byteCount)
        writer.fixed(stamp.lamport ?? 0)
        (stamp.hybrid ?? HybridTime(WallTime(milliseconds: 0))).encode(into: &writer)
        writer.raw(payload)
        return writer.take()
    }

    /// Splits an event into payload and timestamps. Returns nil if the timestamps are missing or outside the
    /// years 1970 to 9999.
    public static func decode(_ event: Event) -> (event: Event, stamp: Stamp)? {
        var reader = ByteReader(event.body)
        do throws(ByteReaderError) {
            let lamport = try reader.fixed(UInt64.self)
            let hybrid = try HybridTime(from: &reader)
            guard 0..<253_402_300_800_000 ~= hybrid.wall.milliseconds else { return nil }
            let stamp = Stamp(lamport: lamport, hybrid: hybrid)
            var event = event
            event.body = Array(reader.rest)
            return (event, stamp)
        } catch {
            return nil
        }
    }
}
