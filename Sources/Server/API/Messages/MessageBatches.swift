// Batches of messages: a JSON array of the objects that `POST /messages` accepts.

public import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// Whether a body is a JSON array.
    static func isList(_ body: [UInt8]) -> Bool {
        body.first { ![9, 10, 13, 32].contains($0) } == UInt8(ascii: "[")
    }

    /// Parses `POST /messages` with a list of messages. Nothing is sent unless every message is valid.
    func planMessages(_ request: RequestContext) throws(Problem) -> Plan {
        guard request.parameters[.wait] == nil else {
            throw Problem(.badRequest, "wait can only be used with a single message, not with a list").with(
                "parameter", .text("wait"))
        }
        var messages: [MessagePlan] = []
        do {
            var reader = try JSONReader(request.http.body)
            try reader.beginArray()
            while try reader.nextElement() {
                messages.append(try parseListElement(&reader, messages.count, request))
            }
            try reader.finish()
        } catch { throw Problem(reading: error, in: request.http.body) }
        guard !messages.isEmpty else { throw Problem(.badRequest, "the list of messages is empty") }
        var keys: Set<[UInt8]> = []
        for (index, message) in messages.enumerated() {
            guard let key = message.idempotencyKey?.key, !keys.insert(Array(key.utf8)).inserted else {
                continue
            }
            throw Problem.invalid("key", "is also used by another message in the list")
                .with("index", .number(UInt64(index)))
        }
        // The list is sent in one way, which must be the strongest that any of its messages needs.
        guard messages.contains(where: { $0.delivery == .logged }) else {
            try rejectRoutingParameters(request, unless: "delivery=logged")
            return .messages(messages, request.traits)
        }
        for index in messages.indices { messages[index].delivery = .logged }
        return try planLogged(messages, request)
    }

    /// Parses one message of a list. Error messages include the message's index in the list.
    private func parseListElement(_ reader: inout JSONReader, _ index: Int, _ request: RequestContext) throws
        -> MessagePlan
    {
        do {
            let maximum = settings.limits.messageCount
            guard index < maximum else {
                throw Problem(.badRequest, "a list may have at most \(maximum) messages")
            }
            var fields = MessageFields()
            try fields.read(&reader)
            let message = try message(fields, request)
            guard message.delivery != .stubborn else {
                throw Problem(.badRequest, "stubborn messages must be sent individually, not in a list")
            }
            return message
        } catch {
            throw Problem(reading: error, in: request.http.body).with("index", .number(UInt64(index)))
        }
    }

    /// Renders each message's delivery status, or the first message's error if all were rejected.
    public func render(
        messages records: [MessageRecord], traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        let recipients = records.lazy.flatMap(\.recipients)
        if let first = recipients.first, recipients.allSatisfy({ $0.state == .refused }) {
            return problem(Self.inboxFull(first.name), traits: traits, context: context)
        }
        return json(status: 202, revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for record in records {
                json.beginObject()
                json.field("id", record.id.description)
                Self.write(record.recipients, to: &json)
                json.endObject()
            }
            json.endArray()
            json.endObject()
        }
    }

    /// Renders the error for a list in which a message reuses an idempotency key. Nothing was sent.
    public func reusedKey(
        at index: Int, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        problem(Self.keyReused.with("index", .number(UInt64(index))), traits: traits, context: context)
    }

    /// Renders the error for a list in which a message has an unknown recipient. Nothing was sent.
    public func unknownRecipient(
        _ name: String, at index: Int, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        problem(
            Self.participantNotFound(name).with("index", .number(UInt64(index))), traits: traits,
            context: context)
    }
}
