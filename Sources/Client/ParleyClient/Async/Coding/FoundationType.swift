import JSON

/// The types that Foundation's JSON coders write as a string or number, instead of in their `Codable` form.
/// They are recognized by name, because this module does not link Foundation.
enum FoundationType {
    case data, url, decimal

    private static let mantissaWords: Int = 8

    init?(_ type: any Any.Type) {
        switch String(reflecting: type) {
        case "FoundationEssentials.Data": self = .data
        case "FoundationEssentials.URL": self = .url
        case "FoundationEssentials.Decimal": self = .decimal
        default: return nil
        }
    }

    /// Converts Foundation's JSON to the `Codable` form. Returns nil for any other JSON.
    func codableForm(of json: JSONValue, literal: @autoclosure () -> [UInt8]?) -> JSONValue? {
        switch (self, json) {
        case (.data, .string):
            guard var reader = try? JSONReader(json.serialized()), let bytes = try? reader.base64() else {
                return nil
            }
            return .array(bytes.map { .integer(Int64($0)) })
        case (.url, .string): return .object([.init("relative", json)])
        case (.decimal, .integer), (.decimal, .unsigned): return Self.decimalFields(json.serialized())
        case (.decimal, .double): return literal().flatMap(Self.decimalFields)
        default: return nil
        }
    }

    private static func decimalFields(_ literal: [UInt8]) -> JSONValue? {
        let parts: [Substring] = String(decoding: literal, as: UTF8.self).lowercased().split(separator: "e")
        guard let power = Int32(parts.dropFirst().first ?? "0") else { return nil }
        var exponent: Int = Int(power) - parts[0].drop { $0 != "." }.dropFirst().count
        var mantissa: UInt128 = 0
        var isFull: Bool = false
        for digit in parts[0].compactMap(\.wholeNumberValue) {
            isFull = isFull || mantissa > (UInt128.max - UInt128(digit)) / 10
            if isFull { exponent += 1 } else { mantissa = mantissa * 10 + UInt128(digit) }
        }
        while mantissa > 0, mantissa.isMultiple(of: 10), exponent < Int8.max {
            mantissa /= 10
            exponent += 1
        }
        guard let scale = Int8(exactly: mantissa == 0 ? 0 : exponent) else { return nil }
        let words: [UInt16] = (0..<mantissaWords).map { (index: Int) in
            UInt16(truncatingIfNeeded: mantissa >> (index * UInt16.bitWidth))
        }
        let length: Int = words.reversed().drop { $0 == 0 }.count
        return .object([
            .init("exponent", .integer(Int64(scale))), .init("length", .integer(Int64(length))),
            // A negative zero would mean NaN.
            .init("isNegative", .bool(length > 0 && parts[0].hasPrefix("-"))),
            .init("isCompact", .bool(length > 0)),
            .init("mantissa", .array(words.map { .integer(Int64($0)) })),
        ])
    }
}

/// The exact text of the numbers that `JSONValue` rounds. The document is read again on first use.
final class NumberLiterals {
    private let document: [UInt8]
    private let root: JSONValue
    private var byPath: [[String]: [UInt8]] = [:]

    init(of root: JSONValue, in document: [UInt8]) {
        self.root = root
        self.document = document
    }

    subscript(path: [any CodingKey]) -> [UInt8]? {
        if byPath.isEmpty, var reader = try? JSONReader(document) { try? collect(root, at: [], &reader) }
        return byPath[path.map(\.stringValue)]
    }

    private func collect(_ json: JSONValue, at path: [String], _ reader: inout JSONReader) throws {
        switch json {
        case .object(let members):
            var rest: ArraySlice<JSONValue.Member> = members[...]
            try reader.beginObject()
            while let name = try reader.nextName(), let member = rest.popFirst() {
                try collect(member.value, at: path + [name], &reader)
            }
        case .array(let elements):
            var rest: Range<Int> = elements.indices
            try reader.beginArray()
            while try reader.nextElement(), let index = rest.popFirst() {
                try collect(elements[index], at: path + ["\(index)"], &reader)
            }
        case .double: byPath[path] = try reader.raw()
        default: try reader.skip()
        }
    }
}
