import JSON

extension AsyncParley {
    /// The bytes of a key's value, a message or a task's result. A string literal is stored as UTF-8.
    public struct Value: Sendable, Hashable, ExpressibleByStringInterpolation, CustomStringConvertible {
        /// The exact bytes.
        public let bytes: [UInt8]

        init(bytes: [UInt8]) { self.bytes = bytes }

        /// Creates a value from text.
        public init(stringLiteral text: String) { bytes = Array(text.utf8) }

        /// Returns a value with this text.
        public static func text(_ text: String) -> Value { Value(stringLiteral: text) }

        /// Returns a value with these bytes, such as those of a `Data`.
        public static func binary(_ bytes: some Sequence<UInt8>) -> Value { Value(bytes: Array(bytes)) }

        /// Encodes a value as JSON. Members are sorted by name, so equal dictionaries give equal bytes.
        public static func json(_ value: some Encodable) throws -> Value {
            let encoder = JSONTreeEncoder(codingPath: [])
            try encoder.encode(value)
            var writer: JSONWriter = JSONWriter()
            encoder.write(to: &writer)
            return Value(bytes: writer.take())
        }

        /// The bytes as text, with invalid UTF-8 replaced.
        public var description: String { String(decoding: bytes, as: UTF8.self) }

        /// Decodes the bytes as JSON. Throws `DecodingError` if they do not fit the type.
        public func decode<Decoded: Decodable>(_ type: Decoded.Type = Decoded.self) throws -> Decoded {
            let json: JSONValue
            do { json = try JSONValue(parsing: bytes) } catch {
                throw DecodingError.dataCorrupted(
                    .init(codingPath: [], debugDescription: "the value is not JSON: \(error)"))
            }
            let literals: NumberLiterals = NumberLiterals(of: json, in: bytes)
            return try JSONTreeDecoder(json: json, codingPath: [], literals: literals).decode(type)
        }
    }
}
