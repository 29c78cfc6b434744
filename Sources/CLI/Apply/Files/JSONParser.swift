import CLISupport
import JSON

/// Reads JSON with its line numbers. libyaml would reject valid JSON, such as escaped surrogate pairs.
struct JSONParser {
    private let text: [UInt8]
    private var reader: JSONReader
    private var size: InputSize
    private var location: Location
    /// The offset up to which `location` counts the lines.
    private var counted: Int = 0

    static func parse(_ text: [UInt8], file: String, size: inout InputSize) throws -> Tree {
        do {
            var parser: JSONParser = JSONParser(
                text: text, reader: try JSONReader(text), size: size,
                location: Location(file: file, line: 1, isJSON: true))
            let tree: Tree = try parser.value()
            try parser.reader.finish()
            size = parser.size
            return tree
        } catch let error as JSONError {
            let line: Int = lineNumber(at: error.offset, in: text)
            throw Location(file: file, line: line).failure(error.reason.rawValue)
        }
    }

    private mutating func locate() throws -> Location {
        location.line += text[counted..<reader.offset].count { $0 == UInt8(ascii: "\n") }
        try size.add(bytes: reader.offset - counted, at: location)
        counted = reader.offset
        return location
    }

    private mutating func value() throws -> Tree {
        let kind: JSONReader.Kind = try reader.peek()
        let start: Location = try locate()
        switch kind {
        case .string: return Tree(.string(try reader.string()), at: start)
        case .number, .bool, .null:
            return Tree(.plain(String(decoding: try reader.raw(), as: UTF8.self)), at: start)
        case .array:
            var elements: [Tree] = []
            try reader.beginArray()
            while try reader.nextElement() { elements.append(try value()) }
            return Tree(.list(elements), at: start)
        case .object:
            var members: [Tree.Member] = []
            try reader.beginObject()
            while let name = try reader.nextName() {
                let location: Location = try locate()
                members.append(Tree.Member(name: name, value: try value(), location: location))
            }
            return Tree(.mapping(members), at: start)
        }
    }
}
