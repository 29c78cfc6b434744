// The encodings of the basic field types.

package import Primitives

extension FieldValue where Self: FixedWidthInteger {
    package static var fieldType: FieldType { .number }
    package var apiValue: APIValue { .number(Int64(clamping: self)) }

    package init?(_ apiValue: APIValue) {
        guard case .number(let number) = apiValue else { return nil }
        self.init(exactly: number)
    }
}

extension UInt8: FieldValue {
    package func encode(into writer: inout ByteWriter) { writer.byte(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.byte() }
}

extension UInt32: FieldValue {
    package func encode(into writer: inout ByteWriter) { writer.varint(UInt64(self)) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let number = UInt32(exactly: try reader.varint()) else { throw .malformed }
        self = number
    }
}

extension UInt64: FieldValue {
    package func encode(into writer: inout ByteWriter) { writer.varint(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.varint() }
}

/// A hash, which is shorter as eight bytes than as a varint.
package struct FixedUInt64: BinaryCodable {
    package let value: UInt64

    package init(_ value: UInt64) { self.value = value }
    package func encode(into writer: inout ByteWriter) { writer.fixed(value) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { value = try reader.fixed() }
}

/// `Int` fields are counts and must not be negative.
extension Int: FieldValue {
    package func encode(into writer: inout ByteWriter) { writer.varint(UInt64(self)) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.count() }
}

extension Int64: FieldValue {
    package func encode(into writer: inout ByteWriter) { writer.signed(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.signed() }
}

extension Bool: FieldValue {
    package static var fieldType: FieldType { .flag }
    package var apiValue: APIValue { .flag(self) }
    package init?(_ apiValue: APIValue) {
        guard case .flag(let flag) = apiValue else { return nil }
        self = flag
    }
    package func encode(into writer: inout ByteWriter) { writer.bool(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.bool() }
}

extension String: FieldValue {
    package static var fieldType: FieldType { .text }
    package var apiValue: APIValue { .text(self) }
    package init?(_ apiValue: APIValue) {
        guard case .text(let text) = apiValue else { return nil }
        self = text
    }
    package func encode(into writer: inout ByteWriter) { writer.string(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.string() }
}

extension Array: BinaryCodable where Element: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        if Element.self == UInt8.self, let bytes = self as? [UInt8] { return writer.sized(bytes) }
        writer.varint(UInt64(count))
        for element in self { element.encode(into: &writer) }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        if Element.self == UInt8.self, let bytes = [UInt8](try reader.sized()) as? [Element] {
            self = bytes
            return
        }
        self = []
        for _ in 0..<(try reader.count()) { append(try Element(reading: &reader)) }
    }
}

extension Array: FieldValue where Element == UInt8 {
    package static var fieldType: FieldType { .bytes }
    package var apiValue: APIValue { .bytes(self) }
    package init?(_ apiValue: APIValue) {
        guard case .bytes(let bytes) = apiValue else { return nil }
        self = bytes
    }
}

extension Optional: BinaryCodable where Wrapped: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        guard let self else { return writer.bool(false) }
        writer.bool(true)
        self.encode(into: &writer)
    }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self = try reader.bool() ? try Wrapped(reading: &reader) : nil
    }
}

extension Optional: FieldValue where Wrapped: FieldValue {
    package static var fieldType: FieldType { Wrapped.fieldType }
    package static var allowedValues: [String] { Wrapped.allowedValues }
    package var apiValue: APIValue { self?.apiValue ?? .null }
    package init?(_ apiValue: APIValue) {
        guard apiValue != .null else {
            self = .none
            return
        }
        guard let value = Wrapped(apiValue) else { return nil }
        self = .some(value)
    }
}

extension Revision: FieldValue {
    package static var fieldType: FieldType { .number }
    package var apiValue: APIValue { .number(Int64(clamping: rawValue)) }
    package init?(_ apiValue: APIValue) {
        guard let number = UInt64(apiValue) else { return nil }
        self.init(number)
    }
}

extension Term: BinaryCodable {}
extension LogIndex: BinaryCodable {}

extension BinaryCodable where Self: Counter {
    package func encode(into writer: inout ByteWriter) { writer.counter(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.counter() }
}

extension WallTime: FieldValue {
    package static var fieldType: FieldType { .time }
    package var apiValue: APIValue { .time(self) }
    package init?(_ apiValue: APIValue) {
        guard case .time(let time) = apiValue else { return nil }
        self = time
    }
    package func encode(into writer: inout ByteWriter) { writer.signed(milliseconds) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(milliseconds: try reader.signed())
    }
}

extension RequestID: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.fixed(high)
        writer.fixed(low)
    }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(high: try reader.fixed(), low: try reader.fixed())
    }
}

extension RowKind: BinaryCodable {}

extension RowKey: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.sized(bytes) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(bytes: [UInt8](try reader.sized()))
    }
}

/// A value, such as a message id, that is text in the API but is stored as one or two numbers.
package protocol TextValue: FieldValue, CustomStringConvertible {
    init?(_ text: String)
}

extension TextValue {
    package static var fieldType: FieldType { .text }
    package var apiValue: APIValue { .text(description) }
    package init?(_ apiValue: APIValue) {
        guard case .text(let text) = apiValue else { return nil }
        self.init(text)
    }
}

/// An enum that is a string in the API. The raw values are part of the binary encoding and must never be
/// reused.
package protocol StringEnumValue: FieldValue, CaseIterable, RawRepresentable where RawValue == UInt8 {
    var word: String { get }
}

extension StringEnumValue {
    package static var fieldType: FieldType { .text }
    package static var allowedValues: [String] { allCases.map(\.word) }
    package var word: String { "\(self)" }
    package var apiValue: APIValue { .text(word) }
    package init?(_ apiValue: APIValue) {
        guard let choice = Self.allCases.first(where: { $0.apiValue == apiValue }) else { return nil }
        self = choice
    }
}

extension BinaryCodable where Self: RawRepresentable<UInt8> {
    package func encode(into writer: inout ByteWriter) { writer.byte(rawValue) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let choice = Self(rawValue: try reader.byte()) else { throw .malformed }
        self = choice
    }
}

// MARK: - Enum encoding

extension ByteWriter {
    /// Writes an enum case's tag followed by its associated values.
    package mutating func tagged<each Value: BinaryCodable>(_ number: UInt8, _ values: repeat each Value) {
        byte(number)
        repeat (each values).encode(into: &self)
    }

    /// Writes values in sequence.
    mutating func values<each Value: BinaryCodable>(_ values: repeat each Value) {
        repeat (each values).encode(into: &self)
    }
}

extension ByteReader {
    /// Reads the next value of the inferred type.
    package mutating func next<Value: BinaryCodable>() throws(ByteReaderError) -> Value {
        try Value(reading: &self)
    }

    /// Reads an array, and rejects one of more than `maxCount` elements before it reads any.
    mutating func next<Element: BinaryCodable>(upTo maxCount: Int) throws(ByteReaderError) -> [Element] {
        var ahead: ByteReader = self
        guard try ahead.count() <= maxCount else { throw .malformed }
        return try next()
    }

    /// Reads and validates a resource name.
    mutating func name() throws(ByteReaderError) -> String {
        let name = try string()
        guard Limits.isValidName(name) else { throw .malformed }
        return name
    }
}
