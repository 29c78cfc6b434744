// What a value is made of, said once. Its bytes in the log and in rows, its JSON and the parameters of
// requests follow from one list of fields.

package import Primitives

/// A value that is a list of fields, one after the other. Its bytes are theirs.
package protocol Fielded: Coded {
    /// With every field at what it is unless it is said.
    init()
    /// Tells the fields, always in the same order, to whoever writes, reads or describes them.
    mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure)
}

/// Whoever is told the fields of a value: a writer looks at them, a reader fills them in.
package protocol Fields {
    associatedtype Failure: Error
    /// A field that people see. Whoever reads holds it to the rule, unless it is not said.
    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _ value: inout Value, _ rule: Rule, _ about: String
    ) throws(Failure)
    /// Values of one kind, in their order.
    mutating func list<Element: Fielded>(_ name: String, _ elements: inout [Element]) throws(Failure)
    /// A field that only the store knows.
    mutating func hidden<Value: Coded>(_ value: inout Value) throws(Failure)
    /// What has to hold of several fields together.
    mutating func check(_ holds: Bool, _ name: String, _ reason: String) throws(Failure)
}

extension Fields {
    package mutating func callAsFunction(
        _ name: String, _ value: inout some FieldValue, _ rule: Rule = .any
    ) throws(Failure) {
        try self(name, &value, rule, "")
    }
}

/// What may stand in a field.
package struct Rule: Sendable, Equatable {
    package enum Kind: Sendable, Equatable {
        case any
        case number(ClosedRange<Int64>)
        /// Milliseconds; a parameter says them as `30s`.
        case span(ClosedRange<Int64>)
        /// So many bytes.
        case bytes(ClosedRange<Int>)
        /// The name of a thing.
        case name
        /// The id of a lease.
        case lease
    }

    package let kind: Kind
    /// Whether a request has to say it.
    package private(set) var isNeeded = false

    package static let any = Rule(kind: .any), name = Rule(kind: .name), lease = Rule(kind: .lease)
    package static func number(_ range: ClosedRange<Int64>) -> Rule { Rule(kind: .number(range)) }
    package static func span(_ range: ClosedRange<Int64>) -> Rule { Rule(kind: .span(range)) }
    package static func bytes(_ range: ClosedRange<Int>) -> Rule { Rule(kind: .bytes(range)) }

    /// The time to live of a lease, in milliseconds: users get at least a second and at most a day.
    package static let lifetime = Rule.span(1...Limits.queueMilliseconds).asked(from: 1_000, to: 86_400_000)

    /// What requests may say, if that is less than what the store takes.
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

/// A value with a binary form.
package protocol Coded: Sendable {
    func encode(into writer: inout ByteWriter)
    init(reading reader: inout ByteReader) throws(ByteReaderError)
}

/// A value that can stand in a field which people see.
package protocol FieldValue: Coded, Equatable {
    static var shape: Shape { get }
    /// All that it can be, if these are but a few words.
    static var words: [String] { get }
    var shown: Shown { get }
    /// Nil if it does not stand for such a value.
    init?(_ shown: Shown)
}

extension FieldValue {
    package static var words: [String] { [] }
}

/// As what a field stands in JSON.
package enum Shape: Sendable { case flag, number, text, bytes, time }

/// What people see of a field.
package enum Shown: Sendable, Equatable {
    case nothing
    case flag(Bool)
    case number(Int64)
    case text(String)
    case bytes([UInt8])
    case time(WallTime)
}

extension Fielded {
    /// With some of the fields said.
    package init(_ say: (inout Self) -> Void) {
        self.init()
        say(&self)
    }
}

// MARK: - Bytes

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
