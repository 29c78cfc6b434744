// Responses about messages between participants.

import Clocks
public import HTTP
import JSON
public import Primitives
import Store

extension HTTPAPI {
    /// Renders the response to a send: 202 if any recipient can get the message, otherwise the first
    /// recipient's error.
    public func render(
        message plan: MessagePlan, record: MessageRecord, context: ResponseContext
    ) -> HTTP.Response {
        let isInFlight = record.recipients.contains { $0.state != .refused && $0.state != .unknown }
        if !isInFlight, let first = record.recipients.first {
            let found =
                first.state == .unknown ? Self.participantNotFound(first.name) : Self.inboxFull(first.name)
            return problem(found, traits: plan.traits, context: context)
        }
        var response = json(status: 202, revision: context.revision, traits: plan.traits, context: context) {
            json in
            json.beginObject()
            json.field("id", record.id.description)
            Self.write(clocksOf: record, to: &json)
            Self.write(record.recipients, to: &json)
            json.endObject()
        }
        response.addField("Location", "/messages/\(record.id)")
        response.setField("Parley-Request-Id", record.id.description)
        if plan.isReplay { response.addField("Idempotent-Replayed", "true" as StaticString) }
        return response
    }

    private static func write(clocksOf record: MessageRecord, to json: inout JSONWriter) {
        if let lamport = record.stamp.lamport { json.field("lamport", lamport) }
        if let hybrid = record.stamp.hybrid { json.field("hlc", hybrid.text) }
    }

    static func inboxFull(_ name: String) -> Problem {
        Problem(.queueFull, "the inbox or send queue for '\(readable(name.utf8))' is full")
    }

    /// Renders the response to a send with `wait=ack`. The status is 202 if any recipient's result is still
    /// pending.
    public func render(
        awaited plan: MessagePlan, record: MessageRecord?, of id: RequestID, context: ResponseContext
    ) -> HTTP.Response {
        var response = render(record: record, of: id, traits: plan.traits, context: context)
        if record?.isFinal == false { response.status = 202 }
        if plan.isReplay { response.addField("Idempotent-Replayed", "true" as StaticString) }
        response.addField("Location", "/messages/\(id)")
        return response
    }

    /// Renders a message's delivery status.
    public func render(
        record: MessageRecord?, of id: RequestID, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        guard let record else {
            return problem(Self.messageNotFound(id.description), traits: traits, context: context)
        }
        return json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("id", record.id.description)
            json.field("from", record.from)
            json.field("channel", record.channel)
            json.field("delivery", record.delivery.rawValue)
            json.field("ordering", record.ordering.rawValue)
            json.field("sent", record.sent.rfc3339)
            json.field("until", record.until?.rfc3339 ?? "9999-12-31T23:59:59.999Z")
            Self.write(clocksOf: record, to: &json)
            if let key = record.idempotencyKey?.key { json.field("key", key) }
            Self.write(record.recipients, to: &json)
            json.name("attempts")
            json.beginObject()
            for recipient in record.recipients where recipient.attempts > 0 {
                json.field(recipient.name, recipient.attempts)
            }
            json.endObject()
            json.name("paths")
            json.beginObject()
            for recipient in record.recipients {
                json.name(recipient.name)
                json.beginArray()
                for step in recipient.path {
                    json.beginObject()
                    json.field("state", step.state.rawValue)
                    json.field("at", step.time.rfc3339)
                    json.endObject()
                }
                json.endArray()
            }
            json.endObject()
            json.endObject()
        }
    }

    static func write(_ recipients: [MessageRecord.Recipient], to json: inout JSONWriter) {
        json.name("deliveries")
        json.beginObject()
        for recipient in recipients { json.field(recipient.name, recipient.state.rawValue) }
        json.endObject()
    }

    /// Renders the error for a message that is too large for its delivery guarantee.
    public func tooLong(_ plan: MessagePlan, maximum: Int, context: ResponseContext) -> HTTP.Response {
        problem(
            .contentTooLarge,
            detail:
                """
                with delivery=\(plan.delivery.rawValue) a message, including its names, must be at most \
                \(maximum) bytes
                """,
            traits: plan.traits, context: context)
    }
}
