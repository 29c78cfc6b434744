// The rules for empty parameters and null fields hold for everything in the OpenAPI document.

import HTTP
import JSON
import Primitives
import Store
import Testing

@testable import API

@Suite struct InputRuleTests {
    private static let document = Result { try JSONValue(parsing: try documentOnDisk()) }

    private func operation(of route: RouteEntry) throws -> JSONValue {
        let paths = try #require(try Self.document.get()["paths"]?.members)
        let operations = paths.flatMap { $0.value.members ?? [] }.map(\.value)
        return try #require(operations.first { $0["operationId"]?.string == route.name })
    }

    private func resolve(_ value: JSONValue) throws -> JSONValue {
        guard let reference = value["$ref"]?.string else { return value }
        var target = try Self.document.get()
        for name in reference.split(separator: "/").dropFirst() {
            target = try #require(target[String(name)])
        }
        return try resolve(target)
    }

    @Test(arguments: RouteEntry.all.indices) func `an empty parameter is rejected`(index: Int) throws {
        let route = RouteEntry.all[index]
        let operation = try operation(of: route)
        let target = try #require(operation["x-parley-examples"]?[0]?["target"]?.string)
        let parameters = try (operation["parameters"]?.elements ?? []).map(resolve)
        for parameter in parameters where parameter["in"]?.string == "query" {
            let name = try #require(parameter["name"]?.string)
            func isRejected(_ suffix: String) -> Bool {
                let response = immediate(route.method, "\(target.prefix { $0 != "?" })?\(name)\(suffix)")
                let detail = response?.json["detail"]?.string ?? ""
                return response?.status == 400 && response?.json["parameter"]?.string == name
                    && (detail.hasPrefix("\(name) is empty") || detail.hasPrefix("\(name) has an empty item"))
            }
            let schema = parameter["schema"]
            let isFlag =
                schema?["$ref"]?.string?.hasSuffix("/Flag") == true || schema?["type"]?.string == "boolean"
            let isText = ["value", "note", "reason", "meta"].contains(name) && !isFlag
            let isValue = isText || name == "prefix" && route.method == .get
            #expect(isRejected("") == !(isValue || isFlag), "\(route.name) \(name)")
            #expect(isRejected("=") == !(isValue || isFlag && route.method == .get), "\(route.name) \(name)=")
            if parameter["description"]?.string?.lowercased().contains("comma-separated") == true {
                for list in ["=,", "=a,,b", "=a,", "=,a"] {
                    #expect(isRejected(list), "\(route.name) \(name)")
                }
            }
        }
    }

    /// A field that a body could have.
    private struct Field {
        let path: String
        let isTyped: Bool
        let isPresent: Bool
        /// Returns the body with another value of the field, or without it.
        let setting: (JSONValue?) -> JSONValue
    }

    private func alternatives(of schema: JSONValue) throws -> [JSONValue] {
        let schema = try resolve(schema)
        let parts = ["allOf", "oneOf", "anyOf"].flatMap { schema[$0]?.elements ?? [] }
        return try [schema] + parts.flatMap(alternatives)
    }

    private func fields(
        of value: JSONValue, _ schema: JSONValue, at path: String,
        _ rebuild: @escaping (JSONValue) -> JSONValue
    ) throws -> [Field] {
        let schemas = try alternatives(of: schema)
        if let first = value[0], let items = schemas.compactMap({ $0["items"] }).first {
            let others = Array((value.elements ?? []).dropFirst())
            return try fields(of: first, items, at: path + "[0]") { rebuild(.array([$0] + others)) }
        }
        guard let members = value.members else { return [] }
        var found: [Field] = []
        for property in schemas.flatMap({ $0["properties"]?.members ?? [] }) {
            let name = property.name
            let others = members.filter { $0.name != name }
            let field = Field(
                path: path.isEmpty ? name : "\(path).\(name)",
                isTyped: try resolve(property.value)["type"] != nil,
                isPresent: value[name] != nil,
                setting: { new in rebuild(.object(others + (new.map { [JSONValue.Member(name, $0)] } ?? [])))
                })
            found.append(field)
            guard let inner = value[name] else { continue }
            found += try fields(of: inner, property.value, at: field.path) { field.setting($0) }
        }
        return found
    }

