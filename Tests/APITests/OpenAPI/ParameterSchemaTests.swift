// The handlers accept the values that the documented parameter schemas allow, and reject those just outside.

import API
import HTTP
import JSON
import Testing

@Suite struct ParameterSchemaTests {
    /// A request that is varied one parameter at a time.
    private struct Sample {
        let method: HTTP.Method
        let path: Substring
        let query: [Substring]
        let example: JSONValue

        /// Whether the request is planned with this value, or without the parameter if the value is nil.
        func isAccepted(_ name: String, _ value: String?) -> Bool {
            let others = query.filter { $0.prefix { $0 != "=" } != name }.map(String.init)
            let target =
                "\(path)?" + (others + (value.map { ["\(name)=\($0)"] } ?? [])).joined(separator: "&")
            var headers: [String: String] = [:]
            for member in example["headers"]?.members ?? [] { headers[member.name] = member.value.string }
            return (immediate(method, target, headers, body: example["body"]?.string)?.status ?? 200) < 400
        }
    }

    private static let source = Result { try OpenAPISource() }

    /// Parameters that others depend on, as `or` depends on `max_lag`.
    private static let prerequisites: [Substring] = ["max_lag=1s", "hold", "watch", "delivery=logged"]

    /// Parameters that planning does not parse. Routes that handle secrets parse them after hashing,
    /// publishing an event never waits, and the console's script reads its own URL.
    private static let unparsed: [String: [Parameter]] = {
        let routing: [Parameter] = [.timeout, .redirect, .forward]
        return [
            "bootstrap": routing, "login": routing, "logout": routing, "putUser": routing,
            "makeToken": routing, "makeJoinToken": [.redirect, .forward],
            "joinCluster": [.redirect, .forward],
            "publishEvent": [.timeout], "page": [.ns],
            // It is compared with the member's lease as it is.
            "getAssignment": [.lease],
        ]
    }()

    /// The route's examples: as they are, without a query, and with each prerequisite.
    private func samples(of route: RouteEntry) throws -> [Sample] {
        let entries = try Self.source.get().tags.compactMap { $0.file["operations"]?[route.name] }
        return (entries.first?["examples"]?.elements ?? []).flatMap { example -> [Sample] in
            let parts = (example["target"]?.string ?? "").split(separator: "?")
            let query = parts.count > 1 ? parts[1].split(separator: "&") : []
            let queries: [[Substring]] = [query, []] + Self.prerequisites.map { query + [$0] }
            return queries.map { Sample(method: route.method, path: parts[0], query: $0, example: example) }
        }
    }

    /// The values at the limits of a schema, and those beyond them. Nil stands for a missing parameter.
    private func boundaries(of schema: ParameterSchema) -> (valid: [String], invalid: [String?]) {
        func text(_ count: Int) -> String { String(repeating: "a", count: count) }
        var valid: [String] = []
        var invalid: [String?] = schema.presence == .optional ? [] : [nil]
        switch schema.kind {
        case .flag, .boolean: (valid, invalid) = (["true"], invalid + ["maybe"])
        case .revision: (valid, invalid) = (["0", "7"], invalid + ["-1"])
        case .instant: (valid, invalid) = (["2026-11-22T10:00:00Z"], invalid + ["yesterday"])
        case .choice(let description): (valid, invalid) = (description, invalid + ["other"])
        case .pattern: invalid.append("x")
        case .text(let bytes):
            // Neither a name nor a key, so a handler that accepts it has not read it.
            guard let bytes else { return ([], invalid + ["%ff" + text(66_000)]) }
            valid = [text(bytes.lowerBound), text(bytes.upperBound)]
            invalid.append(text(bytes.upperBound + 1))
        case .integer(let range):
            valid = ["\(range.lowerBound)", "\(range.upperBound)"]
            if range.lowerBound > .min { invalid.append("\(range.lowerBound - 1)") }
            if range.upperBound < .max { invalid.append("\(range.upperBound + 1)") }
        case .duration(let range):
            valid = ["\(range.lowerBound)ms", "\(range.upperBound)ms"]
            invalid += ["\(range.lowerBound - 1)ms", "\(range.upperBound + 1)ms"]
        case .cappedDuration(let range):
            valid = ["\(range.lowerBound)ms", "400d"]
            invalid.append("\(range.lowerBound - 1)ms")
        }
        return (valid, invalid)
    }

    @Test(arguments: RouteEntry.all.indices) func `parameter schemas match what the handlers accept`(
        index: Int
    ) throws {
        let route = RouteEntry.all[index]
        let samples = try samples(of: route)
        for parameter in route.parameters {
            let name = parameter.rawValue
            let (valid, invalid) = boundaries(of: try #require(route.schema(of: parameter)))
            for value in valid {
                let isAccepted = samples.contains { $0.isAccepted(name, value) }
                #expect(isAccepted, "\(route.name) rejects \(name)=\(value.prefix(30))")
            }
            if Self.unparsed[route.name]?.contains(parameter) == true { continue }
            // Some requests ignore a parameter, as a dry run ignores `wait`, so one rejection is enough.
            let usable = samples.filter { sample in
                valid.isEmpty
                    ? sample.isAccepted("pretty", nil) : valid.contains { sample.isAccepted(name, $0) }
            }
            for value in invalid {
                let isRejected = usable.contains { !$0.isAccepted(name, value) }
                #expect(isRejected, "\(route.name) accepts \(name)=\(value?.prefix(30) ?? "(missing)")")
            }
        }
    }
}
