// The committed OpenAPI document is the generated one, and the generator rejects incomplete input.

import Foundation
import JSON
import Testing

@Suite struct OpenAPIGeneratorTests {
    private static let loaded = Result { try OpenAPISource() }
    private static let generated = Result { try OpenAPIGenerator.generate(from: loaded.get()) }

    @Test func `the committed document is up to date`() throws {
        let bytes = Array((try Self.generated.get().formatted() + "\n").utf8)
        if ProcessInfo.processInfo.environment["UPDATE_OPENAPI"] == "1" {
            try Data(bytes).write(to: OpenAPISource.directory.appendingPathComponent("openapi.json"))
        }
        // Compared outside #expect, which would print both documents.
        let isUpToDate = try documentOnDisk() == bytes
        #expect(
            isUpToDate,
            "openapi/openapi.json is out of date. Run: UPDATE_OPENAPI=1 swift test --filter OpenAPIGeneratorTests"
        )
    }

    @Test func `every reference resolves`() throws {
        let document = try Self.generated.get()
        func references(in json: JSONValue) -> [String] {
            if let target = json["$ref"]?.string { return [target] }
            return (json.members?.map(\.value) ?? json.elements ?? []).flatMap(references)
        }
        let targets = Set(references(in: document))
        #expect(targets.count > 100)
        for target in targets {
            let found = target.split(separator: "/").dropFirst().reduce(Optional(document)) {
                $0?[String($1)]
            }
            #expect(found != nil, "\(target)")
        }
    }

    @Test(arguments: [
        ("/leases", "post", "id", "lease"), ("/tasks/claim", "post", "max", "tasks"),
        ("/watch", "get", "max", "revisions"), ("/watch", "get", "from", "revision"),
    ])
    func `a parameter's description is specific to its operation`(
        path: String, method: String, name: String, subject: String
    ) throws {
        let parameters = try Self.generated.get()["paths"]?[path]?[method]?["parameters"]?.elements
        let text = try #require(parameters?.first { $0["name"]?.string == name }?["description"]?.string)
        #expect(text.contains(subject))
        #expect(!text.contains("message"))
    }

    @Test func `input that disagrees with the route table is rejected`() throws {
        var source = try Self.loaded.get()
        let index = try #require(source.tags.firstIndex { $0.name == "leases" })
        let file = source.tags[index].file
        source.tags[index].file =
            file
            .setting(["operations", "listLeases"], to: nil)
            .setting(["operations", "stealLease"], to: file["operations"]?["revokeLease"])
            .setting(["operations", "grantLease", "parameters", "id"], to: nil)
            .setting(["operations", "renewLease", "parameters", "owner"], to: .string("The owner."))
            .setting(
                ["operations", "getLease", "responses", "200", "content", "text/event-stream"],
                to: .object([])
            )
            .setting(["operations", "revokeLease", "summary"], to: nil)
        let error = #expect(throws: OpenAPIError.self) { _ = try OpenAPIGenerator.generate(from: source) }
        #expect(
            error?.messages.sorted() == [
                "getLease: the route does not declare the error too_many_watchers",
                "grantLease: the parameter id has no description",
                "listLeases: the route has no description",
                "renewLease: no route uses the description of owner",
                "revokeLease: summary is missing",
                "stealLease: no such route, or it is described twice",
            ])
    }
}
