import FoundationEssentials
import JSON
import Primitives

/// Bridges Foundation's JSON coders and the values of releases up to 0.5.0. Those stored some `Data`, `URL`
/// and `Decimal` values in their `Codable` form, which `JSONDecoder` does not accept.
enum StoredForms {
    /// Bypasses the decoder's special treatment of a type.
    private struct CodableForm<Wrapped: Decodable>: Decodable {
        let value: Wrapped
        init(from decoder: any Decoder) throws { value = try Wrapped(from: decoder) }
    }

    /// Decodes base 64, or an array of bytes.
    @Sendable static func data(from decoder: any Decoder) throws -> Data {
        guard let text = try? String(from: decoder) else { return try Data(from: decoder) }
        guard let bytes = Base64.decode(text.utf8) else {
            throw DecodingError.dataCorrupted(
                .init(codingPath: decoder.codingPath, debugDescription: "the string is not base 64"))
        }
        return Data(bytes)
    }

    /// Replaces the objects of URLs and decimals with strings and numbers. Returns nil if there is none.
    static func convertingObjects(in json: [UInt8]) -> [UInt8]? {
        var result: [UInt8] = []
        var copied: Int = 0
        do {
            var reader: JSONReader = try JSONReader(json)
            try forEachScalar(&reader) { (range: Range<Int>, scalar: [UInt8]) in
                result += json[copied..<range.lowerBound] + scalar
                copied = range.upperBound
            }
        } catch { return nil }
        return copied == 0 ? nil : result + json[copied...]
    }

    private static func forEachScalar(_ reader: inout JSONReader, _ found: (Range<Int>, [UInt8]) -> Void)
        throws
    {
        switch try reader.peek() {
        case .array:
            try reader.beginArray()
            while try reader.nextElement() { try forEachScalar(&reader, found) }
        case .object:
            var ahead: JSONReader = reader
            if let scalar = try? scalar(for: ahead.raw()) {
                found(reader.offset..<ahead.offset, scalar)
                reader = ahead
                return
            }
            try reader.beginObject()
            while try reader.nextName() != nil { try forEachScalar(&reader, found) }
        default: try reader.skip()
        }
    }

    private static func scalar(for object: [UInt8]) throws -> [UInt8]? {
        func convert<Wrapped: Codable>(_ type: Wrapped.Type) throws -> [UInt8] {
            let form: CodableForm<Wrapped> = try JSONDecoder().decode(CodableForm.self, from: Data(object))
            return Array(try JSONEncoder().encode(form.value))
        }
        switch try JSONValue(parsing: object).members?.map(\.name).sorted() ?? [] {
        case ["relative"], ["base", "relative"]: return try convert(URL.self)
        case ["exponent", "isCompact", "isNegative", "length", "mantissa"]: return try convert(Decimal.self)
        default: return nil
        }
    }

    /// Adds a fraction to each integer beyond 64 bits, which Parley's own parser rejects. Also finds the
    /// `NaN` that `JSONEncoder` writes for such a decimal.
    static func portable(_ encoded: [UInt8], of value: any Encodable) throws -> [UInt8] {
        var json: [UInt8] = encoded
        while true {
            do throws(JSONError) {
                _ = try JSONValue(parsing: json)
                return json
            } catch {
                guard error.reason == .numberOutOfRange else {
                    throw EncodingError.invalidValue(
                        value, .init(codingPath: [], debugDescription: "the value has no JSON form: \(error)")
                    )
                }
                let digits: ArraySlice<UInt8> = json[(error.offset + 1)...].prefix { (48...57).contains($0) }
                json.insert(contentsOf: ".0".utf8, at: digits.endIndex)
            }
        }
    }
}
