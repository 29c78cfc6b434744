// Plans for messages from node to node, and their answers.

import HTTP
import JSON
import Primitives
import Store

/// What a request that sends a message may wait for.
private enum MessageWait: String, CaseIterable { case ack }

extension NativeAPI {
    /// `POST /messages/{name}`.
    func planMessageTo(_ asked: Asked) throws(Problem) -> Plan {
        let name = try asked.name("recipient's name")
        var fields = MessageFields()
        fields.to = name == "*" ? .all : .named([name])
        fields.body = asked.request.body
        return try plan(try message(fields, asked), asked)
    }

    /// `POST /messages`.
    func planMessage(_ asked: Asked) throws(Problem) -> Plan {
        try expectJSON(asked.request)
        if Self.isList(asked.request.body) { return try planMessages(asked) }
        var fields = MessageFields()
        try fields.read(asked.request.body)
        return try plan(try message(fields, asked), asked)
    }

    /// What is logged goes through the log, the rest over links.
    private func plan(_ message: MessagePlan, _ asked: Asked) throws(Problem) -> Plan {
        guard message.delivery == .logged else {
            try refuseRouting(asked, unless: "delivery=logged", takesKey: true)
            return .message(message)
        }
        var names: [String]
        switch message.to {
        case .all: names = settings.memberNames.filter { $0 != settings.nodeName }
        case .named(let named): names = named
        }
        guard !names.isEmpty else { throw Problem(.badRequest, "there is no other node to send it to") }
        let recipients = try names.map { (name) throws(Problem) in
            let inbox = name.hasPrefix("node:") ? String(name.dropFirst(5)) : name
            guard Store.Limits.isName(inbox) else { throw Self.noParticipant(name) }
            return LoggedLetter.Recipient(inbox: inbox, isNode: settings.memberNames.contains(inbox))
        }
        let letter = LoggedLetter(
            to: recipients, sender: message.from, channel: message.channel, body: message.body,
            timeToLive: Int64(message.ttl.milliseconds))
        return .write(
            try write(
                .operation(.act(SendLoggedMessage(letter))), .message(message, names), asked,
                once: message.once))
    }

    /// Refuses what only requests take that go through the log.
    func refuseRouting(
        _ asked: Asked, unless choice: String, takesKey: Bool = false
    ) throws(Problem) {
        for parameter in [Parameter.redirect, .forward, .explain] where asked.parameters[parameter] != nil {
            throw Problem(.badRequest, "\(parameter.rawValue) is for \(choice)")
                .with("parameter", .text(parameter.rawValue))
        }
        guard takesKey || asked.request.field("idempotency-key") == nil else {
            throw Problem(.badRequest, "only \(choice) takes an Idempotency-Key")
                .with("header", .text("Idempotency-Key"))
        }
    }

    /// What stands in the query counts for what the body does not say.
    func message(_ said: MessageFields, _ asked: Asked) throws(Problem) -> MessagePlan {
        var fields = said
        guard let to = fields.to else {
            throw Problem.invalid("to", "is missing: a name, a list of names, or \"*\"")
        }
        guard let body = fields.body else {
            throw Problem.invalid("body", "is missing: text, or body_b64 with base 64")
        }
        let parameters = asked.parameters
        let timeout = try timeout(parameters)
        if fields.channel == nil { fields.channel = try channel(parameters) }
        if fields.from == nil { fields.from = try parameters.text(.from) }
        if fields.delivery == nil { fields.delivery = try Self.delivery(parameters.text(.delivery)) }
        if fields.ordering == nil { fields.ordering = try Self.ordering(parameters.text(.ordering)) }
        if fields.ttl == nil { fields.ttl = try parameters.span(.ttl, most: .seconds(1 << 32)) }
        if fields.key == nil { fields.key = try parameters.text(.key) }
        try check(body, channel: fields.channel, from: fields.from)
        let ordering = fields.ordering ?? .none
        // Who asks for an order that only the log keeps asks for the log.
        let isOrderOfLog = ordering == .causal || ordering == .total
        let delivery = fields.delivery ?? (isOrderOfLog ? .logged : .reliable)
        guard ordering == .none || delivery == .logged || (ordering, delivery) == (.fifo, .reliable) else {
            let needed = ordering == .fifo ? "reliable or logged" : "logged"
            throw Problem(
                .badRequest,
                "ordering=\(ordering.rawValue) needs delivery=\(needed), not \(delivery.rawValue)"
            )
            .with("parameter", .text(Parameter.ordering.rawValue))
        }
        let ttl = fields.ttl ?? .seconds(delivery == .logged ? 86_400 : 3_600)
        let most: Instant.Span =
            delivery == .logged
            ? .milliseconds(Int(Store.Limits.messageMilliseconds)) : .seconds(86_400)
        guard ttl.milliseconds > 0, ttl <= most else {
            throw Problem(
                .badDuration,
                delivery == .logged
                    ? "ttl: a logged message is kept for 1ms to 720h"
                    : "ttl: a message is sent for 1ms to 24h"
            )
            .with("parameter", .text(Parameter.ttl.rawValue))
        }
        let waits = try parameters.choice(.wait, of: MessageWait.self, words: "ack")
        return MessagePlan(
            to: to, channel: fields.channel ?? "default", body: body, from: fields.from ?? settings.nodeName,
            delivery: delivery, ordering: ordering, ttl: ttl,
            once: try fields.once(header: try idempotencyKey(asked)), wait: waits.map { _ in timeout },
            traits: asked.traits)
    }

