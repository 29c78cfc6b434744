import CLISupport
import JSON
import ParleyClient

/// A line of an input file.
struct Location: CustomStringConvertible {
    var file: String = ""
    var line: Int = 0
    var isJSON: Bool = false

    var description: String { "\(file):\(line)" }

    func failure(_ message: String) -> CommandFailure {
        CommandFailure(.failure, Terminal.printable("\(self): \(message)".rawBytes))
    }
}

/// A YAML or JSON value. Scalars keep their text, because only the schema knows whether `1.10` is a number.
struct Tree: Sendable {
    enum Content: Sendable {
        /// A scalar without quotes.
        case plain(String)
        case string(String)
        case list([Tree])
        case mapping([Member])
    }

    struct Member: Sendable {
        let name: String
        let value: Tree
        var location: Location = Location()
    }

    static let null: Tree = Tree(.plain("null"))

    let content: Content
    let location: Location

    init(_ content: Content, at location: Location = Location()) {
        self.content = content
        self.location = location
    }

    var text: String? {
        switch content {
        case .plain(let text), .string(let text): text
        case .list, .mapping: nil
        }
    }

    var plainText: String? { if case .plain(let text) = content { text } else { nil } }
    var integer: Int? { plainText.flatMap { Int($0) } }
    var isNull: Bool { ["", "~", "null"].contains(plainText) }
    var elements: [Tree] { if case .list(let elements) = content { elements } else { [] } }
    var members: [Member] { if case .mapping(let members) = content { members } else { [] } }
    var texts: [String] { elements.compactMap(\.text) }

    subscript(name: String) -> Tree? { members.first { $0.name == name }?.value }

    /// Returns the mapping with a member replaced, added, or for nil removed.
    func setting(_ name: String, to value: Tree?) -> Tree {
        var result: [Member] = members.filter { $0.name != name }
        if let value { result.append(Member(name: name, value: value, location: location)) }
        return Tree(.mapping(result), at: location)
    }

    /// Returns where a field such as `grants[1].actions` is, or else its nearest ancestor.
    func location(of path: String) -> Location? {
        var tree: Tree = self
        var found: Location?
        for part in path.split(whereSeparator: { ".[]".contains($0) }) {
            if let member = tree.members.first(where: { $0.name == part }) {
                tree = member.value
                found = member.location
            } else if let index = Int(part), tree.elements.indices.contains(index) {
                tree = tree.elements[index]
                found = tree.location
            }
        }
        return found
    }
}

// MARK: - Output

extension Tree {
    /// YAML allows a longer name only after `?`.
    private static let maxImplicitKeyBytes: Int = 1_000
    /// Some YAML readers take these for something other than text.
    private static let reservedWords: Set<String> = [
        "null", "true", "false", "yes", "no", "on", "off", "y", "n",
    ]

    /// Returns whether a text is one JSON value.
    static func isJSON(_ text: [UInt8]) -> Bool {
        guard var reader = try? JSONReader(text) else { return false }
        return (try? reader.skip()) != nil && (try? reader.finish()) != nil
    }

    /// A plain scalar that is a JSON literal stays one, with its digits unchanged. Any other is a string.
    var json: [UInt8] {
        var writer: JSONWriter = JSONWriter()
        write(to: &writer)
        return writer.take()
    }

    private func write(to json: inout JSONWriter) {
        switch content {
        case .plain where isNull: json.null()
        case .plain(let text) where Self.isJSON(Array(text.utf8)): json.raw(Array(text.utf8))
        case .plain(let text), .string(let text): json.string(text)
        case .list(let elements):
            json.beginArray()
            for element in elements { element.write(to: &json) }
            json.endArray()
        case .mapping(let members):
            json.beginObject()
            for member in members {
                json.name(member.name)
                member.value.write(to: &json)
            }
            json.endObject()
        }
    }

    /// The value as one line of YAML.
    var flow: String {
        switch content {
        case .plain where isNull: return "null"
        case .plain(let text) where Self.isJSON(Array(text.utf8)): return text
        case .plain(let text), .string(let text): return Self.scalar(text)
        case .list(let elements): return "[\(elements.map(\.flow).joined(separator: ", "))]"
        case .mapping(let members):
            return "{\(members.map { "\(Self.key($0.name)): \($0.value.flow)" }.joined(separator: ", "))}"
        }
    }

    /// A mapping as lines of YAML.
    var block: [String] {
        members.flatMap { member -> [String] in
            let name: String = Self.scalar(member.name)
            let value: Tree = member.value
            var lines: [String] = []
            if value.elements.contains(where: { $0.text == nil }) {
                lines = value.elements.map { "- \($0.flow)" }
            } else if !value.members.contains(where: { Self.key($0.name).hasPrefix("?") }) {
                lines = value.block
            }
            return lines.isEmpty ? ["\(name): \(value.flow)"] : ["\(name):"] + lines.map { "  \($0)" }
        }
    }

    private static func key(_ name: String) -> String {
        let text: String = scalar(name)
        return text.utf8.count > maxImplicitKeyBytes ? "? \(text) " : text
    }

    private static func scalar(_ text: String) -> String {
        if text.first?.isLetter == true, !reservedWords.contains(text.lowercased()),
            text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_./@".contains($0)) })
        {
            return text
        }
        var quoted: String = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"", "\\": quoted += "\\\(scalar)"
            case "\n": quoted += "\\n"
            case "\0"..."\u{1f}", "\u{7f}"..."\u{9f}", "\u{2028}", "\u{2029}", "\u{feff}", "\u{fffe}",
                "\u{ffff}":
                quoted += "\\u\(String(scalar.value + 0x10000, radix: 16).dropFirst())"
            default: quoted.unicodeScalars.append(scalar)
            }
        }
        return quoted + "\""
    }
}
