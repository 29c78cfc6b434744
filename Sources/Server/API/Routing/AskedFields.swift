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
struct ParameterNames: Fields {
    private let captures: [String]
    private(set) var parameters: [Parameter] = []

    init(_ pattern: String) { captures = API.captures(of: pattern) }

    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _: inout Value, _: Rule, _: String
    ) {
        guard !captures.contains(name), Value.shape != .bytes else { return }
        guard let parameter = Parameter.byName[name] else {
            preconditionFailure("\(name) is not a parameter")
        }
        parameters.append(parameter)
    }

    /// Adds a parameter that is not a field of the action.
    mutating func add(_ parameter: Parameter) {
        if !parameters.contains(parameter) { parameters.append(parameter) }
    }

    func list(_ name: String, _: inout [some Fielded]) { preconditionFailure("\(name) is not a parameter") }
    func hidden(_: inout some Coded) {}
    func check(_: Bool, _: String, _: String) {}
}

/// Decodes an action's fields from a request.
struct AskedFields: Fields {
    typealias Failure = Problem

    private let api: NativeAPI
    private let asked: Asked
    private let captures: [String]
    /// The body's members, each with a reader positioned at its value; nil if the route has no JSON body.
    private var members: [(name: String, reader: JSONReader)]?
    private var known: [String] = []

    init(
        _ asked: Asked, _ pattern: String, _ source: RouteEntry.Source, _ api: NativeAPI
    ) throws(Problem) {
        (self.api, self.asked) = (api, asked)
        captures = API.captures(of: pattern)
        guard source == .json else { return }
        try api.expectJSON(asked.request)
        members = []
        if asked.request.body.isEmpty { return }
        do {
            var reader = try JSONReader(asked.request.body)
            try reader.beginObject()
            while let name = try reader.nextName() {
                members?.append((name, reader))
                try reader.skip()
            }
            try reader.finish()
        } catch { throw Problem(reading: error) }
    }

    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _ value: inout Value, _ rule: Rule, _ about: String
    ) throws(Problem) {
        if let place = captures.firstIndex(of: name) {
            return try take(.text(try api.thing(name, asked, isSecond: place == 1)), as: &value, name)
        }
        if Value.shape == .bytes { return try takeBody(as: &value, name, rule, about) }
        if members != nil { return try takeMember(name, as: &value, rule) }
        guard let parameter = Parameter.byName[name], let said = asked.parameters[parameter] else {
            guard rule.isNeeded, let parameter = Parameter.byName[name] else { return }
            throw asked.parameters.missing(parameter, about)
        }
        guard let shown = try read(parameter, Value.shape, rule), let read = Value(shown) else {
            let what = Value.words.isEmpty ? about : "one of " + Value.words.joined(separator: ", ")
            throw asked.parameters.bad(parameter, said, "must be \(what)")
        }
        if rule.kind == .lease, !rule.allows(shown) {
            throw NativeAPI.problem(CoordinationRefusal.leaseNotFound(readable(said)))
        }
        guard read == value && !rule.isNeeded || rule.allows(shown) else {
            throw asked.parameters.bad(parameter, said, rule.words)
        }
        value = read
    }

    func list(_ name: String, _: inout [some Fielded]) {
        preconditionFailure("\(name) cannot be set in a request")
    }

    func hidden(_: inout some Coded) {}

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

    private func take<Value: FieldValue>(
        _ shown: Shown, as value: inout Value, _ name: String
    ) throws(Problem) {
        guard let read = Value(shown) else { throw Problem(.badRequest, "the path has an invalid \(name)") }
        value = read
    }

    private func takeBody<Value: FieldValue>(
        as value: inout Value, _ name: String, _ rule: Rule, _ about: String
    ) throws(Problem) {
        let body = asked.request.body
        if case .bytes(let range) = rule.kind, body.count > range.upperBound {
            throw Problem(
                .contentTooLarge,
                "\(about) must be at most \(range.upperBound) bytes; this one has \(body.count)")
        }
        try take(.bytes(body), as: &value, name)
    }

    /// Parses a parameter as a value of this shape; nil if that is not possible.
    private func read(_ parameter: Parameter, _ shape: Shape, _ rule: Rule) throws(Problem) -> Shown? {
        let parameters = asked.parameters
        switch (shape, rule.kind) {
        case (_, .span) where parameter == .wait:
            return try api.wait(parameters).map { .number($0.milliseconds) }
        case (_, .span(let range)):
            let range = rule.asked ?? range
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

    private mutating func takeMember<Value: FieldValue>(
        _ name: String, as value: inout Value, _ rule: Rule
    ) throws(Problem) {
        known.append(name)
        guard var reader = members?.first(where: { $0.name == name })?.reader else { return }
        do {
            let shown = try Self.read(&reader, Value.shape, orNothing: Value(.nothing) != nil)
            guard let read = Value(shown), rule.allows(shown) else {
                let words =
                    Value.words.isEmpty ? rule.words : "must be \(Value.words.joined(separator: " or "))"
                throw Problem.invalid(name, words)
            }
            value = read
        } catch { throw Problem(reading: error) }
    }

    private static func read(
        _ reader: inout JSONReader, _ shape: Shape, orNothing: Bool
    ) throws -> Shown {
        if orNothing, try reader.null() { return .nothing }
        switch shape {
        case .flag: return .flag(try reader.bool())
        case .number: return .number(try reader.int64())
        case .text: return .text(try reader.string())
        case .bytes: return .bytes(Array(try reader.string().utf8))
        case .time:
            guard let time = parseInstant(Array(try reader.string().utf8)) else { return .nothing }
            return .time(time)
        }
    }
}

extension Rule {
    /// The rule as an error message that follows a field's name.
    fileprivate var words: String {
        switch kind {
        case .any: "has the wrong type"
        case .number(let range), .span(let range): "must be from \(range.lowerBound) to \(range.upperBound)"
        case .bytes(let range): "must be \(range.lowerBound) to \(range.upperBound) bytes"
        case .lease: "must be a lease id"
        case .name: "must be 1 to \(Store.Limits.nameBytes) bytes without control characters"
        }
    }
}

// MARK: - Responses

/// Encodes fields as members of a JSON object, omitting absent values.
private struct ShownFields: Fields {
    var json: JSONWriter

    mutating func callAsFunction(_ name: String, _ value: inout some FieldValue, _: Rule, _: String) {
        switch value.shown {
        case .nothing: break
        case .flag(let flag): json.field(name, flag)
        case .number(let number): json.field(name, number)
        case .text(let text): json.field(name, text)
        case .bytes(let bytes): json.bytesField(name, bytes)
        case .time(let time): json.field(name, time.rfc3339)
        }
    }

    mutating func list(_ name: String, _ elements: inout [some Fielded]) { json.list(name, elements) }
    func hidden(_: inout some Coded) {}
    func check(_: Bool, _: String, _: String) {}
}

extension JSONWriter {
    /// Writes a value's fields into the current object.
    mutating func fields(_ thing: some Fielded) {
        var thing = thing
        var shown = ShownFields(json: JSONWriter(capacity: 0))
        // Swap rather than copy: a shared buffer would trigger copy-on-write.
        swap(&shown.json, &self)
        thing.fields(&shown)
        swap(&shown.json, &self)
    }

    /// Writes a value as a JSON object.
    mutating func object(_ thing: some Fielded) {
        beginObject()
        fields(thing)
        endObject()
    }

    /// Writes values as an array member.
    mutating func list(_ name: String, _ things: [some Fielded]) {
        self.name(name)
        beginArray()
        for thing in things { object(thing) }
        endArray()
    }
}
