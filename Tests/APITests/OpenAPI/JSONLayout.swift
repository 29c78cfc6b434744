// Builds JSON trees and formats them for reading and for small diffs.

import JSON

extension JSONValue {
    /// An object of the members that are not nil.
    static func compact(_ members: KeyValuePairs<String, JSONValue?>) -> JSONValue {
        .object(members.compactMap { name, value in value.map { Member(name, $0) } })
    }

    static func strings(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }

    /// A `$ref` to an entry of the document's `components`.
    static func reference(_ section: String, _ name: String) -> JSONValue {
        compact(["$ref": .string("#/components/\(section)/\(name)")])
    }

    /// Returns the object with the member at `path` replaced or appended, or removed if `value` is nil.
    func setting(_ path: [String], to value: JSONValue?) -> JSONValue {
        guard let name = path.first else { return value ?? .null }
        var members = members ?? []
        let rest = Array(path.dropFirst())
        let new = rest.isEmpty ? value : (self[name] ?? .object([])).setting(rest, to: value)
        let index = members.firstIndex { $0.name == name }
        members.replaceSubrange(
            index.map { $0..<$0 + 1 } ?? members.count..<members.count,
            with: new.map { [Member(name, $0)] } ?? [])
        return .object(members)
    }

    /// Indented JSON in which a short value, or an array of single words, stays on one line.
    func formatted(indent: Int = 0) -> String {
        if let line = singleLine(maxBytes: 90) { return line }
        let padding = String(repeating: " ", count: indent)
        func block(_ open: String, _ lines: [String], _ close: String) -> String {
            "\(open)\n\(padding)  \(lines.joined(separator: ",\n\(padding)  "))\n\(padding)\(close)"
        }
        switch self {
        case .object(let members):
            let lines = members.map {
                "\(JSONValue.string($0.name).token): \($0.value.formatted(indent: indent + 2))"
            }
            return block("{", lines, "}")
        case .array(let elements):
            let lines = elements.map { $0.formatted(indent: indent + 2) }
            let isWordList = elements.allSatisfy { $0.string?.utf8.contains(UInt8(ascii: " ")) == false }
            return isWordList ? "[\(lines.joined(separator: ", "))]" : block("[", lines, "]")
        default: return token
        }
    }

    private var token: String { String(decoding: serialized(), as: UTF8.self) }

    /// Returns nil as soon as the line is known to be too long.
    private func singleLine(maxBytes: Int) -> String? {
        let children: [(label: String, value: JSONValue)]
        switch self {
        case .object(let members):
            children = members.map { ("\(JSONValue.string($0.name).token): ", $0.value) }
        case .array(let elements): children = elements.map { ("", $0) }
        default: return token
        }
        var line = ""
        for child in children {
            line += (line.isEmpty ? "" : ", ") + child.label
            guard let part = child.value.singleLine(maxBytes: maxBytes - line.utf8.count) else { return nil }
            line += part
            if line.utf8.count > maxBytes { return nil }
        }
        return members == nil ? "[\(line)]" : "{\(line)}"
    }
}
