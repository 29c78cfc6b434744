import JSON
import Primitives
import Store

/// The encoding of messages: protobuf for gRPC, and JSON for the gateway.
package enum MessageEncoding: Sendable { case protobuf, json }

/// Reads the fields of one message in either encoding, by protobuf number and JSON name. An absent field has
/// its zero value, and unknown fields are ignored.
struct MessageReader {
    private struct WireField {
        let number: UInt64
        /// The value of a varint; nil for the other wire types.
        let varint: UInt64?
        /// The position of a length-delimited value; nil for the other wire types.
        let range: Range<Int>?
    }

    /// Fits the comparisons and operations of the largest transaction.
    private static let maxFields: Int = 2 * RangeTransaction.maxSteps
    private static let maxDepth = 40

    private var bytes: [UInt8] = []
    /// The message's position in `bytes`. Most have so few fields that searching is cheaper than an index.
    private var bounds: Range<Int> = 0..<0
    /// The numbers of the present fields, modulo 64, as bits.
    private var presence: UInt64 = 0
    /// Nil for protobuf.
    private var members: [JSONValue.Member]?
    private var depth = 0

    init(_ bytes: [UInt8], _ encoding: MessageEncoding) throws(EtcdError) {
        guard encoding == .json else {
            try self.init(protobuf: bytes, in: 0..<bytes.count, depth: 0)
            return
        }
        let value: JSONValue
        do throws(JSONError) {
            value = bytes.allSatisfy { $0 <= 32 } ? .object([]) : try JSONValue(parsing: bytes)
        } catch { throw .invalidArgument("invalid JSON: \(error)") }
        try self.init(json: value, named: "the request")
    }

    private init(json value: JSONValue, named name: @autoclosure () -> String) throws(EtcdError) {
        guard let members = value.members else { throw .invalidArgument("\(name()) must be a JSON object") }
        self.members = members
    }

    private init(protobuf bytes: [UInt8], in range: Range<Int>, depth: Int) throws(EtcdError) {
        guard depth <= Self.maxDepth else { throw .tooManyOperations }
        self.bytes = bytes
        self.depth = depth
        bounds = range
        var offset: Int = range.lowerBound
        var count: Int = 0
        while offset < range.upperBound {
            guard count < Self.maxFields else { throw .tooManyOperations }
            let field: WireField = try Self.field(in: bytes, at: &offset, end: range.upperBound)
            presence |= 1 &<< field.number
            count += 1
        }
    }

    @inline(__always)
    private static func field(in bytes: [UInt8], at offset: inout Int, end: Int) throws(EtcdError)
        -> WireField
    {
        let tag: UInt64 = try varint(in: bytes, at: &offset, end: end)
        guard tag >> 3 > 0 else { throw .badProtobuf("illegal tag 0") }
        let value: UInt64 = tag & 5 == 0 ? try varint(in: bytes, at: &offset, end: end) : 0
        let length: UInt64
        switch tag & 7 {
        case 0: length = 0
        case 1: length = 8
        case 2: length = value
        case 5: length = 4
        default: throw .badProtobuf("illegal wire type \(tag & 7)")
        }
        guard length <= end - offset else { throw .badProtobuf("unexpected EOF") }
        let range: Range<Int> = offset..<offset + Int(length)
        offset = range.upperBound
        return WireField(
            number: tag >> 3, varint: tag & 7 == 0 ? value : nil, range: tag & 7 == 2 ? range : nil)
    }

