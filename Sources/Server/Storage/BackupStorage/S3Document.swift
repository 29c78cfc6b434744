// A strict reader for the XML of S3 and STS. FoundationXML would add ICU and libxml2 to the program.

/// An element of a well-formed XML document. Attributes and namespace prefixes are dropped.
struct S3Document: Equatable {
    let name: String
    /// The unescaped character data directly inside the element.
    let text: String
    let children: [S3Document]

    func elements(_ name: String) -> [S3Document] { children.filter { $0.name == name } }

    func element(_ name: String) -> S3Document? { children.first { $0.name == name } }

    /// Returns the text of the first child with this name; nil if it is missing or empty.
    func value(_ name: String) -> String? { element(name).flatMap { $0.text.isEmpty ? nil : $0.text } }

    static func escaped(_ text: String) -> String {
        text.map { $0 == "&" ? "&amp;" : $0 == "<" ? "&lt;" : $0 == ">" ? "&gt;" : String($0) }.joined()
    }
}

extension S3Document {
    /// Returns nil unless the bytes are exactly one complete document. Document types are rejected.
    init?(parsing bytes: [UInt8]) {
        var parser: XMLParser = XMLParser(bytes: bytes)
        guard let root = parser.document() else { return nil }
        self = root
    }
}

private struct XMLParser {
    private static let maxDepth: Int = 16
    private static let maxReferenceBytes: Int = 12
    private static let entities: [String: Unicode.Scalar] = [
        "amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'",
    ]

    let bytes: [UInt8]
    var offset: Int = 0

    mutating func document() -> S3Document? {
        _ = skip("\u{feff}")
        guard skipMiscellany(), let root = element(depth: 1), skipMiscellany(), offset == bytes.count else {
            return nil
        }
        return root
    }

    private mutating func element(depth: Int) -> S3Document? {
        guard depth <= Self.maxDepth, skip("<"), let tag = name(), skipAttributes() else { return nil }
        let start: Int = tag.lastIndex(of: UInt8(ascii: ":")).map { $0 + 1 } ?? tag.startIndex
        let localName: String = String(decoding: tag[start...], as: UTF8.self)
        if skip("/>") { return S3Document(name: localName, text: "", children: []) }
        guard skip(">") else { return nil }
        var text: [UInt8] = []
        var children: [S3Document] = []
        while appendText(to: &text) {
            if skip("</") {
                guard name() == tag else { return nil }
                skipWhitespace()
                guard skip(">") else { return nil }
                return S3Document(
                    name: localName, text: String(decoding: text, as: UTF8.self), children: children)
            } else if skip("<![CDATA[") {
                guard let data = read(until: "]]>") else { return nil }
                text += data
            } else if skip("<!--") {
                guard read(until: "-->") != nil else { return nil }
            } else {
                guard let child = element(depth: depth + 1) else { return nil }
                children.append(child)
            }
        }
        return nil
    }

    /// Reads up to the next markup. Returns false at the end of the bytes, or at an invalid reference.
    private mutating func appendText(to text: inout [UInt8]) -> Bool {
        while offset < bytes.count {
            let byte: UInt8 = bytes[offset]
            if byte == UInt8(ascii: "<") { return true }
            offset += 1
            if byte == UInt8(ascii: "&") {
                guard let scalar = reference() else { return false }
                text += String(scalar).utf8
            } else {
                guard byte != 0 else { return false }
                text.append(byte)
            }
        }
        return false
    }

    /// Also accepts control characters, which XML 1.0 forbids: S3 lists other programs' keys that way.
    private mutating func reference() -> Unicode.Scalar? {
        guard let raw = read(until: ";"), raw.count <= Self.maxReferenceBytes else { return nil }
        let entity: String = String(decoding: raw, as: UTF8.self)
        guard entity.hasPrefix("#") else { return Self.entities[entity] }
        let number: UInt32? =
            entity.hasPrefix("#x") ? UInt32(entity.dropFirst(2), radix: 16) : UInt32(entity.dropFirst())
        return number.flatMap { Unicode.Scalar($0) }
    }

    private mutating func name() -> ArraySlice<UInt8>? {
        let start: Int = offset
        while offset < bytes.count, Self.isInName(bytes[offset]) { offset += 1 }
        return offset > start ? bytes[start..<offset] : nil
    }

    private static func isInName(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "-", "_", ".", ":": true
        default: byte >= 0x80
        }
    }

    private mutating func skipAttributes() -> Bool {
        skipWhitespace()
        while name() != nil {
            skipWhitespace()
            guard skip("=") else { return false }
            skipWhitespace()
            let value: ArraySlice<UInt8>? =
                skip("\"") ? read(until: "\"") : skip("'") ? read(until: "'") : nil
            guard let value, !value.contains(UInt8(ascii: "<")) else { return false }
            skipWhitespace()
        }
        return true
    }

    /// Skips the declaration, comments, and the white space with which S3 keeps a slow response alive.
    private mutating func skipMiscellany() -> Bool {
        while true {
            skipWhitespace()
            if skip("<?") {
                guard read(until: "?>") != nil else { return false }
            } else if skip("<!--") {
                guard read(until: "-->") != nil else { return false }
            } else {
                return true
            }
        }
    }

    private mutating func skipWhitespace() {
        while offset < bytes.count, bytes[offset].isXMLWhitespace { offset += 1 }
    }

    private mutating func skip(_ literal: String) -> Bool {
        var end: Int = offset
        for byte in literal.utf8 {
            guard end < bytes.count, bytes[end] == byte else { return false }
            end += 1
        }
        offset = end
        return true
    }

    /// Returns the bytes before a delimiter, and skips both.
    private mutating func read(until delimiter: String) -> ArraySlice<UInt8>? {
        let start: Int = offset
        while offset < bytes.count {
            let end: Int = offset
            if skip(delimiter) { return bytes[start..<end] }
            offset += 1
        }
        return nil
    }
}

extension UInt8 {
    var isXMLWhitespace: Bool { self == 0x20 || self == 0x0a || self == 0x0d || self == 0x09 }
}
