// Generates openapi/openapi.json from the route table, the problem catalogue and openapi/source.

import API
import HTTP
import JSON
import Primitives
import Store

struct OpenAPIGenerator {
    /// A route with its hand-written entry.
    private struct Operation {
        let route: RouteEntry
        let tag: OpenAPISource.Tag
        let entry: JSONValue
    }

    private static let entryKeys = [
        "summary", "description", "parameters", "headers", "requestBody", "responses", "examples",
    ]

    private let source: OpenAPISource
    private var errors: [String] = []
    /// The parameter descriptions that some route uses, as `SCOPE: NAME`.
    private var usedDescriptions: Set<String> = []
    private var parameterComponents: [JSONValue.Member] = []

    /// Returns the document, or throws every disagreement between the input and the route table.
    static func generate(from source: OpenAPISource) throws -> JSONValue {
        var generator = OpenAPIGenerator(source: source)
        let document = generator.document()
        guard generator.errors.isEmpty else { throw OpenAPIError(generator.errors) }
        return document
    }

    private init(source: OpenAPISource) { self.source = source }

    private mutating func document() -> JSONValue {
        var paths = JSONValue.object([])
        let operations = matchRoutes()
        for operation in operations {
            let method = operation.route.method.name.description.lowercased()
            paths = paths.setting([operation.route.openAPIPath, method], to: describe(operation))
        }
        rejectUnused(source.shared, scope: "shared")
        for tag in source.tags { rejectUnused(tag.file, scope: "tag \(tag.name)") }
        for operation in operations { rejectUnused(operation.entry, scope: operation.route.name) }
        for header in source.shared["headers"]?.members ?? [] {
            parameterComponents.append(.init(header.name, Self.headerParameter(header)))
        }
        return source.document
            .setting(["info", "version"], to: .string(parleyVersion))
            .setting(["components"], to: nil)
            .setting(["x-parley-errors"], to: .strings(ProblemCode.onEveryRoute.map(\.name)))
            .setting(["paths"], to: paths)
            .setting(["components"], to: source.document["components"])
            .setting(["components", "parameters"], to: .object(parameterComponents))
            .setting(["components", "schemas"], to: schemas())
    }

    private mutating func matchRoutes() -> [Operation] {
        var undescribed = Dictionary(uniqueKeysWithValues: RouteEntry.all.map { ($0.name, $0) })
        var operations: [Operation] = []
        for tag in source.tags {
            for member in tag.file["operations"]?.members ?? [] {
                guard let route = undescribed.removeValue(forKey: member.name) else {
                    errors.append("\(member.name): no such route, or it is described twice")
                    continue
                }
                operations.append(Operation(route: route, tag: tag, entry: member.value))
            }
        }
        errors += undescribed.keys.sorted().map { "\($0): the route has no description" }
        return operations
    }

    private mutating func schemas() -> JSONValue {
        let duplicates = Dictionary(grouping: source.schemas, by: \.name).filter { $0.value.count > 1 }
        errors += duplicates.keys.sorted().map { "the schema \($0) is defined twice" }
        let code = ["Problem", "properties", "code"]
        let catalogue = ProblemCode.catalogue
        return JSONValue.object(source.schemas)
            .setting(code + ["enum"], to: .strings(catalogue.map(\.name)))
            .setting(
                code + ["x-enum-descriptions"],
                to: .strings(catalogue.map { "\($0.status) \($0.title). \($0.cause)" }))
    }

    private mutating func describe(_ operation: Operation) -> JSONValue {
        let (route, entry) = (operation.route, operation.entry)
        for member in entry.members ?? [] where !Self.entryKeys.contains(member.name) {
            errors.append("\(route.name): unknown key \(member.name)")
        }
        for key in ["summary", "responses", "examples"] where entry[key] == nil {
            errors.append("\(route.name): \(key) is missing")
        }
        checkErrorCodes(of: operation)
        let codes = route.errorCodes
        return .compact([
            "operationId": .string(route.name),
            "x-parley-right": .string(route.permission),
            "tags": .strings([operation.tag.name]),
            "summary": entry["summary"],
            "description": entry["description"],
            "parameters": .array(parameters(of: operation)),
            "requestBody": entry["requestBody"],
            "responses": responses(of: operation, codes: codes),
            "x-parley-errors": .strings(codes.map(\.name)),
            "x-parley-examples": entry["examples"],
        ])
    }

    // MARK: Parameters

