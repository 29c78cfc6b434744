// A type declares its fields once. Its binary encoding in the log and in rows, its JSON and its request
// parameters are all derived from that declaration.

package import Primitives

/// A value that is encoded as the sequence of its fields.
package protocol Fielded: Coded {
    /// Creates a value with every field at its default.
    init()
    /// Passes the fields, always in the same order, to a visitor that encodes, decodes or describes them.
    mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure)
}

/// A visitor of a value's fields. An encoder reads them and a decoder sets them.
package protocol Fields {
    associatedtype Failure: Error
    /// Visits a field that is exposed in the API. A decoder validates it against the rule, unless it is
    /// omitted.
    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _ value: inout Value, _ rule: Rule, _ about: String
    ) throws(Failure)
    /// Visits a list of values of one type.
    mutating func list<Element: Fielded>(_ name: String, _ elements: inout [Element]) throws(Failure)
    /// Visits a field that is only in the binary encoding.
    mutating func hidden<Value: Coded>(_ value: inout Value) throws(Failure)
    /// Validates a condition on several fields.
    mutating func check(_ holds: Bool, _ name: String, _ reason: String) throws(Failure)
}

extension Fields {
    package mutating func callAsFunction(
        _ name: String, _ value: inout some FieldValue, _ rule: Rule = .any
    ) throws(Failure) {
        try self(name, &value, rule, "")
    }
}

/// The validation rule of a field.
package struct Rule: Sendable, Equatable {
    package enum Kind: Sendable, Equatable {
        case any
        case number(ClosedRange<Int64>)
        /// A duration in milliseconds. Parameters use a format such as `30s`.
        case span(ClosedRange<Int64>)
        /// A string or bytes with a length in this range.
        case bytes(ClosedRange<Int>)
        /// A resource name.
        case name
        /// A lease id.
        case lease
    }

    package let kind: Kind
    /// Whether a request must supply the field.
    package private(set) var isNeeded = false

    package static let any = Rule(kind: .any), name = Rule(kind: .name), lease = Rule(kind: .lease)
    package static func number(_ range: ClosedRange<Int64>) -> Rule { Rule(kind: .number(range)) }
    package static func span(_ range: ClosedRange<Int64>) -> Rule { Rule(kind: .span(range)) }
    package static func bytes(_ range: ClosedRange<Int>) -> Rule { Rule(kind: .bytes(range)) }

    /// The time to live of a lease in milliseconds. Requests may specify one second to one day.
    package static let lifetime = Rule.span(1...Limits.queueMilliseconds).asked(from: 1_000, to: 86_400_000)

    /// The range that requests may specify, if it is narrower than the range that the store accepts.
    package private(set) var asked: ClosedRange<Int64>?

    package func asked(from least: Int64, to most: Int64 = Limits.queueMilliseconds) -> Rule {
        var rule = self
        rule.asked = least...most
        return rule
    }

    package var needed: Rule {
        var rule = self
        rule.isNeeded = true
        return rule
    }

    package func allows(_ shown: Shown) -> Bool {
        switch (kind, shown) {
        case (.number(let range), .number(let number)), (.span(let range), .number(let number)):
            range ~= number
        case (.bytes(let range), .text(let text)): range ~= text.utf8.count
        case (.bytes(let range), .bytes(let bytes)): range ~= bytes.count
        case (.name, .text(let text)): Limits.isName(text)
        case (.lease, .text(let text)): Limits.isLeaseID(text)
        default: shown == .nothing || kind == .any
        }
    }
}

/// A value with a binary encoding.
package protocol Coded: Sendable {
    func encode(into writer: inout ByteWriter)
    init(reading reader: inout ByteReader) throws(ByteReaderError)
}

/// A type that can be used for a field that is exposed in the API.
package protocol FieldValue: Coded, Equatable {
    static var shape: Shape { get }
    /// All possible values of a string enum. Empty for other types.
    static var words: [String] { get }
    var shown: Shown { get }
    /// Converts an API value. Returns nil if it is not valid for this type.
    init?(_ shown: Shown)
}

extension FieldValue {
    package static var words: [String] { [] }
}

/// The type of a field in JSON.
package enum Shape: Sendable { case flag, number, text, bytes, time }

/// The value of a field as it appears in the API.
package enum Shown: Sendable, Equatable {
    case nothing
    case flag(Bool)
    case number(Int64)
    case text(String)
    case bytes([UInt8])
    case time(WallTime)
}

extension Fielded {
    /// Creates a default value and lets the closure set some fields.
    package init(_ say: (inout Self) -> Void) {
        self.init()
        say(&self)
    }
}

// MARK: - Binary encoding

extension Fielded {
    package func encode(into writer: inout ByteWriter) {
        var copy = self
        copy.fields(&writer)
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        self.init()
        try fields(&reader)
    }
}

extension ByteWriter: Fields {
    package typealias Failure = Never

    package mutating func callAsFunction(
        _: String, _ value: inout some FieldValue, _: Rule, _: String
    ) { value.encode(into: &self) }

    package mutating func list(_: String, _ elements: inout [some Fielded]) {
        varint(UInt64(elements.count))
        for element in elements { element.encode(into: &self) }
    }

    package mutating func hidden(_ value: inout some Coded) { value.encode(into: &self) }

    package mutating func check(_: Bool, _: String, _: String) {}
}

extension ByteReader: Fields {
    package typealias Failure = ByteReaderError

    package mutating func callAsFunction<Value: FieldValue>(
        _: String, _ value: inout Value, _ rule: Rule, _: String
    ) throws(ByteReaderError) {
        let unsaid = value
        value = try Value(reading: &self)
        if rule.kind == .any || value == unsaid && !rule.isNeeded { return }
        guard rule.allows(value.shown) else { throw .malformed }
    }

    package mutating func list<Element: Fielded>(
        _: String, _ elements: inout [Element]
    ) throws(ByteReaderError) {
        elements = []
        for _ in 0..<(try count()) { elements.append(try Element(reading: &self)) }
    }

    package mutating func hidden<Value: Coded>(_ value: inout Value) throws(ByteReaderError) {
        value = try Value(reading: &self)
    }

    package mutating func check(
        _ holds: Bool, _: String, _: String
    ) throws(ByteReaderError) {
        guard holds else { throw .malformed }
    }
}