    @inline(__always)
    private static func varint(in bytes: [UInt8], at offset: inout Int, end: Int) throws(EtcdError) -> UInt64
    {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            guard offset < end else { throw .badProtobuf("unexpected EOF") }
            let byte = bytes[offset]
            offset += 1
            value |= UInt64(byte & 127) &<< UInt64(shift)
            if byte < 128 { return value }
        }
        throw .badProtobuf("integer overflow")
    }

    // MARK: Finding fields

    @inline(__always)
    private func forEachField(_ number: UInt64, _ body: (WireField) throws(EtcdError) -> Void)
        throws(EtcdError)
    {
        guard presence & (1 &<< number) != 0 else { return }
        var offset: Int = bounds.lowerBound
        while offset < bounds.upperBound {
            let field: WireField = try Self.field(in: bytes, at: &offset, end: bounds.upperBound)
            if field.number == number { try body(field) }
        }
    }

    @inline(__always) private func lastField(_ number: UInt64) throws(EtcdError) -> WireField? {
        var last: WireField?
        try forEachField(number) { last = $0 }
        return last
    }

    private func varint(_ number: UInt64) throws(EtcdError) -> UInt64 {
        guard let field = try lastField(number) else { return 0 }
        guard let value = field.varint else { throw .badProtobuf("wrong wire type for field \(number)") }
        return value
    }

    private func range(of field: WireField) throws(EtcdError) -> Range<Int> {
        guard let range = field.range else { throw .badProtobuf("wrong wire type for field \(field.number)") }
        return range
    }

    /// Finds a JSON member by its name or by the lowerCamelCase form of it.
    private func member(_ name: StaticString) -> JSONValue? {
        guard members != nil else { return nil }
        let member = name.withUTF8Buffer { name in
            members?.last { member in
                var rest = member.name.utf8.makeIterator()
                var followsUnderscore = false
                for index in name.indices {
                    let byte = unsafe name[index]
                    if byte != UInt8(ascii: "_") {
                        var next = rest.next()
                        if followsUnderscore {
                            next = next == UInt8(ascii: "_") ? rest.next() : next.map { $0 ^ 32 }
                        }
                        guard next == byte else { return false }
                    }
                    followsUnderscore = byte == UInt8(ascii: "_")
                }
                return rest.next() == nil
            }
        }
        return member?.value.isNull == false ? member?.value : nil
    }

    private func elements(_ name: StaticString) throws(EtcdError) -> [JSONValue] {
        guard let value = member(name) else { return [] }
        guard let elements = value.elements else { throw .invalidArgument("\(name) must be an array") }
        guard elements.count <= Self.maxFields else { throw .tooManyOperations }
        return elements
    }

    // MARK: Scalars

    func int64(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> Int64 {
        guard members != nil else { return Int64(bitPattern: try varint(number)) }
        guard let value = member(name) else { return 0 }
        guard let integer = value.integer ?? value.string.flatMap({ Int64($0) }) else {
            throw .invalidArgument("\(name) must be a 64-bit integer")
        }
        return integer
    }

    func uint64(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> UInt64 {
        guard members != nil else { return try varint(number) }
        guard let value = member(name) else { return 0 }
        guard let integer = value.unsigned ?? value.string.flatMap({ UInt64($0) }) else {
            throw .invalidArgument("\(name) must be an unsigned 64-bit integer")
        }
        return integer
    }

    func bool(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> Bool {
        guard members != nil else { return try varint(number) != 0 }
        guard let flag = (member(name) ?? .bool(false)).bool else {
            throw .invalidArgument("\(name) must be true or false")
        }
        return flag
    }

    func bytes(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> [UInt8] {
        guard members != nil else {
            guard let field = try lastField(number) else { return [] }
            return Array(bytes[try range(of: field)])
        }
        let text = Array(try string(number, name).utf8)
        guard let decoded = Base64.decode(text) else {
            let isDigit = { (byte: UInt8) in Base64.decode([byte, 65, 65, 65]) != nil }
            let offset = text.firstIndex { !isDigit($0) } ?? text.count / 4 * 4
            throw .invalidArgument("illegal base64 data at input byte \(offset)")
        }
        return decoded
    }

    func string(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> String {
        let text =
            members == nil
            ? String(checked: try bytes(number, name)[...]) : (member(name) ?? .string("")).string
        guard let text else { throw .invalidArgument("\(name) must be a UTF-8 string") }
        return text
    }

    func strings(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> [String] {
        var texts = try elements(name).map(\.string)
        try forEachField(number) { (field: WireField) throws(EtcdError) in
            texts.append(String(checked: bytes[try range(of: field)]))
        }
        guard !texts.contains(nil) else { throw .invalidArgument("\(name) must contain UTF-8 strings") }
        return texts.compactMap(\.self)
    }

    // MARK: Enums

    /// Reads an enum as its index in `names`; nil if it is a number without a name.
    func choice(_ number: UInt64, _ name: StaticString, of names: [String]) throws(EtcdError) -> Int? {
        guard members != nil else { return Self.index(try varint(number), in: names) }
        return try Self.index(member(name) ?? .integer(0), name, in: names)
    }

    /// Reads a repeated enum, packed or not. Numbers without a name are skipped.
    func choices(_ number: UInt64, _ name: StaticString, of names: [String]) throws(EtcdError) -> Set<Int> {
        var indices: Set<Int?> = []
        for element in try elements(name) { indices.insert(try Self.index(element, name, in: names)) }
        try forEachField(number) { (field: WireField) throws(EtcdError) in
            if let value = field.varint {
                indices.insert(Self.index(value, in: names))
                return
            }
            let packed = try range(of: field)
            var offset = packed.lowerBound
            while offset < packed.upperBound {
                indices.insert(
                    Self.index(try Self.varint(in: bytes, at: &offset, end: packed.upperBound), in: names))
            }
        }
        return Set(indices.compactMap(\.self))
    }

    private static func index(_ value: UInt64, in names: [String]) -> Int? {
        value < names.count ? Int(value) : nil
    }

    private static func index(_ value: JSONValue, _ name: StaticString, in names: [String]) throws(EtcdError)
        -> Int?
    {
        if let number = value.integer { return index(UInt64(bitPattern: number), in: names) }
        guard let index = value.string.flatMap(names.firstIndex) else {
            throw .invalidArgument("\(name) must be one of \(names.joined(separator: ", "))")
        }
        return index
    }

    // MARK: Messages

    func message(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> MessageReader? {
        if let value = member(name) { return try MessageReader(json: value, named: "\(name)") }
        guard let field = try lastField(number) else { return nil }
        return try MessageReader(protobuf: bytes, in: range(of: field), depth: depth + 1)
    }

    /// Returns the length of a repeated field.
    func count(_ number: UInt64, _ name: StaticString) throws(EtcdError) -> Int {
        guard members == nil else { return try elements(name).count }
        var count: Int = 0
        try forEachField(number) { _ in count += 1 }
        return count
    }

    func messages<Value>(
        _ number: UInt64, _ name: StaticString, _ read: (MessageReader) throws(EtcdError) -> Value
    ) throws(EtcdError) -> [Value] {
        var values: [Value] = []
        if members != nil {
            for element in try elements(name) {
                values.append(try read(MessageReader(json: element, named: "an element of \(name)")))
            }
        }
        try forEachField(number) { (field: WireField) throws(EtcdError) in
            values.append(try read(MessageReader(protobuf: bytes, in: range(of: field), depth: depth + 1)))
        }
        return values
    }
}
