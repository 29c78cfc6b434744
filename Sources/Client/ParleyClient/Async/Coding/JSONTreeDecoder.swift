import JSON

/// Decodes one JSON value. Foundation's decoder is not used, because the server links this module.
struct JSONTreeDecoder: Decoder, SingleValueDecodingContainer {
    let json: JSONValue
    let codingPath: [any CodingKey]
    let literals: NumberLiterals
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard let members = json.members else { throw mismatch([String: Any].self) }
        var values: [String: JSONValue] = [:]
        for member in members { values[member.name] = member.value }
        return KeyedDecodingContainer(Keyed(values: values, codingPath: codingPath, literals: literals))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard let elements = json.elements else { throw mismatch([Any].self) }
        return Unkeyed(elements: elements, codingPath: codingPath, literals: literals)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }
    func decodeNil() -> Bool { json.isNull }

    func decode<Decoded: Decodable>(_ type: Decoded.Type) throws -> Decoded {
        guard let value = try load(type), let decoded = value as? Decoded else { throw mismatch(type) }
        return decoded
    }

    // Inlining would compile this again for each of the containers' many primitive types.
    @inline(never) private func load(_ type: any Decodable.Type) throws -> (any Decodable)? {
        if type == String.self { return json.string }
        if type == Bool.self { return json.bool }
        if type == Double.self { return json.double }
        if type == Float.self { return json.double.flatMap { Float($0).isFinite ? Float($0) : nil } }
        guard let integer = type as? any (FixedWidthInteger & Decodable).Type else {
            // Earlier releases stored the `Codable` form, which is still accepted.
            let form: JSONValue =
                FoundationType(type)?.codableForm(of: json, literal: literals[codingPath]) ?? json
            return .some(try type.init(from: Self(json: form, codingPath: codingPath, literals: literals)))
        }
        switch json {
        case .integer(let number): return integer.init(exactly: number)
        case .unsigned(let number): return integer.init(exactly: number)
        // Larger numbers may have been rounded.
        case .double(let number) where abs(number) < 0x1p53: return integer.init(exactly: number)
        default: return nil
        }
    }

    private func mismatch(_ type: any Any.Type) -> DecodingError {
        let context = DecodingError.Context(
            codingPath: codingPath, debugDescription: "the JSON value does not fit \(type)")
        return json.isNull ? .valueNotFound(type, context) : .typeMismatch(type, context)
    }

    private struct Keyed<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let values: [String: JSONValue]
        let codingPath: [any CodingKey]
        let literals: NumberLiterals
        var allKeys: [Key] { values.keys.compactMap { Key(stringValue: $0) } }

        func contains(_ key: Key) -> Bool { values[key.stringValue] != nil }
        func decodeNil(forKey key: Key) throws -> Bool { try member(key).decodeNil() }
        func superDecoder() throws -> any Decoder { try member("super".codingKey) }
        func superDecoder(forKey key: Key) throws -> any Decoder { try member(key) }

        func decode<Decoded: Decodable>(_ type: Decoded.Type, forKey key: Key) throws -> Decoded {
            try member(key).decode(type)
        }

        func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
            -> KeyedDecodingContainer<Nested>
        {
            try member(key).container(keyedBy: type)
        }

        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            try member(key).unkeyedContainer()
        }

        private func member(_ key: any CodingKey) throws -> JSONTreeDecoder {
            guard let value = values[key.stringValue] else {
                throw DecodingError.keyNotFound(
                    key, .init(codingPath: codingPath, debugDescription: "\"\(key.stringValue)\" is missing"))
            }
            return JSONTreeDecoder(json: value, codingPath: codingPath + [key], literals: literals)
        }
    }

    private struct Unkeyed: UnkeyedDecodingContainer {
        let elements: [JSONValue]
        let codingPath: [any CodingKey]
        let literals: NumberLiterals
        var currentIndex = 0
        var count: Int? { elements.count }
        var isAtEnd: Bool { currentIndex == elements.count }

        mutating func decodeNil() throws -> Bool { try current().decodeNil() && advance(past: true) }
        mutating func superDecoder() throws -> any Decoder { advance(past: try current()) }

        mutating func decode<Decoded: Decodable>(_ type: Decoded.Type) throws -> Decoded {
            advance(past: try current().decode(type))
        }

        mutating func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws
            -> KeyedDecodingContainer<Nested>
        {
            advance(past: try current().container(keyedBy: type))
        }

        mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
            advance(past: try current().unkeyedContainer())
        }

        private func current() throws -> JSONTreeDecoder {
            guard !isAtEnd else {
                throw DecodingError.valueNotFound(
                    Any.self, .init(codingPath: codingPath, debugDescription: "the array is too short"))
            }
            return JSONTreeDecoder(
                json: elements[currentIndex], codingPath: codingPath + [currentIndex.codingKey],
                literals: literals)
        }

        /// The index advances only after a success, so that a caller can try another type.
        private mutating func advance<Decoded>(past decoded: Decoded) -> Decoded {
            currentIndex += 1
            return decoded
        }
    }
}
