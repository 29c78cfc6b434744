// Routes that send messages, and report their delivery.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let messages: [RouteEntry] = [
        RouteEntry("sendMessage", .post, "/messages", .write(.participants, .recipients), Parameter.sending) {
            api, request throws(Problem) in
            try api.planMessage(request)
        }
        .readingBody()
        .parameter(.wait, .init(.choice(["ack"])))
        .parameter(.ttl, .init(.duration(1...Int64(Store.Limits.messageMilliseconds))))
        .parameter(.key, .init(.text(bytes: 1...IdempotencyKey.maxBytes)))
        .errors(.badJSON, .invalid, .participantNotFound, .queueFull),
        RouteEntry("sendMessageTo", .post, "/messages/{name}", .write(.participants), Parameter.sending) {
            api, request throws(Problem) in
            try api.planMessageTo(request)
        }
        .readingBody()
        .parameter(.wait, .init(.choice(["ack"])))
        .parameter(.ttl, .init(.duration(1...Int64(Store.Limits.messageMilliseconds))))
        .parameter(.key, .init(.text(bytes: 1...IdempotencyKey.maxBytes)))
        .errors(.participantNotFound, .invalid, .queueFull),
        RouteEntry("showMessage", .get, "/messages/{name}", .authenticated) { api, request throws(Problem) in
            .messageRecord(try api.messageID(request), request.traits)
        }
        .errors(.messageNotFound),
        RouteEntry(
            "broadcast", .post, "/broadcast", .write(.participants),
            [.abstraction, .channel, .from] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.planBroadcast(request)
        }
        .scope(.unsupported)
        .readingBody()
        .errors(.queueFull),
    ]
    .scope(.namespace)
}

/// The values of `wait` when sending a message.
private enum MessageWait: String, CaseIterable { case ack }

extension HTTPAPI {
    /// Parses `POST /messages/{name}`, which sends a message to one recipient.
    func planMessageTo(_ request: RequestContext) throws(Problem) -> Plan {
        let name = try request.name("recipient name")
        var fields = MessageFields()
        fields.to = name == "*" ? .all : .named([name])
        fields.body = request.http.body
        return try plan(fields, request)
    }

    /// Parses `POST /messages`, whose JSON body describes the message and its recipients.
    func planMessage(_ request: RequestContext) throws(Problem) -> Plan {
        try expectJSON(request.http)
        if Self.isList(request.http.body) { return try planMessages(request) }
        var fields = MessageFields()
        try fields.read(request.http.body)
        return try plan(fields, request)
    }

    /// Returns the work for sending a message: a Raft write for `delivery=logged`, and otherwise a direct
    /// send to the recipients' nodes.
    private func plan(_ fields: MessageFields, _ request: RequestContext) throws(Problem) -> Plan {
        let message = try message(fields, request, key: try idempotencyKeyHeader(request))
        if message.delivery == .logged { return try planLogged(message, request) }
        try rejectRoutingParameters(request, unless: "delivery=logged", allowsIdempotencyKey: true)
        return .message(message)
    }

    /// Rejects parameters and headers, such as `redirect`, that only apply to requests that go through the
    /// Raft log.
    func rejectRoutingParameters(
        _ request: RequestContext, unless choice: String, allowsIdempotencyKey: Bool = false
    ) throws(Problem) {
        for parameter in [Parameter.redirect, .forward, .explain] where request.parameters[parameter] != nil {
            throw Problem(.badRequest, "\(parameter.rawValue) is only for \(choice)")
                .with("parameter", .text(parameter.rawValue))
        }
        guard allowsIdempotencyKey || request.http.field("idempotency-key") == nil else {
            throw Problem(.badRequest, "only \(choice) supports Idempotency-Key")
                .with("header", .text("Idempotency-Key"))
        }
    }

    /// Builds a message from its body fields, with the query parameters as defaults.
    func message(_ specified: MessageFields, _ request: RequestContext, key header: String? = nil)
        throws(Problem) -> MessagePlan
    {
        var fields = specified
        guard let to = fields.to else {
            throw Problem.invalid("to", "is missing: a name, a list of names, or \"*\"")
        }
        guard let body = fields.body else {
            throw Problem.invalid("body", "is missing: a string, or body_b64 with Base64")
        }
        let parameters = request.parameters
        let timeout = try timeout(parameters)
        if fields.channel == nil { fields.channel = try channel(parameters) }
        if fields.from == nil { fields.from = try parameters.text(.from) }
        if fields.delivery == nil { fields.delivery = try Self.delivery(parameters.text(.delivery)) }
        if fields.ordering == nil { fields.ordering = try Self.ordering(parameters.text(.ordering)) }
        if fields.ttl == nil { fields.ttl = try parameters.duration(.ttl, maximum: .seconds(1 << 32)) }
        if fields.key == nil { fields.key = try parameters.text(.key) }
        try check(body, channel: fields.channel, from: fields.from)
        let ordering = fields.ordering ?? .none
        let delivery = fields.delivery ?? .logged
        guard settings.pathPrefix == nil || delivery == .logged && to != .all else {
            throw Problem(
                .badRequest,
                "a namespace has only logged messages to participants: nodes and links belong to default")
        }
        guard ordering == .none || delivery == .logged || (ordering, delivery) == (.fifo, .reliable) else {
            let needed = ordering == .fifo ? "reliable or logged" : "logged"
            throw Problem(
                .badRequest,
                "ordering=\(ordering.rawValue) needs delivery=\(needed), not \(delivery.rawValue)"
            )
            .with("parameter", .text(Parameter.ordering.rawValue))
        }
        let maximum: Instant.TimeAmount =
            delivery == .logged
            ? .milliseconds(Int(Store.Limits.messageMilliseconds)) : .seconds(86_400)
        if let ttl = fields.ttl, ttl.milliseconds <= 0 || ttl > maximum {
            throw Problem(
                .badDuration,
                delivery == .logged
                    ? "a logged message's ttl must be from 1ms to 720h"
                    : "a message's ttl must be from 1ms to 24h"
            )
            .with("parameter", .text(Parameter.ttl.rawValue))
        }
        let waits = try parameters.choice(.wait, of: MessageWait.self, expected: "ack")
        let names: [String] =
            if case .named(let names) = to { names } else { nodeNames.filter { $0 != settings.nodeName } }
        return MessagePlan(
            to: to, names: names, channel: fields.channel ?? "default", body: body,
            from: fields.from ?? settings.nodeName, delivery: delivery,
            mayUseLinks: fields.delivery != .logged && [.none, .fifo].contains(ordering), ordering: ordering,
            ttl: fields.ttl, idempotencyKey: try fields.idempotencyKey(header: header),
            wait: waits.map { _ in timeout },
            traits: request.traits)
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
        throw Problem(.badRequest, "\(name) must be one of \(names), not '\(readable(text.utf8))'")
            .with("parameter", .text(name))
    }

