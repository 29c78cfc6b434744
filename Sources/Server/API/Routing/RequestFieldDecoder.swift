// Decoding of an action's fields from a request's path, query parameters and body.

import HTTP
import JSON
import Primitives
import Store

/// Returns the placeholder names in a route pattern such as `/queues/{queue}/ack`.
private func captures(of pattern: String) -> [String] {
    pattern.split(separator: "/").filter { $0.hasPrefix("{") }.map { part in
        String(part.dropFirst().prefix { $0 != "}" && $0 != "." })
    }
}

/// Collects an action's query parameters: the fields that are in neither the path nor the body.
struct ParameterNames: FieldVisitor {
    private let captures: [String]
    private(set) var parameters: [Parameter] = []

    init(_ pattern: String) { captures = API.captures(of: pattern) }

    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _: inout Value, _: FieldRule, _: String
    ) {
        guard !captures.contains(name), Value.fieldType != .bytes else { return }
        guard let parameter = Parameter.byName[name] else {
            preconditionFailure("\(name) is not a parameter")
        }
        parameters.append(parameter)
    }

    /// Adds a parameter that is not a field of the action.
    mutating func add(_ parameter: Parameter) {
        if !parameters.contains(parameter) { parameters.append(parameter) }
    }

    func list(_ name: String, _: inout [some FieldCodable]) {
        preconditionFailure("\(name) is not a parameter")
    }
    func hidden(_: inout some BinaryCodable) {}
    func check(_: Bool, _: String, _: String) {}
}

/// Decodes an action's fields from a request.
struct RequestFieldDecoder: FieldVisitor {
    typealias Failure = Problem

    private let api: HTTPAPI
    private let request: RequestContext
    private let captures: [String]
    /// The body's members, each with a reader positioned at its value; nil if the route has no JSON body.
    private var members: [(name: String, reader: JSONReader)]?
    private var known: [String] = []

    init(
        _ request: RequestContext, _ pattern: String, _ source: RouteEntry.Source, _ api: HTTPAPI
    ) throws(Problem) {
        (self.api, self.request) = (api, request)
        captures = API.captures(of: pattern)
        guard source == .json else { return }
        try api.expectJSON(request.http)
        members = []
        if request.http.body.isEmpty { return }
        do {
            var reader = try JSONReader(request.http.body)
            if try !reader.null() {
                try reader.beginObject()
                while let name = try reader.nextField() {
                    members?.append((name, reader))
                    try reader.skip()
                }
            }
            try reader.finish()
        } catch { throw Problem(reading: error, in: request.http.body) }
    }

    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _ value: inout Value, _ rule: FieldRule, _ about: String
    ) throws(Problem) {
        if let index = captures.firstIndex(of: name) {
            return try assign(
                .text(try api.resourceName(name, request, isSecond: index == 1)), as: &value, name)
        }
        if Value.fieldType == .bytes { return try decodeBody(as: &value, name, rule, about) }
        if members != nil { return try decodeMember(name, as: &value, rule) }
        guard let parameter = Parameter.byName[name], let rawValue = request.parameters[parameter] else {
            guard rule.isRequired, let parameter = Parameter.byName[name] else { return }
            throw request.parameters.missing(parameter, about)
        }
        guard let shown = try read(parameter, Value.fieldType, rule), let read = Value(shown) else {
            let what =
                Value.allowedValues.isEmpty ? about : "one of " + Value.allowedValues.joined(separator: ", ")
            throw request.parameters.invalid(parameter, rawValue, "must be \(what)")
        }
        if rule.kind == .lease, !rule.allows(shown) {
            throw HTTPAPI.problem(CoordinationRejection.leaseNotFound(readable(rawValue)))
        }
        guard read == value && !rule.isRequired || rule.allows(shown) else {
            throw request.parameters.invalid(parameter, rawValue, rule.requirement)
        }
        value = read
    }

    func list(_ name: String, _: inout [some FieldCodable]) {
        preconditionFailure("\(name) cannot be set in a request")
    }

    func hidden(_: inout some BinaryCodable) {}

    func check(_ holds: Bool, _ name: String, _ reason: String) throws(Problem) {
        guard holds else { throw Problem.invalid(name, reason) }
    }

    /// Rejects body members that are not fields of the action.
    func finish() throws(Problem) {
        for member in members ?? [] where !known.contains(member.name) {
            throw Problem.unknownMember(member.name, among: known)
        }
    }

    // MARK: Helpers

    private func assign<Value: FieldValue>(
        _ shown: APIValue, as value: inout Value, _ name: String
    ) throws(Problem) {
        guard let read = Value(shown) else { throw Problem(.badRequest, "the path has an invalid \(name)") }
        value = read
    }

    private func decodeBody<Value: FieldValue>(
        as value: inout Value, _ name: String, _ rule: FieldRule, _ about: String
    ) throws(Problem) {
        let body = request.http.body
        if case .bytes(let range) = rule.kind, body.count > range.upperBound {
            throw Problem(
                .contentTooLarge,
                "\(about) must be at most \(range.upperBound) bytes; this one has \(body.count)")
        }
        try assign(.bytes(body), as: &value, name)
    }

    /// Parses a query parameter as a value of the type `shape`; nil if that is not possible.
    private func read(_ parameter: Parameter, _ shape: FieldType, _ rule: FieldRule) throws(Problem)
        -> APIValue?
    {
        let parameters = request.parameters
        switch (shape, rule.kind) {
        case (_, .duration) where parameter == .wait:
            return try api.wait(parameters).map { .number($0.milliseconds) }
        case (_, .duration(let range)):
            let range = rule.requestRange ?? range
            return try api.milliseconds(
                parameter, parameters, from: range.lowerBound, to: range.upperBound
            ).map { .number($0) }
        case (.number, .number(let range)):
            let range = UInt64(range.lowerBound)...UInt64(range.upperBound)
            return try parameters.number(parameter, in: range).map { .number(Int64($0)) }
        case (.number, _):
            return try parameters.number(parameter, in: 0...UInt64(Int64.max)).map { .number(Int64($0)) }
        case (.flag, _): return .flag(try parameters.flag(parameter))
        case (.time, _): return try parameters.instant(parameter).map { .time($0) }
        case (.text, _), (.bytes, _): return try parameters.text(parameter).map { .text($0) }
        }
    }

    private mutating func decodeMember<Value: FieldValue>(
        _ name: String, as value: inout Value, _ rule: FieldRule
    ) throws(Problem) {
        known.append(name)
        guard var reader = members?.first(where: { $0.name == name })?.reader else { return }
        do {
            let shown = try Self.read(&reader, Value.fieldType)
            guard let read = Value(shown), rule.allows(shown) else {
                let requirement =
                    Value.allowedValues.isEmpty
                    ? rule.requirement : "must be \(Value.allowedValues.joined(separator: " or "))"
                throw Problem.invalid(name, requirement)
            }
            value = read
        } catch { throw Problem(reading: error, in: request.http.body) }
    }

    private static func read(_ reader: inout JSONReader, _ shape: FieldType) throws -> APIValue {
        switch shape {
        case .flag: return .flag(try reader.bool())
        case .number: return .number(try reader.int64())
        case .text: return .text(try reader.string())
        case .bytes: return .bytes(Array(try reader.string().utf8))
        case .time:
            guard let time = parseTimestamp(Array(try reader.string().utf8)) else { return .null }
            return .time(time)
        }
    }
}

