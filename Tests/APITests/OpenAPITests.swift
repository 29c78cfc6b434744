// The committed OpenAPI document is served unchanged, and its examples are valid requests.

import API
import HTTP
import JSON
import Testing

@Suite struct `OpenAPI document` {
    let document: JSONValue

    /// Parsed once for all tests, because the document is large.
    private static let parsed = Result { try JSONValue(parsing: documentOnDisk()) }

    init() throws { document = try Self.parsed.get() }

    @Test func `/openapi.json is byte-identical to the file in the repository`() throws {
        let response = try #require(immediate(.get, "/openapi.json"))
        #expect(response.status == 200)
        // A failure must not print both.
        let isSame = try response.body == documentOnDisk()
        #expect(isSame)
    }

    @Test func `every example request is accepted, with and without the /api/v1 prefix`() throws {
        var count = 0
        for path in try #require(document["paths"]?.members) {
            for operation in path.value.members ?? [] {
                let examples = operation.value["x-parley-examples"]?.elements ?? []
                #expect(!examples.isEmpty, "\(operation.name) \(path.name)")
                for example in examples {
                    try check(example, operation: operation.value["operationId"]?.string)
                    count += 1
                }
            }
        }
        #expect(count > 50)
    }

    private func check(_ example: JSONValue, operation: String?) throws {
        let target = try #require(example["target"]?.string)
        let name = try #require(example["method"]?.string)
        let method = try #require(HTTP.Method.allCases.first { $0.name.description == name })
        var fields: [String: String] = [:]
        for member in example["headers"]?.members ?? [] { fields[member.name] = member.value.string }
        for prefix in ["", "/api/v1"] {
            let (plan, route) = api.planAndRoute(
                for: request(method, prefix + target, fields, body: example["body"]?.string))
            #expect(route?.entry.name == operation, "\(name) \(target)")
            if case .response(let response) = plan {
                #expect(response.status < 400, "\(name) \(target): \(response.text)")
            }
        }
        #expect(example["status"]?.elements?.isEmpty == false)
    }
}