    /// Parses the message ID in the path of `GET /messages/{name}`.
    func messageID(_ request: RequestContext) throws(Problem) -> RequestID {
        let text = try request.name("message id")
        guard let id = RequestID(text) else { throw Self.messageNotFound(text) }
        return id
    }

    static func messageNotFound(_ text: String) -> Problem {
        Problem(
            .messageNotFound,
            "this node has no record of message '\(readable(text.utf8))'; query the node that accepted "
                + "it")
    }

    /// Rejects a message whose body, channel or sender name has an invalid length.
    func check(_ body: [UInt8], channel: String?, from: String?) throws(Problem) {
        guard body.count <= settings.limits.messageBytes else {
            throw Problem(
                .contentTooLarge,
                "a message must be at most \(settings.limits.messageBytes) bytes; this one has \(body.count)")
        }
        for (field, text) in [("channel", channel), ("from", from)] {
            guard 1...256 ~= text?.utf8.count ?? 1 else {
                throw Problem(.badRequest, "\(field) must be 1 to 256 bytes")
            }
        }
    }

    func channel(_ parameters: Parameters) throws(Problem) -> String? {
        guard let channel = try parameters.text(.channel) else { return nil }
        guard channel.utf8.count <= 256 else {
            throw Problem(.badRequest, "channel must be 1 to 256 bytes")
        }
        return channel
    }
}

/// The JSON fields of a message.
struct MessageFields {
    var to: MessagePlan.Recipients?
    var channel: String?
    var from: String?
    var body: [UInt8]?
    var delivery: MessageDelivery?
    var ordering: MessageOrdering?
    var ttl: Instant.TimeAmount?
    var key: String?

    private static let names = [
        "to", "channel", "from", "body", "body_b64", "delivery", "ordering", "ttl_ms", "key",
    ]

    /// Returns the idempotency key from the body or the header, with a fingerprint of the fields that the
    /// client specified. Defaults are left out, because the default sender differs from node to node.
    func idempotencyKey(header: String?) throws(Problem) -> IdempotencyKey? {
        guard let key = key ?? header else { return nil }
        guard IdempotencyKey.isValid(key.utf8) else {
            throw Problem.invalid("key", "must be 1 to \(IdempotencyKey.maxBytes) visible ASCII characters")
        }
        guard header == nil || header == key else {
            throw Problem.invalid("key", "differs from the request's Idempotency-Key")
        }
        var specified = [
            delivery?.rawValue, ordering?.rawValue, channel, from, ttl.map { "\($0.milliseconds)" },
        ]
        if case .named(let names) = to { specified += names }
        let parts = specified.map { Array(($0 ?? "").utf8) }
        return IdempotencyKey(
            key: key, fingerprint: HTTPAPI.fingerprint(of: parts, after: fnv1a(body ?? [])))
    }

    mutating func read(_ json: [UInt8]) throws(Problem) {
        do {
            var reader = try JSONReader(json)
            try read(&reader)
            try reader.finish()
        } catch { throw Problem(reading: error, in: json) }
    }

    /// Parses one JSON message object and leaves the reader positioned after it. Throws `JSONError` or
    /// `Problem`.
    mutating func read(_ reader: inout JSONReader, under path: String = "") throws {
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "to": to = try Self.recipients(&reader)
            case "channel": channel = try reader.string()
            case "from": from = try reader.string()
            case "delivery": delivery = try HTTPAPI.delivery(reader.string())
            case "ordering": ordering = try HTTPAPI.ordering(reader.string())
            case "ttl_ms": ttl = .milliseconds(Int(clamping: try reader.uint64()))
            case "body": try setBody(reader.bytes())
            case "body_b64": try setBody(reader.base64())
            case "key": key = try reader.string()
            default: throw Problem.unknownMember(name, under: path, among: Self.names)
            }
        }
    }

    private mutating func setBody(_ bytes: [UInt8]) throws(Problem) {
        guard body == nil else { throw Problem(.badJSON, "body and body_b64 are mutually exclusive") }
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
            if !names.contains(where: { HTTPAPI.inbox($0).hasSameBytes(as: HTTPAPI.inbox(name)) }) {
                names.append(name)
            }
            guard names.count <= 128 else {
                throw Problem(.badRequest, "a message may have at most 128 recipients")
            }
        }
        guard !names.isEmpty else {
            throw Problem(.badRequest, "the list of recipients is empty")
        }
        return names.contains("*") ? .all : .named(names)
    }
}
