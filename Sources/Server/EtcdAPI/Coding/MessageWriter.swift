import JSON
package import Primitives
import Store

/// The header of every response.
package struct ResponseHeader: Sendable, Equatable {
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
    private static let maxNumberBytes: Int = 20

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
        if value < 128 { return output.append(UInt8(value)) }
        output.append(atMost: ByteBuilder.maxVarintCount) { $0.varint(value) }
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
        guard isJSON else { return output.append(atMost: Self.maxNumberBytes) { $0.field(number, value) } }
        begin(number, name, isDelimited: false)
        append("\"")
        withJSON { $0.number(value) }
        append("\"")
    }

    private typealias Number = (number: UInt64, name: StaticString, value: UInt64)

    /// Writes three fields, in protobuf for the cost of one.
    @inline(__always) private mutating func numbers(_ first: Number, _ second: Number, _ third: Number) {
        guard !isJSON else {
            for field in [first, second, third] { uint64(field.number, field.name, field.value) }
            return
        }
        output.append(atMost: 3 * Self.maxNumberBytes) {
            $0.field(first.number, first.value)
            $0.field(second.number, second.value)
            $0.field(third.number, third.value)
        }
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

    /// `minBytes` must not exceed the size of the fields.
    private mutating func object(minBytes: Int = 0, _ fields: (inout MessageWriter) -> Void) {
        guard !isJSON else {
            append("{")
            fields(&self)
            return append("}")
        }
        // The content is moved only if its length takes more bytes than `minBytes` does.
        let position: Int = output.count
        let reserved: Int = Self.varintBytes(minBytes)
        for _ in 0..<reserved { output.append(0) }
        fields(&self)
        var length: Int = output.count - position - reserved
        let needed: Int = Self.varintBytes(length)
        precondition(needed >= reserved, "a message is smaller than declared")
        if needed > reserved {
            output.insert(contentsOf: repeatElement(0, count: needed - reserved), at: position)
        }
        for index in 0..<needed {
            output[position + index] = UInt8(length & 127) | (length > 127 ? 128 : 0)
            length >>= 7
        }
    }

    private static func varintBytes(_ value: Int) -> Int {
        (Int.bitWidth - (value | 1).leadingZeroBitCount + 6) / 7
    }

    mutating func message(
        _ number: UInt64, _ name: StaticString, minBytes: Int = 0, _ fields: (inout MessageWriter) -> Void
    ) {
        begin(number, name, isDelimited: true)
        object(minBytes: minBytes, fields)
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

    mutating func messages<Elements: RandomAccessCollection>(
        _ number: UInt64, _ name: StaticString, _ elements: Elements,
        minBytes: (Elements.Element) -> Int = { _ in 0 },
        _ fields: (inout MessageWriter, Elements.Element) -> Void
    ) {
        list(number, name, count: elements.count) { writer, offset in
            let element: Elements.Element = elements[elements.index(elements.startIndex, offsetBy: offset)]
            writer.object(minBytes: minBytes(element)) { fields(&$0, element) }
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
            fields.numbers(
                (1, "cluster_id", header.cluster), (2, "member_id", header.member),
                (3, "revision", header.revision.rawValue))
            fields.uint64(4, "raft_term", header.term)
        }
    }

    /// Writes the fields of a `KeyValue`.
    mutating func keyValue(_ row: Row, withValue: Bool = true) {
        unsafe row.withKey { unsafe stored(1, "key", $0) }
        numbers(
            (2, "create_revision", row.createRevision.rawValue),
            (3, "mod_revision", row.modRevision.rawValue), (4, "version", row.version))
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

extension ByteBuilder {
    /// Writes a protobuf integer field, unless it is zero.
    @inline(__always) fileprivate mutating func field(_ number: UInt64, _ value: UInt64) {
        guard value != 0 else { return }
        varint(number << 3)
        varint(value)
    }
}