    private mutating func parameters(of operation: Operation) -> [JSONValue] {
        let route = operation.route
        var list: [JSONValue] = []
        for name in route.pathParameters {
            guard let text = description(of: "{\(name)}", in: operation)?.text else { continue }
            list.append(Self.parameter(name, in: "path", text, .path(name)))
        }
        for parameter in route.parameters {
            let name = parameter.rawValue
            guard let (text, isShared) = description(of: name, in: operation) else { continue }
            guard let schema = route.schema(of: parameter) else {
                errors.append("\(route.name): the parameter \(name) has no schema")
                continue
            }
            let json = Self.parameter(name, in: "query", text, schema)
            guard isShared, schema == parameter.usualSchema else {
                list.append(json)
                continue
            }
            if !parameterComponents.contains(where: { $0.name == name }) {
                parameterComponents.append(.init(name, json))
            }
            list.append(.reference("parameters", name))
        }
        list += (operation.entry["headers"]?.members ?? []).map(Self.headerParameter)
        let takesPrefer = route.parameters.contains { [.redirect, .wait, .consistency].contains($0) }
        let isConditional: Bool = route.settingKind != nil && route.method != .get
        let headers = [
            ("Prefer", takesPrefer), ("traceparent", true), ("tracestate", true),
            ("Idempotency-Key", route.takesIdempotencyKey),
            ("Parley-Fence", route.parameters.contains(.fence)),
            ("If-Match", isConditional), ("If-None-Match", isConditional),
        ]
        return list + headers.filter(\.1).map { .reference("parameters", $0.0) }
    }

    /// Looks for a description in the operation, then in its file, then among the shared ones.
    private mutating func description(
        of name: String, in operation: Operation
    ) -> (text: String, isShared: Bool)? {
        let scopes = [
            (operation.route.name, operation.entry), ("tag \(operation.tag.name)", operation.tag.file),
            ("shared", source.shared),
        ]
        for (scope, json) in scopes {
            guard let text = json["parameters"]?[name]?.string, !text.isEmpty else { continue }
            usedDescriptions.insert("\(scope): \(name)")
            return (text, scope == "shared")
        }
        errors.append("\(operation.route.name): the parameter \(name) has no description")
        return nil
    }

    private mutating func rejectUnused(_ json: JSONValue, scope: String) {
        for member in json["parameters"]?.members ?? []
        where !usedDescriptions.contains("\(scope): \(member.name)") {
            errors.append("\(scope): no route uses the description of \(member.name)")
        }
    }

    private static func parameter(
        _ name: String, in location: String, _ text: String, _ schema: ParameterSchema
    ) -> JSONValue {
        .compact([
            "name": .string(name), "in": .string(location),
            "required": schema.presence == .required ? .bool(true) : nil,
            "description": .string(([text] + schema.notes).joined(separator: " ")), "schema": schema.json,
        ])
    }

    private static func headerParameter(_ header: JSONValue.Member) -> JSONValue {
        .object(
            [.init("name", .string(header.name)), .init("in", .string("header"))]
                + (header.value.members ?? []))
    }

    // MARK: Responses

    /// Checks that the route declares the codes that the documented bodies imply.
    private mutating func checkErrorCodes(of operation: Operation) {
        let (route, entry) = (operation.route, operation.entry)
        var implied: [ProblemCode] = []
        if entry["requestBody"]?["content"]?["application/json"] != nil { implied += [.badJSON, .invalid] }
        if entry["responses"]?["200"]?["content"]?["text/event-stream"] != nil {
            implied.append(.tooManyWatchers)
        }
        errors += implied.filter { !route.errorCodes.contains($0) }.map {
            "\(route.name): the route does not declare the error \($0.name)"
        }
    }

    private func responses(of operation: Operation, codes: [ProblemCode]) -> JSONValue {
        let problem = JSONValue.reference("responses", "Problem")
        var responses: [String: JSONValue] = [:]
        for code in ProblemCode.onEveryRoute + codes { responses["\(code.status)"] = problem }
        if operation.route.isLeaderRequest { responses["307"] = .reference("responses", "LeaderRedirect") }
        for member in operation.entry["responses"]?.members ?? [] {
            let own = (member.value["headers"]?.elements ?? []).compactMap(\.string)
            let names = (member.name.hasPrefix("2") ? Self.successHeaders(of: operation.route) : []) + own
            let headers = JSONValue.object(names.map { .init($0, .reference("headers", $0)) })
            responses[member.name] = member.value.setting(["headers"], to: names.isEmpty ? nil : headers)
        }
        return .object(responses.sorted { $0.key < $1.key }.map { .init($0.key, $0.value) })
    }

    private static func successHeaders(of route: RouteEntry) -> [String] {
        var names = ["Parley-Node", "Parley-Revision", "Parley-Clock", "traceparent"]
        if route.parameters.contains(.consistency) { names += ["Parley-Consistency", "Parley-Lag-Ms"] }
        if route.isLeaderRequest { names.append("Parley-Request-Id") }
        if route.parameters.contains(.explain) { names.append("Server-Timing") }
        if route.parameters.contains(.cursor) { names.append("Link") }
        return names
    }
}