    fileprivate static func delivery(_ text: String?) throws(Problem) -> MessageDelivery? {
        try choice(text, .delivery)
    }

    fileprivate static func ordering(_ text: String?) throws(Problem) -> MessageOrdering? {
        try choice(text, .ordering)
    }

    private static func choice<Choice: RawRepresentable & CaseIterable>(
        _ text: String?, _ parameter: Parameter
    ) throws(Problem) -> Choice? where Choice.RawValue == String {
        guard let text else { return nil }
        if let choice = Choice(rawValue: text) { return choice }
        let name = parameter.rawValue
        let names = Choice.allCases.map(\.rawValue).joined(separator: ", ")
        throw Problem(.badRequest, "\(name) is one of \(names), not '\(readable(text.utf8))'")
            .with("parameter", .text(name))
    }

    /// `GET /messages/{name}`.
    func messageName(_ asked: Asked) throws(Problem) -> RequestID {
        let text = try asked.name("id of a message")
        guard let id = RequestID(text) else { throw Self.noMessage(text) }
        return id
    }

    static func noMessage(_ text: String) -> Problem {
        Problem(
            .messageNotFound,
            "this node has sent no message '\(readable(text.utf8))', or has forgotten it: ask the node that "
                + "was given it")
    }

    /// Refuses messages that are too long, or come under names that are.
    func check(_ body: [UInt8], channel: String?, from: String?) throws(Problem) {
        guard body.count <= settings.limits.messageBytes else {
            throw Problem(
                .contentTooLarge,
                "a message has up to \(settings.limits.messageBytes) bytes, this one has \(body.count)")
        }
        for (field, text) in [("channel", channel), ("from", from)] where text?.utf8.count ?? 0 > 256 {
            throw Problem(.badRequest, "\(field) has up to 256 bytes")
        }
    }

    func channel(_ parameters: Parameters) throws(Problem) -> String? {
        guard let channel = try parameters.text(.channel) else { return nil }
        guard !channel.isEmpty, channel.utf8.count <= 256 else {
            throw Problem(.badRequest, "channel has 1 to 256 bytes")
        }
        return channel
    }
}

/// The members of a message's JSON form.
struct MessageFields {
    var to: MessagePlan.Recipients?
    var channel: String?
    var from: String?
    var body: [UInt8]?
    var delivery: MessageDelivery?
    var ordering: MessageOrdering?
    var ttl: Instant.Span?
    var key: String?

    private static let names = [
        "to", "channel", "from", "body", "body_b64", "delivery", "ordering", "ttl_ms", "key",
    ]

    /// The idempotency key, which the header may say, too, with a hash of all that the client said of the
    /// message: not of what is added to that, which is another node's name at another node.
    func once(header: String?) throws(Problem) -> OnceKey? {
        guard let key = key ?? header else { return nil }
        guard OnceKey.isValid(key.utf8) else {
            throw Problem.invalid("key", "has 1 to \(OnceKey.mostBytes) visible characters")
        }
        guard header == nil || header == key else {
            throw Problem.invalid("key", "is another one than the Idempotency-Key of the request")
        }
        var said = [delivery?.rawValue, ordering?.rawValue, channel, from, ttl.map { "\($0.milliseconds)" }]
        if case .named(let names) = to { said += names }
        let parts = said.map { Array(($0 ?? "").utf8) }
        return OnceKey(
            key: key, fingerprint: NativeAPI.fingerprint(of: parts, after: fnv1a(body ?? [])))
    }

    mutating func read(_ json: [UInt8]) throws(Problem) {
        do {
            var reader = try JSONReader(json)
            try read(&reader)
            try reader.finish()
        } catch { throw Problem(reading: error) }
    }

    /// Reads one object, and leaves what follows it. Throws JSON errors and problems.
    mutating func read(_ reader: inout JSONReader) throws {
        try reader.beginObject()
        while let name = try reader.nextName() {
            switch name {
            case "to": to = try Self.recipients(&reader)
            case "channel": channel = try reader.string()
            case "from": from = try reader.string()
            case "delivery": delivery = try NativeAPI.delivery(reader.string())
            case "ordering": ordering = try NativeAPI.ordering(reader.string())
            case "ttl_ms": ttl = .milliseconds(Int(clamping: try reader.uint64()))
            case "body": try take(reader.bytes())
            case "body_b64": try take(reader.base64())
            case "key": key = try reader.string()
            default: throw Problem.unknownMember(name, among: Self.names)
            }
        }
    }

    private mutating func take(_ bytes: [UInt8]) throws(Problem) {
        guard body == nil else { throw Problem(.badJSON, "body and body_b64 exclude each other") }
        body = bytes
    }

    private static func recipients(_ reader: inout JSONReader) throws -> MessagePlan.Recipients {
        guard try reader.peek() == .array else {
            let name = try reader.string()
            return name == "*" ? .all : .named([name])
        }
        var names: [String] = []
        try reader.beginArray()
        while try reader.nextElement() {
            let name = try reader.string()
            if !names.contains(name) { names.append(name) }
            guard names.count <= 128 else {
                throw Problem(.badRequest, "a message goes to up to 128 recipients")
            }
        }
        guard !names.isEmpty else {
            throw Problem(.badRequest, "the list of recipients is empty")
        }
        return names.contains("*") ? .all : .named(names)
    }
}
