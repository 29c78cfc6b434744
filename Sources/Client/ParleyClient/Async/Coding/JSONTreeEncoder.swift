import JSON

/// Encodes one JSON value. Foundation's encoder is not used, because the server links this module.
final class JSONTreeEncoder: Encoder, SingleValueEncodingContainer {
    let codingPath: [any CodingKey]
    var userInfo: [CodingUserInfoKey: Any] { [:] }
    private var scalar: JSONValue?
    /// JSON text that replaces the other content.
    private var literal: [UInt8]?
    private var elements: [JSONTreeEncoder]?
    private var members: [String: JSONTreeEncoder] = [:]

    init(codingPath: [any CodingKey]) { self.codingPath = codingPath }

    func write(to writer: inout JSONWriter) {
        if let literal { return writer.raw(literal) }
        if let scalar { return writer.value(scalar) }
        if let elements {
            writer.beginArray()
            for element in elements { element.write(to: &writer) }
            return writer.endArray()
        }
        writer.beginObject()
        for name in members.keys.sorted() {
            writer.name(name)
            members[name]?.write(to: &writer)
        }
        writer.endObject()
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(Keyed(parent: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        elements = elements ?? []
        return Unkeyed(parent: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }
    func encodeNil() { scalar = .null }
    func encode(_ value: some Encodable) throws { try store(value) }

    // Inlining would compile this again for each of the containers' many primitive types.
    @inline(never) private func store(_ value: any Encodable) throws {
        switch value {
        case let text as String: scalar = .string(text)
        case let flag as Bool: scalar = .bool(flag)
        case let number as Double: scalar = number.isFinite ? .double(number) : nil
        // Converting through text keeps 0.1 from becoming 0.10000000149.
        case let number as Float: return try store(Double("\(number)") ?? .nan)
        case let number as any FixedWidthInteger:
            scalar =
                Int64(exactly: number).map { .integer($0) } ?? UInt64(exactly: number).map { .unsigned($0) }
        default: return try storeComposite(value)
        }
        guard scalar == nil else { return }
        throw EncodingError.invalidValue(
            value, .init(codingPath: codingPath, debugDescription: "\(value) is out of range for JSON"))
    }

    private func storeComposite(_ value: any Encodable) throws {
        switch (FoundationType(type(of: value)), value) {
        case (.data?, let bytes as any Sequence<UInt8>):
            var writer: JSONWriter = JSONWriter()
            writer.base64(bytes.map { $0 }[...])
            literal = writer.take()
        case (.decimal?, _) where "\(value)" != "NaN":
            let text: String = "\(value)"
            // The parser rejects an integer beyond 64 bits.
            let isParsable: Bool = text.contains(".") || Int64(text) != nil || UInt64(text) != nil
            literal = Array((isParsable ? text : text + ".0").utf8)
        case (.url?, _):
            try value.encode(to: self)
            // Only Foundation can resolve a URL against its base.
            if members["base"] == nil { scalar = members["relative"]?.scalar }
        default: try value.encode(to: self)
        }
    }

    @inline(never) private func member(_ key: any CodingKey) -> JSONTreeEncoder {
        let child = members[key.stringValue] ?? JSONTreeEncoder(codingPath: codingPath + [key])
        members[key.stringValue] = child
        return child
    }

    @inline(never) private func newElement() -> JSONTreeEncoder {
        let child = JSONTreeEncoder(codingPath: codingPath + [(elements?.count ?? 0).codingKey])
        elements?.append(child)
        return child
    }

    private struct Keyed<Key: CodingKey>: KeyedEncodingContainerProtocol {
        let parent: JSONTreeEncoder
        var codingPath: [any CodingKey] { parent.codingPath }

        func encodeNil(forKey key: Key) { parent.member(key).encodeNil() }
        func encode(_ value: some Encodable, forKey key: Key) throws { try parent.member(key).store(value) }
        func superEncoder() -> any Encoder { parent.member("super".codingKey) }
        func superEncoder(forKey key: Key) -> any Encoder { parent.member(key) }

        func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key)
            -> KeyedEncodingContainer<Nested>
        {
            parent.member(key).container(keyedBy: type)
        }

        func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
            parent.member(key).unkeyedContainer()
        }
    }

    private struct Unkeyed: UnkeyedEncodingContainer {
        let parent: JSONTreeEncoder
        var codingPath: [any CodingKey] { parent.codingPath }
        var count: Int { parent.elements?.count ?? 0 }

        func encodeNil() { parent.newElement().encodeNil() }
        func encode(_ value: some Encodable) throws { try parent.newElement().store(value) }
        func superEncoder() -> any Encoder { parent.newElement() }
        func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
            parent.newElement().unkeyedContainer()
        }

        func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
            parent.newElement().container(keyedBy: type)
        }
    }
}
