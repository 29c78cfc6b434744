// The rules of all JSON bodies: a null field is an omitted one, and an error names its field.

import JSON

extension JSONReader {
    /// Returns the name of the next field that is not null. Only the field `document` has null as a value.
    mutating func nextField(keeping document: String? = nil) throws(JSONError) -> String? {
        while let name = try nextName() {
            if try peek() != .null || name == document { return name }
            try skip()
        }
        return nil
    }

    /// Reads a value up to `end`, and returns whether it contains that offset. `path` then leads there.
    fileprivate mutating func descend(to end: Int, path: inout [String]) throws(JSONError) -> Bool {
        let kind: Kind = try peek()
        if offset >= end { return true }
        switch kind {
        case .object:
            try beginObject()
            while let name = try nextName() {
                path.append((path.isEmpty ? "" : ".") + readable(name.utf8))
                if try descend(to: end, path: &path) { return true }
                path.removeLast()
            }
        case .array:
            try beginArray()
            var index: Int = 0
            while try nextElement() {
                path.append("[\(index)]")
                if try descend(to: end, path: &path) { return true }
                path.removeLast()
                index += 1
            }
        case .string, .number, .bool, .null: try skip()
        }
        return offset > end
    }
}

extension JSONValue {
    /// Their members are conditions, not fields. Dropping one would admit more users.
    private static let conditionMaps: Set<String> = ["claims", "groups"]

    /// Parses a body, without its null fields. A body that is only `null` has no fields.
    init(body: [UInt8]) throws(Problem) {
        let value: JSONValue
        do { value = try JSONValue(parsing: body) } catch { throw Problem(reading: error, in: body) }
        self = value.isNull ? .object([]) : value.withoutNullFields
    }

    private var withoutNullFields: JSONValue {
        if let elements { return .array(elements.map(\.withoutNullFields)) }
        guard let members else { return self }
        return .object(
            members.filter { !$0.value.isNull }.map {
                Self.conditionMaps.contains($0.name) ? $0 : Member($0.name, $0.value.withoutNullFields)
            })
    }
}

extension Problem {
    /// Converts an error from parsing `body`. It must be a `JSONError` or already a `Problem`.
    init(reading error: any Error, in body: some Collection<UInt8>) {
        switch error {
        case let problem as Problem: self = problem
        case let error as JSONError:
            let field: String = Self.field(of: error, in: Array(body))
            self = Problem(.badJSON, (field.isEmpty ? "" : field + ": ") + error.description)
                .with("offset", .number(UInt64(error.offset)))
            guard !field.isEmpty else { return }
            members.append(("errors", .errors([FieldError(field: field, message: error.reason.rawValue)])))
        default: preconditionFailure("neither a JSON error nor a problem: \(error)")
        }
    }

    /// Returns a path such as `tasks[3].after`. It reads the body again, so that valid ones cost nothing.
    private static func field(of error: JSONError, in body: [UInt8]) -> String {
        var path: [String] = []
        // A syntax error ends the descent in its field.
        if var reader = try? JSONReader(body) { _ = try? reader.descend(to: error.offset, path: &path) }
        if error.reason == .duplicateName, var rest = try? JSONReader(body.dropFirst(error.offset)),
            let name = try? rest.string()
        {
            path.append((path.isEmpty ? "" : ".") + readable(name.utf8))
        }
        return path.joined()
    }
}
