import CLISupport
import CYAML

/// Builds trees from libyaml's events. Its own document loader has no limits, and accepts duplicate names.
struct YAMLParser {
    private struct Event {
        let type: yaml_event_type_t
        let location: Location
        var anchor: String?
        var tag: String?
        var text: String = ""
        var isPlain: Bool = false
    }

    private struct Anchor {
        let tree: Tree
        let size: InputSize
        let height: Int
    }

    private static let stringTag: String = "tag:yaml.org,2002:str"

    private let parser: UnsafeMutablePointer<yaml_parser_t>
    private let text: [UInt8]
    private let file: String
    private var size: InputSize
    private var anchors: [String: Anchor] = [:]

    /// Returns the documents of a file.
    static func parse(_ text: [UInt8], file: String, size: inout InputSize) throws -> [Tree] {
        guard !text.isEmpty else { return [] }
        let parser: UnsafeMutablePointer<yaml_parser_t> = .allocate(capacity: 1)
        defer { parser.deallocate() }
        guard yaml_parser_initialize(parser) == 1 else { throw CommandFailure(.failure, "out of memory") }
        defer { yaml_parser_delete(parser) }
        var builder: YAMLParser = YAMLParser(parser: parser, text: text, file: file, size: size)
        defer { size = builder.size }
        return try text.withUnsafeBufferPointer { bytes in
            yaml_parser_set_input_string(parser, bytes.baseAddress, bytes.count)
            return try builder.documents()
        }
    }

    private mutating func documents() throws -> [Tree] {
        var trees: [Tree] = []
        while let event = try next(before: YAML_STREAM_END_EVENT) {
            guard event.type == YAML_DOCUMENT_START_EVENT else { continue }
            anchors = [:]
            trees.append(try value(try next(), depth: 0))
        }
        return trees
    }

    private mutating func value(_ event: Event, depth: Int) throws -> Tree {
        if event.type == YAML_ALIAS_EVENT { return try alias(event, depth: depth) }
        if let tag = event.tag, tag != Self.stringTag || event.type != YAML_SCALAR_EVENT {
            throw event.location.failure("the tag \(tag) is not supported; quote a text that begins with !")
        }
        let before: InputSize = size
        try check(depth: depth, at: event.location)
        try size.add(bytes: event.text.utf8.count, at: event.location)
        var content: Tree.Content = event.isPlain ? .plain(event.text) : .string(event.text)
        if event.type == YAML_MAPPING_START_EVENT {
            content = .mapping(try members(depth: depth + 1))
        } else if event.type == YAML_SEQUENCE_START_EVENT {
            var elements: [Tree] = []
            while let element = try next(before: YAML_SEQUENCE_END_EVENT) {
                elements.append(try value(element, depth: depth + 1))
            }
            content = .list(elements)
        }
        let tree: Tree = Tree(content, at: event.location)
        if let name = event.anchor {
            let own: InputSize = InputSize(
                bytes: size.bytes - before.bytes, values: size.values - before.values)
            anchors[name] = Anchor(tree: tree, size: own, height: Self.height(of: tree))
        }
        return tree
    }

    /// An anchor is known only once its value has ended, so there are no cycles.
    private mutating func alias(_ event: Event, depth: Int) throws -> Tree {
        guard let anchor = anchors[event.text] else {
            throw event.location.failure("the alias *\(event.text) has no complete anchor before it")
        }
        try check(depth: depth + anchor.height, at: event.location)
        try size.add(bytes: anchor.size.bytes, values: anchor.size.values, at: event.location)
        return Tree(anchor.tree.content, at: event.location)
    }

    private mutating func members(depth: Int) throws -> [Tree.Member] {
        var members: [Tree.Member] = []
        var merged: [Tree.Member] = []
        var lines: [[UInt8]: Int] = [:]
        while let event = try next(before: YAML_MAPPING_END_EVENT) {
            let key: Tree = try value(event, depth: depth)
            guard let name = key.text else { throw key.location.failure("a name must be text") }
            if let line = lines.updateValue(key.location.line, forKey: Array(name.utf8)) {
                throw key.location.failure("'\(name)' is a duplicate of line \(line)")
            }
            let tree: Tree = try value(try next(), depth: depth)
            guard key.plainText == "<<" else {
                members.append(Tree.Member(name: name, value: tree, location: key.location))
                continue
            }
            for source in tree.elements.isEmpty ? [tree] : tree.elements {
                merged += try source.mapping("the value of <<")
            }
        }
        return members + merged.filter { lines.updateValue(0, forKey: Array($0.name.utf8)) == nil }
    }

    private static func height(of tree: Tree) -> Int {
        (tree.elements + tree.members.map(\.value)).map { height(of: $0) + 1 }.max() ?? 0
    }

    private func check(depth: Int, at location: Location) throws {
        guard depth > InputSize.maxDepth else { return }
        throw location.failure("values are nested more than \(InputSize.maxDepth) deep")
    }

    private func next(before end: yaml_event_type_t) throws -> Event? {
        let event: Event = try next()
        return event.type == end ? nil : event
    }

    private func next() throws -> Event {
        var raw: yaml_event_t = yaml_event_t()
        guard yaml_parser_parse(parser, &raw) == 1 else { throw syntaxError }
        defer { yaml_event_delete(&raw) }
        func string(_ bytes: UnsafeMutablePointer<UInt8>?) -> String? { bytes.map { String(cString: $0) } }
        var event: Event = Event(
            type: raw.type, location: Location(file: file, line: raw.start_mark.line + 1))
        switch raw.type {
        case YAML_ALIAS_EVENT: event.text = string(raw.data.alias.anchor) ?? ""
        case YAML_SCALAR_EVENT:
            let bytes = UnsafeBufferPointer<UInt8>(
                start: raw.data.scalar.value, count: raw.data.scalar.length)
            event.text = String(decoding: bytes, as: UTF8.self)
            event.anchor = string(raw.data.scalar.anchor)
            event.tag = string(raw.data.scalar.tag)
            event.isPlain = raw.data.scalar.style == YAML_PLAIN_SCALAR_STYLE && event.tag == nil
        case YAML_SEQUENCE_START_EVENT:
            event.anchor = string(raw.data.sequence_start.anchor)
            event.tag = string(raw.data.sequence_start.tag)
        case YAML_MAPPING_START_EVENT:
            event.anchor = string(raw.data.mapping_start.anchor)
            event.tag = string(raw.data.mapping_start.tag)
        default: break
        }
        return event
    }

    private var syntaxError: CommandFailure {
        let state: yaml_parser_t = parser.pointee
        let problem: String = state.problem.map { String(cString: $0) } ?? "out of memory"
        guard state.error != YAML_READER_ERROR else {
            let line: Int = lineNumber(at: state.problem_offset, in: text)
            return Location(file: file, line: line).failure("\(problem): save the file as UTF-8 text")
        }
        var message: String = "invalid YAML: \(problem)"
        if let context = state.context.map({ String(cString: $0) }) {
            message += " \(context) from line \(state.context_mark.line + 1)"
            if context.hasSuffix("alias") { message += "; quote a text that begins with *" }
            if context.hasSuffix("token") { message += "; indent with spaces, and quote a leading @, % or `" }
        }
        return Location(file: file, line: state.problem_mark.line + 1).failure(message)
    }
}