extension FieldRule {
    /// The rule in words, to follow the field's name in an error message.
    fileprivate var requirement: String {
        switch kind {
        case .any: "has the wrong type"
        case .number(let range), .duration(let range):
            "must be from \(range.lowerBound) to \(range.upperBound)"
        case .bytes(let range): "must be \(range.lowerBound) to \(range.upperBound) bytes"
        case .lease: "must be a lease id"
        case .name: "must be 1 to \(Store.Limits.nameBytes) bytes without control characters"
        }
    }
}

// MARK: - Responses

/// Encodes fields as members of a JSON object, omitting absent values.
private struct JSONFieldEncoder: FieldVisitor {
    var json: JSONWriter

    mutating func callAsFunction(_ name: String, _ value: inout some FieldValue, _: FieldRule, _: String) {
        switch value.apiValue {
        case .null: break
        case .flag(let flag): json.field(name, flag)
        case .number(let number): json.field(name, number)
        case .text(let text): json.field(name, text)
        case .bytes(let bytes): json.bytesField(name, bytes)
        case .time(let time): json.field(name, time.rfc3339)
        }
    }

    mutating func traceparent(_ value: inout String?) { if let value { json.field("traceparent", value) } }
    mutating func list(_ name: String, _ elements: inout [some FieldCodable]) { json.list(name, elements) }
    func hidden(_: inout some BinaryCodable) {}
    func check(_: Bool, _: String, _: String) {}
}

extension JSONWriter {
    /// Writes a value's fields into the current object.
    mutating func fields(_ value: some FieldCodable) {
        var value = value
        var shown = JSONFieldEncoder(json: JSONWriter(capacity: 0))
        // Swap the writer into the encoder instead of copying it, because a shared buffer would trigger
        // copy-on-write.
        swap(&shown.json, &self)
        value.fields(&shown)
        swap(&shown.json, &self)
    }

    /// Writes a value as a JSON object.
    mutating func object(_ value: some FieldCodable) {
        beginObject()
        fields(value)
        endObject()
    }

    /// Writes values as an array member.
    mutating func list(_ name: String, _ values: [some FieldCodable]) {
        self.name(name)
        beginArray()
        for value in values { object(value) }
        endArray()
    }
}
