// Batches of messages: a JSON array of the objects that `POST /messages` accepts.

public import HTTP
import JSON
import Primitives
import Store

extension NativeAPI {
    /// Whether a body is a JSON array.
    static func isList(_ body: [UInt8]) -> Bool {
        body.first { ![9, 10, 13, 32].contains($0) } == UInt8(ascii: "[")
    }

    /// Plans `POST /messages` with a list. Nothing is sent unless every message is valid.
    func planMessages(_ asked: Asked) throws(Problem) -> Plan {
        try refuseRouting(asked, unless: "a single logged message")
        guard asked.parameters[.wait] == nil else {
            throw Problem(.badRequest, "wait is for a single message").with("parameter", .text("wait"))
        }
        var messages: [MessagePlan] = []
        do {
            var reader = try JSONReader(asked.request.body)
            try reader.beginArray()
            while try reader.nextElement() { messages.append(try listed(&reader, messages.count, asked)) }
            try reader.finish()
        } catch { throw Problem(reading: error) }
        guard !messages.isEmpty else { throw Problem(.badRequest, "the list of messages is empty") }
        var keys: Set<String> = []
        for (place, message) in messages.enumerated() {
            guard let key = message.once?.key, !keys.insert(key).inserted else { continue }
            throw Problem.invalid("key", "is also used by another message in the list")
                .with("index", .number(UInt64(place)))
        }
        return .messages(messages, asked.traits)
    }

    /// Parses one message of a list. Errors include its index.
    private func listed(_ reader: inout JSONReader, _ place: Int, _ asked: Asked) throws -> MessagePlan {
        do {
            let most = settings.limits.messageCount
            guard place < most else { throw Problem(.badRequest, "a list may have at most \(most) messages") }
            var fields = MessageFields()
            try fields.read(&reader)
            let message = try message(fields, asked)
            guard [.reliable, .unreliable].contains(message.delivery) else {
                throw Problem(
                    .badRequest,
                    "\(message.delivery.rawValue) messages must be sent individually, not in a list")
            }
            return message
        } catch { throw Problem(reading: error).with("index", .number(UInt64(place))) }
    }

    /// Renders each message's delivery status, or the first message's error if all were rejected.
    public func render(
        messages records: [MessageRecord], traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        let recipients = records.lazy.flatMap(\.recipients)
        if let first = recipients.first, recipients.allSatisfy({ $0.state == .refused }) {
            return problem(Self.fullInbox(first.name), traits: traits, context: context)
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
        at place: Int, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        problem(Self.keyReused.with("index", .number(UInt64(place))), traits: traits, context: context)
    }

    /// Renders the error for a list in which a message has an unknown recipient. Nothing was sent.
    public func unknownRecipient(
        _ name: String, at place: Int, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        problem(
            Self.noParticipant(name).with("index", .number(UInt64(place))), traits: traits, context: context)
    }
}
