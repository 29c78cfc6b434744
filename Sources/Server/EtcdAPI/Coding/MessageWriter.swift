import JSON
package import Primitives
import Store

/// The header of every response.
package struct ResponseHeader: Sendable {
    package var cluster: UInt64 = 0, member: UInt64 = 0, term: UInt64 = 0
    package var revision: Revision

    package init(revision: Revision) { self.revision = revision }

    func at(_ revision: Revision) -> ResponseHeader {
        var header = self
        header.revision = revision
        return header
    }
}

/// Writes a message in either encoding, by protobuf number and JSON name. Zero values are omitted.
struct MessageWriter {
    private var output: [UInt8] = []
    private let isJSON: Bool

    static func encode(
        _ encoding: MessageEncoding, capacity: Int = 0, _ fields: (inout MessageWriter) -> Void
    ) -> [UInt8] {
        var writer = MessageWriter(isJSON: encoding == .json)
        writer.output.reserveCapacity(writer.isJSON ? 192 + capacity * 3 / 2 : 96 + capacity)
        if writer.isJSON { writer.object(fields) } else { fields(&writer) }
        return writer.output
    }

    private mutating func append(_ text: StaticString) {
        text.withUTF8Buffer { unsafe output.append(contentsOf: $0) }
    }

    private mutating func varint(_ value: UInt64) {
        var value = value
        while value >= 128 {
            output.append(UInt8(truncatingIfNeeded: value) | 128)
            value >>= 7
        }
        output.append(UInt8(value))
    }

    private mutating func begin(_ number: UInt64, _ name: StaticString, isDelimited: Bool) {
        guard isJSON else { return varint(number << 3 | (isDelimited ? 2 : 0)) }
        append(output.last == UInt8(ascii: "{") ? "\"" : ",\"")
        append(name)
        append("\":")
    }

    private mutating func withJSON(_ body: (inout JSONWriter) -> Void) {
        var taken: [UInt8] = []
        swap(&taken, &output)
        var json = JSONWriter(continuing: consume taken)
        body(&json)
        output = json.take()
    }

    // MARK: Scalars

    mutating func int64(_ number: UInt64, _ name: StaticString, _ value: Int64) {
        guard value != 0 else { return }
        begin(number, name, isDelimited: false)
        if isJSON {
            output.append(contentsOf: "\"\(value)\"".utf8)
        } else {
            varint(UInt64(bitPattern: value))
        }
    }

    mutating func uint64(_ number: UInt64, _ name: StaticString, _ value: UInt64) {
        guard value != 0 else { return }
        begin(number, name, isDelimited: false)
        guard isJSON else { return varint(value) }
        append("\"")
        withJSON { $0.number(value) }
        append("\"")
    }

    /// Unlike 64-bit integers, these are numbers in JSON.
    mutating func uint32(_ number: UInt64, _ name: StaticString, _ value: UInt32) {
        guard value != 0 else { return }
        begin(number, name, isDelimited: false)
        if isJSON { withJSON { $0.number(value) } } else { varint(UInt64(value)) }
    }

    mutating func bool(_ number: UInt64, _ name: StaticString, _ value: Bool) {
        guard value else { return }
        begin(number, name, isDelimited: false)
        if isJSON { append("true") } else { varint(1) }
    }

    mutating func choice(_ number: UInt64, _ name: StaticString, _ index: Int, of names: [String]) {
        guard index != 0 else { return }
        begin(number, name, isDelimited: false)
        if isJSON { text(names[index]) } else { varint(UInt64(index)) }
    }

    mutating func bytes(_ number: UInt64, _ name: StaticString, _ value: [UInt8]) {
        guard !value.isEmpty else { return }
        begin(number, name, isDelimited: true)
        data(value)
    }

    mutating func string(_ number: UInt64, _ name: StaticString, _ value: String) {
        guard !value.isEmpty else { return }
        begin(number, name, isDelimited: true)
        text(value)
    }

    private mutating func data(_ value: [UInt8]) {
        guard !isJSON else { return withJSON { $0.base64(value[...]) } }
        varint(UInt64(value.count))
        output.append(contentsOf: value)
    }

    private mutating func text(_ value: String) {
        if isJSON { withJSON { $0.string(value) } } else { data(Array(value.utf8)) }
    }

    // MARK: Messages and lists

    private mutating func object(_ fields: (inout MessageWriter) -> Void) {
        guard !isJSON else {
            append("{")
            fields(&self)
            return append("}")
        }
        // Most lengths fit in one byte. For the others, the content is moved.
        output.append(0)
        let start = output.count
        fields(&self)
        var length = output.count - start
        var extraBytes = 0
        while length >> (7 * (extraBytes + 1)) > 0 { extraBytes += 1 }
        if extraBytes > 0 { output.insert(contentsOf: repeatElement(0, count: extraBytes), at: start) }
        for index in 0...extraBytes {
            output[start - 1 + index] = UInt8(length & 127) | (index < extraBytes ? 128 : 0)
            length >>= 7
        }
    }

    mutating func message(_ number: UInt64, _ name: StaticString, _ fields: (inout MessageWriter) -> Void) {
        begin(number, name, isDelimited: true)
        object(fields)
    }

    private mutating func list(
        _ number: UInt64, _ name: StaticString, count: Int, _ element: (inout MessageWriter, Int) -> Void
    ) {
        for index in 0..<count {
            if !isJSON || index == 0 { begin(number, name, isDelimited: true) }
            if isJSON { append(index == 0 ? "[" : ",") }
            element(&self, index)
        }
        if isJSON, count > 0 { append("]") }
    }

    mutating func messages<Element>(
        _ number: UInt64, _ name: StaticString, _ elements: [Element],
        _ fields: (inout MessageWriter, Element) -> Void
    ) {
        list(number, name, count: elements.count) { writer, index in
            writer.object { fields(&$0, elements[index]) }
        }
    }

    mutating func strings(_ number: UInt64, _ name: StaticString, _ values: [String]) {
        list(number, name, count: values.count) { $0.text(values[$1]) }
    }

    mutating func byteStrings(_ number: UInt64, _ name: StaticString, _ values: [[UInt8]]) {
        list(number, name, count: values.count) { $0.data(values[$1]) }
    }

    // MARK: Shared messages

    mutating func header(_ header: ResponseHeader) {
        message(1, "header") { fields in
            fields.uint64(1, "cluster_id", header.cluster)
            fields.uint64(2, "member_id", header.member)
            fields.uint64(3, "revision", header.revision.rawValue)
            fields.uint64(4, "raft_term", header.term)
        }
    }

    /// Writes the fields of a `KeyValue`.
    mutating func keyValue(_ row: Row, withValue: Bool = true) {
        unsafe row.withKey { unsafe stored(1, "key", $0) }
        uint64(2, "create_revision", row.createRevision.rawValue)
        uint64(3, "mod_revision", row.modRevision.rawValue)
        uint64(4, "version", row.version)
        if withValue { unsafe row.withValue { unsafe stored(5, "value", $0) } }
        // A tombstone's lease is the cause of the deletion, which etcd does not report.
        if row.version > 0, let lease = row.lease { int64(6, "lease", LeaseNumber.number(of: lease)) }
    }

    private mutating func stored(_ number: UInt64, _ name: StaticString, _ value: UnsafeRawBufferPointer) {
        guard !isJSON, value.count > 0 else { return unsafe bytes(number, name, [UInt8](value)) }
        begin(number, name, isDelimited: true)
        varint(UInt64(value.count))
        unsafe output.append(contentsOf: value)
    }
}
