// A type declares its fields once. Its binary encoding (for the Raft log and stored rows), its JSON form and
// its request parameters are all derived from that declaration.

package import Primitives

/// A value that is encoded as the sequence of its fields.
package protocol FieldCodable: BinaryCodable {
    /// Creates a value with every field at its default.
    init()
    /// Passes the fields, always in the same order, to a visitor that encodes, decodes or describes them.
    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure)
}

/// A visitor of a value's fields. An encoder reads them and a decoder sets them.
package protocol FieldVisitor {
    associatedtype Failure: Error
    /// Visits a field that is exposed in the API. A decoder validates the value against `rule`, unless the
    /// request omits the field.
    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _ value: inout Value, _ rule: FieldRule, _ hint: String
    ) throws(Failure)
    /// Visits a list of values of one type.
    mutating func list<Element: FieldCodable>(_ name: String, _ elements: inout [Element]) throws(Failure)
    /// Visits a field that is only in the binary encoding.
    mutating func hidden<Value: BinaryCodable>(_ value: inout Value) throws(Failure)
    /// Visits a stored `traceparent`, which is no parameter. The next field must be an optional.
    mutating func traceparent(_ value: inout String?) throws(Failure)
    /// Visits a flag that is encoded as the byte `tag` if it is set, and not at all otherwise. The next field
    /// must never begin with that byte.
    mutating func marker(_ tag: UInt8, _ isSet: inout Bool) throws(Failure)
    /// Checks a condition that may involve several fields. If it does not hold, a decoder rejects the field
    /// `name` with `reason`.
    mutating func check(_ holds: Bool, _ name: String, _ reason: String) throws(Failure)
    /// Returns whether optional fields follow at the end of a row. An encoder omits them unless `isNeeded`.
    func continues(if isNeeded: Bool) -> Bool
}

extension FieldVisitor {
    package mutating func callAsFunction(
        _ name: String, _ value: inout some FieldValue, _ rule: FieldRule = .any
    ) throws(Failure) {
        try self(name, &value, rule, "")
    }

    package mutating func traceparent(_: inout String?) throws(Failure) {}
    package mutating func marker(_: UInt8, _: inout Bool) throws(Failure) {}
    package func continues(if isNeeded: Bool) -> Bool { isNeeded }

    /// Checks a condition on fields that are only in the binary encoding.
    mutating func check(_ holds: Bool) throws(Failure) { try check(holds, "", "is malformed") }

    package mutating func hidden(_ a: inout some BinaryCodable, _ b: inout some BinaryCodable) throws(Failure)
    {
        try hidden(&a)
        try hidden(&b)
    }

    package mutating func hidden(
        _ a: inout some BinaryCodable, _ b: inout some BinaryCodable, _ c: inout some BinaryCodable
    ) throws(Failure) {
        try hidden(&a, &b)
        try hidden(&c)
    }

    package mutating func hidden(
        _ a: inout some BinaryCodable, _ b: inout some BinaryCodable, _ c: inout some BinaryCodable,
        _ d: inout some BinaryCodable
    ) throws(Failure) {
        try hidden(&a, &b)
        try hidden(&c, &d)
    }
}

/// The validation rule of a field.
package struct FieldRule: Sendable, Equatable {
    package enum Kind: Sendable, Equatable {
        case any
        case number(ClosedRange<Int64>)
        /// A duration in milliseconds. Query parameters give it in a format such as `30s`.
        case duration(ClosedRange<Int64>)
        /// A string or bytes with a length in this range.
        case bytes(ClosedRange<Int>)
        /// A resource name.
        case name
        /// A lease id.
        case lease
    }

    package let kind: Kind
    /// Whether a request must supply the field.
    package private(set) var isRequired = false

    package static let any = FieldRule(kind: .any), name = FieldRule(kind: .name),
        lease = FieldRule(kind: .lease)
    package static func number(_ range: ClosedRange<Int64>) -> FieldRule { FieldRule(kind: .number(range)) }
    package static func duration(_ range: ClosedRange<Int64>) -> FieldRule {
        FieldRule(kind: .duration(range))
    }
    package static func bytes(_ range: ClosedRange<Int>) -> FieldRule { FieldRule(kind: .bytes(range)) }

    /// The time to live of a lease in milliseconds. Requests may specify one second to one day.
    package static let lifetime = FieldRule.duration(1...Limits.queueMilliseconds).limitingRequests(
        from: 1_000, to: 86_400_000)

    /// The range that requests may specify, if it is narrower than the range that the store accepts.
    package private(set) var requestRange: ClosedRange<Int64>?

    package func limitingRequests(from minimum: Int64, to maximum: Int64 = Limits.queueMilliseconds)
        -> FieldRule
    {
        var rule = self
        rule.requestRange = minimum...maximum
        return rule
    }

    package var required: FieldRule {
        var rule = self
        rule.isRequired = true
        return rule
    }

    package func allows(_ apiValue: APIValue) -> Bool {
        switch (kind, apiValue) {
        case (.number(let range), .number(let number)), (.duration(let range), .number(let number)):
            range ~= number
        case (.bytes(let range), .text(let text)): range ~= text.utf8.count
        case (.bytes(let range), .bytes(let bytes)): range ~= bytes.count
        case (.name, .text(let text)): Limits.isValidName(text)
        case (.lease, .text(let text)): Limits.isValidLeaseID(text)
        default: apiValue == .null || kind == .any
        }
    }
}