    private struct Meaning: Equatable {
        var error: String?
        var operation: Store.Operation?
    }

    private func meaning(_ method: HTTP.Method, _ target: String, _ body: JSONValue) -> Meaning {
        switch plan(method, target, body: String(decoding: body.serialized(), as: UTF8.self)) {
        case .response(let response): Meaning(error: response.json["detail"]?.string)
        case .write(let plan): Meaning(operation: plan.operation(at: .zero))
        case .secret(let plan): Meaning(operation: try? plan.write(SecretPlan.Secrets()).operation(at: .zero))
        default: Meaning()
        }
    }

    @Test(arguments: RouteEntry.all.indices.filter { RouteEntry.all[$0].properties.readsBody })
    func `null is an omitted field, and an error names its field`(index: Int) throws {
        let route = RouteEntry.all[index]
        let operation = try operation(of: route)
        guard let schema = operation["requestBody"]?["content"]?["application/json"]?["schema"] else {
            return
        }
        for example in try #require(operation["x-parley-examples"]?.elements) {
            let target = try #require(example["target"]?.string)
            guard let body = try? JSONValue(parsing: example["body"]?.string ?? "{}") else { continue }
            let isValid = meaning(route.method, target, body).error == nil
            for field in try fields(of: body, schema, at: "", { $0 }) {
                let omitted = meaning(route.method, target, field.setting(nil))
                // A participant's state can be null.
                #expect(
                    meaning(route.method, target, field.setting(.null)) == omitted
                        || route.name == "stepParticipant" && field.path == "state",
                    "\(route.name) \(field.path)")
                guard field.isTyped, isValid else { continue }
                let error = meaning(route.method, target, field.setting(.double(-1.5))).error ?? ""
                // An added field may instead conflict with another of its object.
                let parent = field.path.split(separator: ".").dropLast().joined(separator: ".")
                let isConflict = !field.isPresent && !parent.isEmpty && error.hasPrefix(parent + " ")
                #expect(error.contains(field.path) || isConflict, "\(route.name) \(field.path): \(error)")
            }
        }
    }

    @Test(arguments: [
        (#"{"tasks":[{"kind":"a"},{"kind":"b","after":"t-1"}]}"#, "tasks[1].after"),
        (#"{"kind":"a","after":["t-1",null]}"#, "after[1]"), (#"{"kind":"a","priority":1.5}"#, "priority"),
        (#"{"kind":"a","payload":{"b":[1,tru]}}"#, "payload.b[1]"), (#"{"kind":"a","kind":"b"}"#, "kind"),
    ])
    func `a JSON error has the path of its field`(body: String, path: String) throws {
        let problem = try #require(immediate(.post, "/tasks", body: body)).json
        #expect(problem["errors"]?[0]?["field"]?.string == path)
        #expect(problem["detail"]?.string?.hasPrefix(path + ": ") == true)
    }

    @Test func `null stays in documents and conditions`() throws {
        let task = { (payload: String) in
            try write(.post, "/tasks", body: #"{"kind":"a","payload":\#(payload)}"#)
        }
        #expect(try task(#"{"a":null}"#).operation(at: .zero) != task("{}").operation(at: .zero))
        let step = { (body: String) in "\(plan(.post, "/participants/p/step", body: body))" }
        #expect(step(#"{"state":null}"#) != step("{}"))
        let binding = #"{"issuer":"i","user":"u","claims":{"sub":"a","repo":null}}"#
        #expect(immediate(.put, "/auth/bindings/b", body: binding)?.text.contains("claims.repo") == true)
    }

    @Test func `a password or a limit is removed only on request`() {
        let meanings = ["{}", #"{"password":false}"#, #"{"max_token_ttl":"0s"}"#].map {
            meaning(.put, "/auth/users/u", (try? JSONValue(parsing: $0)) ?? .null)
        }
        #expect(meanings.allSatisfy { $0.operation != nil })
        #expect(meanings[1] != meanings[0] && meanings[2] != meanings[0])
    }

    @Test func `an empty start deletes nothing`() {
        let body = #"{"then":[{"delete":{"start":"","end":"m"}}]}"#
        #expect(immediate(.post, "/txn", body: body)?.text.contains("then[0].delete.start") == true)
    }
}
