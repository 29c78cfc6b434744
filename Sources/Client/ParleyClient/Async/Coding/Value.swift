import FoundationEssentials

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
            let encoder: JSONEncoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return Value(bytes: try StoredForms.portable(Array(encoder.encode(value)), of: value))
        }

        /// The bytes as text, with invalid UTF-8 replaced.
        public var description: String { String(decoding: bytes, as: UTF8.self) }

        /// Decodes the bytes as JSON. Throws `DecodingError` if they do not fit the type.
        public func decode<Decoded: Decodable>(_ type: Decoded.Type = Decoded.self) throws -> Decoded {
            let decoder: JSONDecoder = JSONDecoder()
            decoder.dataDecodingStrategy = .custom(StoredForms.data)
            do { return try decoder.decode(type, from: Data(bytes)) } catch let error as DecodingError {
                guard let converted = StoredForms.convertingObjects(in: bytes) else { throw error }
                return try decoder.decode(type, from: Data(converted))
            }
        }
    }
}