/// A value with a binary encoding.
///
/// A struct declares its layout with ``FieldCodable``. An enum writes each case with `tagged` and reads it
/// with `next`. Only single values, containers and the paths of keys call the writer and reader themselves.
package protocol BinaryCodable: Sendable {
    func encode(into writer: inout ByteWriter)
    init(reading reader: inout ByteReader) throws(ByteReaderError)
}

/// A type that can be used for a field that is exposed in the API.
package protocol FieldValue: BinaryCodable, Equatable {
    static var fieldType: FieldType { get }
    /// All possible values of a string enum. Empty for other types.
    static var allowedValues: [String] { get }
    var apiValue: APIValue { get }
    /// Converts an API value. Returns nil if it is not valid for this type.
    init?(_ apiValue: APIValue)
}

extension FieldValue {
    package static var allowedValues: [String] { [] }
}

/// The type of a field in JSON.
package enum FieldType: Sendable { case flag, number, text, bytes, time }

/// The value of a field as it appears in the API.
package enum APIValue: Sendable, Equatable {
    case null
    case flag(Bool)
    case number(Int64)
    case text(String)
    case bytes([UInt8])
    case time(WallTime)
}

extension FieldCodable {
    /// Creates a default value and lets the closure set some fields.
    package init(_ configure: (inout Self) -> Void) {
        self.init()
        configure(&self)
    }
}

// MARK: - Binary encoding

extension FieldCodable {
    package func encode(into writer: inout ByteWriter) {
        var copy = self
        copy.fields(&writer)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init()
        try fields(&reader)
    }
}

/// No optional starts with this byte, so an absent `traceparent` needs no space and keeps the older format.
private let traceparentTag: UInt8 = 2

extension ByteWriter: FieldVisitor {
    package typealias Failure = Never

    package mutating func traceparent(_ value: inout String?) {
        if let value { tagged(traceparentTag, value) }
    }

    package mutating func callAsFunction(
        _: String, _ value: inout some FieldValue, _: FieldRule, _: String
    ) { value.encode(into: &self) }

    package mutating func list(_: String, _ elements: inout [some FieldCodable]) {
        varint(UInt64(elements.count))
        for element in elements { element.encode(into: &self) }
    }

    package mutating func hidden(_ value: inout some BinaryCodable) { value.encode(into: &self) }

    package mutating func marker(_ tag: UInt8, _ isSet: inout Bool) { if isSet { byte(tag) } }

    package mutating func check(_: Bool, _: String, _: String) {}
}

extension ByteReader: FieldVisitor {
    package typealias Failure = ByteReaderError

    package func continues(if _: Bool) -> Bool { !isAtEnd }

    package mutating func traceparent(_ value: inout String?) throws(ByteReaderError) {
        guard rest.first == traceparentTag else { return }
        _ = try byte()
        value = try name()
    }

    package mutating func callAsFunction<Value: FieldValue>(
        _: String, _ value: inout Value, _ rule: FieldRule, _: String
    ) throws(ByteReaderError) {
        let defaultValue = value
        value = try Value(reading: &self)
        if rule.kind == .any || value == defaultValue && !rule.isRequired { return }
        guard rule.allows(value.apiValue) else { throw .malformed }
    }

    package mutating func list<Element: FieldCodable>(
        _: String, _ elements: inout [Element]
    ) throws(ByteReaderError) {
        elements = []
        for _ in 0..<(try count()) { elements.append(try Element(reading: &self)) }
    }

    package mutating func hidden<Value: BinaryCodable>(_ value: inout Value) throws(ByteReaderError) {
        value = try Value(reading: &self)
    }

    package mutating func marker(_ tag: UInt8, _ isSet: inout Bool) throws(ByteReaderError) {
        isSet = rest.first == tag
        if isSet { _ = try byte() }
    }

    package mutating func check(
        _ holds: Bool, _: String, _: String
    ) throws(ByteReaderError) {
        guard holds else { throw .malformed }
    }
}
