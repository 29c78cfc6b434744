// The encodings of the basic field types.

package import Primitives

extension FieldValue where Self: FixedWidthInteger {
    package static var shape: Shape { .number }
    package var shown: Shown { .number(Int64(clamping: self)) }

    package init?(_ shown: Shown) {
        guard case .number(let number) = shown else { return nil }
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
    package static var shape: Shape { .flag }
    package var shown: Shown { .flag(self) }
    package init?(_ shown: Shown) {
        guard case .flag(let flag) = shown else { return nil }
        self = flag
    }
    package func encode(into writer: inout ByteWriter) { writer.bool(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.bool() }
}

extension String: FieldValue {
    package static var shape: Shape { .text }
    package var shown: Shown { .text(self) }
    package init?(_ shown: Shown) {
        guard case .text(let text) = shown else { return nil }
        self = text
    }
    package func encode(into writer: inout ByteWriter) { writer.string(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.string() }
}

extension Array: Coded where Element: Coded {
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
    package static var shape: Shape { .bytes }
    package var shown: Shown { .bytes(self) }
    package init?(_ shown: Shown) {
        guard case .bytes(let bytes) = shown else { return nil }
        self = bytes
    }
}

extension Optional: Coded where Wrapped: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.bool(self != nil)
        self?.encode(into: &writer)
    }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self = try reader.bool() ? try Wrapped(reading: &reader) : nil
    }
}

extension Optional: FieldValue where Wrapped: FieldValue {
    package static var shape: Shape { Wrapped.shape }
    package static var words: [String] { Wrapped.words }
    package var shown: Shown { self?.shown ?? .nothing }
    package init?(_ shown: Shown) {
        guard shown != .nothing else {
            self = .none
            return
        }
        guard let value = Wrapped(shown) else { return nil }
        self = .some(value)
    }
}

extension Revision: FieldValue {
    package static var shape: Shape { .number }
    package var shown: Shown { .number(Int64(clamping: rawValue)) }
    package init?(_ shown: Shown) {
        guard let number = UInt64(shown) else { return nil }
        self.init(number)
    }
}

extension Term: Coded {}
extension LogIndex: Coded {}

extension Coded where Self: Counter {
    package func encode(into writer: inout ByteWriter) { writer.counter(self) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) { self = try reader.counter() }
}

extension WallTime: FieldValue {
    package static var shape: Shape { .time }
    package var shown: Shown { .time(self) }
    package init?(_ shown: Shown) {
        guard case .time(let time) = shown else { return nil }
        self = time
    }
    package func encode(into writer: inout ByteWriter) { writer.signed(milliseconds) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(milliseconds: try reader.signed())
    }
}

extension RequestID: Coded {
    package func encode(into writer: inout ByteWriter) {
        writer.fixed(high)
        writer.fixed(low)
    }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init(high: try reader.fixed(), low: try reader.fixed())
    }
}

/// A value that is text in the API and one or two numbers in the store.
package protocol TextValue: FieldValue, CustomStringConvertible {
    init?(_ text: String)
}

extension TextValue {
    package static var shape: Shape { .text }
    package var shown: Shown { .text(description) }
    package init?(_ shown: Shown) {
        guard case .text(let text) = shown else { return nil }
        self.init(text)
    }
}

/// An enum that is a string in the API. The raw values are part of the binary encoding and must never be
/// reused.
package protocol WordValue: FieldValue, CaseIterable, RawRepresentable where RawValue == UInt8 {
    var word: String { get }
}

extension WordValue {
    package static var shape: Shape { .text }
    package static var words: [String] { allCases.map(\.word) }
    package var word: String { "\(self)" }
    package var shown: Shown { .text(word) }
    package init?(_ shown: Shown) {
        guard let choice = Self.allCases.first(where: { $0.shown == shown }) else { return nil }
        self = choice
    }
    package func encode(into writer: inout ByteWriter) { writer.byte(rawValue) }
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let choice = Self(rawValue: try reader.byte()) else { throw .malformed }
        self = choice
    }
}

// MARK: - Enum encoding

extension ByteWriter {
    /// Writes an enum case's tag followed by its associated values.
    mutating func form<each Value: Coded>(_ number: UInt8, _ values: repeat each Value) {
        byte(number)
        repeat (each values).encode(into: &self)
    }

    /// Writes values in sequence.
    mutating func values<each Value: Coded>(_ values: repeat each Value) {
        repeat (each values).encode(into: &self)
    }
}

extension ByteReader {
    /// Reads the next value of the inferred type.
    mutating func next<Value: Coded>() throws(ByteReaderError) -> Value { try Value(reading: &self) }
}

extension ByteReader {
    /// Reads and validates a resource name.
    mutating func name() throws(ByteReaderError) -> String {
        let name = try string()
        guard Limits.isName(name) else { throw .malformed }
        return name
    }

    /// Reads a duration within the limits for queues and barriers.
    mutating func milliseconds(from least: Int64) throws(ByteReaderError) -> Int64 {
        let milliseconds = try signed()
        guard least...Limits.queueMilliseconds ~= milliseconds else { throw .malformed }
        return milliseconds
    }
}
