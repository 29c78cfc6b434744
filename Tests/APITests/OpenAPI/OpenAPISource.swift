// The hand-written input of the OpenAPI generator; openapi/README.md describes the format.

import Foundation
import JSON

/// The contents of `openapi/source`.
struct OpenAPISource {
    /// One file of `operations`.
    struct Tag {
        let name: String
        var file: JSONValue
    }

    /// The repository's `openapi` directory.
    static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appendingPathComponent("../../../openapi").standardized

    /// The parts of the document that belong to no operation.
    var document: JSONValue
    /// The parameters and request headers that mean the same on every route.
    var shared: JSONValue
    /// In the order of the document's `tags`, which is the order in which the examples run.
    var tags: [Tag]
    var schemas: [JSONValue.Member]

    init() throws {
        document = try Self.load("document.json")
        shared = try Self.load("shared.json")
        let names = (document["tags"]?.elements ?? []).compactMap { $0["name"]?.string }
        tags = try names.map { Tag(name: $0, file: try Self.load("operations/\($0).json")) }
        let unlisted = try Self.files(in: "operations").filter { !names.contains(String($0.dropLast(5))) }
        guard unlisted.isEmpty else { throw OpenAPIError(unlisted.map { "operations/\($0) has no tag" }) }
        schemas = try Self.files(in: "schemas").flatMap { try Self.load("schemas/\($0)").members ?? [] }
    }

    private static func files(in name: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: "\(directory.path)/source/\(name)")
            .filter { $0.hasSuffix(".json") }.sorted()
    }

    private static func load(_ path: String) throws -> JSONValue {
        let bytes = Array(try Data(contentsOf: directory.appendingPathComponent("source/\(path)")))
        do { return try JSONValue(parsing: bytes) } catch { throw OpenAPIError(["\(path): \(error)"]) }
    }
}

/// The ways in which the input disagrees with the route table.
struct OpenAPIError: Error, CustomStringConvertible {
    let messages: [String]

    init(_ messages: [String]) { self.messages = messages }

    var description: String { "openapi/source needs changes:\n" + messages.joined(separator: "\n") }
}
