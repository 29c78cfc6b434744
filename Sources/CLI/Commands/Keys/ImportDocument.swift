import CLISupport
import JSON

/// Converts a file that is one JSON document to import lines: an array of Parley's entries, the array of
/// `consul kv export`, or the object of `etcdctl get -w json`.
struct ImportDocument {
    enum Entry {
        case line([UInt8])
        case rejected(String)
    }

    /// Unlike NDJSON, a document is held in memory.
    static let maxBytes = 256 << 20
    /// The number of leading bytes that are examined to recognise a document.
    private static let headBytes = 1_024

    private(set) var entries: [Entry] = []
    /// The line on which each entry begins.
    private(set) var lines: [Int] = []
    private var lastOffset: Int = 0
    /// What the import leaves out, although it stores the keys.
    private(set) var warning: String?

    /// Whether the head may be too short for a byte order mark and `{"header"`. No valid line is that short,
    /// so the lines of a slow pipe are not held back.
    static func needsMore(than head: [UInt8]) -> Bool {
        head.count < headBytes && head.count { $0 > 32 } < 12
    }

    /// Whether a file that starts with these bytes is a document, and not NDJSON.
    static func matches(_ head: [UInt8]) -> Bool {
        let text = head.prefix(headBytes).filter { $0 > 32 }
        return ["[", "{\"header\"", "{\"kvs\"", "{\"count\""].contains { text.starts(with: $0.utf8) }
    }

    /// Parses the whole file, so that nothing is imported from a truncated one.
    init(_ bytes: [UInt8], name: String) throws(CommandFailure) {
        guard bytes.count <= Self.maxBytes else {
            throw CommandFailure(
                .failure,
                "\(name) is a JSON document of more than \(Self.maxBytes >> 20) MiB: split it by prefix")
        }
        var isKeysOnly = false
        do throws(JSONError) {
            var reader = try JSONReader(bytes)
            if try reader.peek() == .array {
                try reader.beginArray()
                while try reader.nextElement() {
                    try recordLine(at: &reader, in: bytes)
                    add(element: try reader.raw())
                }
            } else {
                isKeysOnly = try readRangeResponse(&reader, bytes) == 0 && !entries.isEmpty
            }
            try reader.finish()
        } catch {
            let line: Int = lineNumber(at: error.offset, in: bytes)
            throw CommandFailure(
                .failure, "\(name) is not valid JSON: line \(line): \(error); nothing was imported")
        }
        // etcd omits empty values, so such a file would erase the values of existing keys.
        guard !isKeysOnly else {
            throw CommandFailure(.failure, "\(name) has no values: run etcdctl get without --keys-only")
        }
    }

    private mutating func recordLine(at reader: inout JSONReader, in bytes: [UInt8]) throws(JSONError) {
        _ = try reader.peek()
        lines.append((lines.last ?? 1) + bytes[lastOffset..<reader.offset].count { $0 == UInt8(ascii: "\n") })
        lastOffset = reader.offset
    }

    private mutating func add(element text: [UInt8]) {
        // Only Consul's entries have flags, and their values are in Base64.
        guard let element = try? JSONValue(parsing: text), let flags = element["flags"],
            let members = element.members
        else {
            // Serializing the element could round its numbers.
            return entries.append(.line(text.filter { $0 != UInt8(ascii: "\n") }))
        }
        var converted: [JSONValue.Member] = members.filter { $0.name != "flags" }.map {
            $0.name == "value" ? JSONValue.Member("value_b64", $0.value) : $0
        }
        if flags.unsigned != 0 { converted.append(JSONValue.Member("consul_flags", flags)) }
        entries.append(.line(JSONValue.object(converted).serialized()))
    }

    /// Reads etcd's `RangeResponse`, and returns the number of keys that have a value.
    private mutating func readRangeResponse(_ reader: inout JSONReader, _ bytes: [UInt8]) throws(JSONError)
        -> Int
    {
        var values = 0
        try reader.beginObject()
        while let name = try reader.nextName() {
            switch name {
            case "kvs":
                try reader.beginArray()
                while try reader.nextElement() {
                    try recordLine(at: &reader, in: bytes)
                    let pair = try reader.value()
                    if pair["value"] != nil { values += 1 }
                    entries.append(Self.entry(fromEtcd: pair))
                }
            case "more":
                if try reader.bool() { warning = "etcd has more keys: the file was written with --limit" }
            default: try reader.skip()
            }
        }
        return values
    }

    private static func entry(fromEtcd pair: JSONValue) -> Entry {
        guard let key = pair["key"] else { return .rejected("the entry has no key") }
        guard pair["lease"] == nil || pair["lease"]?.integer == 0 else {
            return .rejected(
                "the key has an etcd lease whose TTL is not in the file, so it would never expire")
        }
        let members: [JSONValue.Member] = [
            .init("key_b64", key), .init("value_b64", pair["value"] ?? .string("")),
        ]
        return .line(JSONValue.object(members).serialized())
    }
}
