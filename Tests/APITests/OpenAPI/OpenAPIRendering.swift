// How OpenAPI shows paths and parameter schemas.

import API
import JSON

extension RouteEntry {
    /// The names of the path parameters, in order.
    var pathParameters: [String] {
        openAPIPath.split(separator: "/").filter { $0.hasPrefix("{") }.map {
            String($0.dropFirst().dropLast())
        }
    }

    /// OpenAPI has no syntax for a parameter that spans several segments.
    var openAPIPath: String { pattern.replacing("...}", with: "}") }
}

extension ParameterSchema {
    var json: JSONValue {
        switch kind {
        case .flag: .reference("schemas", "Flag")
        case .boolean: .compact(["type": .string("boolean")])
        case .integer(let range):
            .compact([
                "type": .string("integer"), "format": range.lowerBound == .min ? .string("int64") : nil,
                "minimum": range.lowerBound == .min ? nil : .integer(range.lowerBound),
                "maximum": range.upperBound == .max ? nil : .integer(range.upperBound),
            ])
        case .revision: .reference("schemas", "Revision")
        case .text(let bytes):
            .compact([
                "type": .string("string"),
                "minLength": bytes.flatMap { $0.lowerBound > 0 ? .integer(Int64($0.lowerBound)) : nil },
                "maxLength": bytes.flatMap { $0.upperBound < .max ? .integer(Int64($0.upperBound)) : nil },
            ])
        case .pattern(let pattern): .compact(["type": .string("string"), "pattern": .string(pattern)])
        case .choice(let description): .compact(["type": .string("string"), "enum": .strings(description)])
        case .instant: .compact(["type": .string("string"), "format": .string("date-time")])
        case .duration, .cappedDuration: .reference("schemas", "Duration")
        }
    }

    /// Sentences for the description. The default is not put in the schema, because generated clients would
    /// then always send it, and many parameters exclude each other.
    var notes: [String] {
        var notes: [String] = presence == .requiredButUndeclared ? ["Required."] : []
        switch kind {
        case .duration(let range):
            notes.append("From \(Self.format(range.lowerBound)) to \(Self.format(range.upperBound)).")
        case .cappedDuration(let range):
            if range.lowerBound > 1 { notes.append("At least \(Self.format(range.lowerBound)).") }
            if range.upperBound < .max { notes.append("Capped at \(Self.format(range.upperBound)).") }
        default: break
        }
        return notes + (defaultValue.map { ["Default: \($0)."] } ?? [])
    }
}
