// Many messages in one request: a JSON array of what `POST /messages` takes one by one.

public import HTTP
import JSON
import Primitives
import Store

extension NativeAPI {
    /// Whether a body is a JSON array.
    static func isList(_ body: [UInt8]) -> Bool {
        body.first { ![9, 10, 13, 32].contains($0) } == UInt8(ascii: "[")
    }

    /// `POST /messages` with a list. Nothing is sent unless all of it can be understood.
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
        guard !messages.isEmpty else { throw Problem(.badRequest, "there is no message in the list") }
        var keys: Set<String> = []
        for (place, message) in messages.enumerated() {
            guard let key = message.once?.key, !keys.insert(key).inserted else { continue }
            throw Problem.invalid("key", "is that of another message of the list, too")
                .with("index", .number(UInt64(place)))
        }
        return .messages(messages, asked.traits)
    }

    /// Reads one message of a list; a problem names its place.
    private func listed(_ reader: inout JSONReader, _ place: Int, _ asked: Asked) throws -> MessagePlan {
        do {
            let most = settings.limits.messageCount
            guard place < most else { throw Problem(.badRequest, "a list has up to \(most) messages") }
            var fields = MessageFields()
            try fields.read(&reader)
            let message = try message(fields, asked)
            guard [.reliable, .unreliable].contains(message.delivery) else {
                throw Problem(
                    .badRequest, "\(message.delivery.rawValue) messages are sent one by one, not in a list")
            }
            return message
        } catch { throw Problem(reading: error).with("index", .number(UInt64(place))) }
    }

    /// The answer to a list: how far each message came. If none did, the problem of the first.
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

    /// The answer to a list with a message under whose key another one was sent: nothing was sent.
    public func reusedKey(
        at place: Int, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        problem(Self.keyReused.with("index", .number(UInt64(place))), traits: traits, context: context)
    }

    /// The answer to a list with a message for somebody who is not known: nothing was sent.
    public func unknownRecipient(
        _ name: String, at place: Int, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        problem(
            Self.noParticipant(name).with("index", .number(UInt64(place))), traits: traits, context: context)
    }
}
