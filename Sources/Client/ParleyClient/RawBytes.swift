// Arguments, environment variables and keys may contain invalid UTF-8, which a `String` can't hold. Such
// bytes are escaped as the private-use characters U+10FF80 to U+10FFFF, and restored when the string is sent
// or written.

extension String {
    private static let firstEscape: UInt32 = 0x10FF80

    /// Creates a string from arbitrary bytes, escaping invalid UTF-8. ``rawBytes`` restores them.
    public init(rawBytes bytes: [UInt8]) {
        var text = String.UnicodeScalarView()
        func append(_ byte: UInt8) {
            text.append(Unicode.Scalar(String.firstEscape + UInt32(byte & 0x7f)) ?? "\u{FFFD}")
        }
        var parser = Unicode.UTF8.ForwardParser()
        var iterator = bytes.makeIterator()
        var index = 0
        while true {
            switch parser.parseScalar(from: &iterator) {
            case .emptyInput:
                self.init(text)
                return
            case .error(let length):
                bytes[index..<index + length].forEach(append)
                index += length
            case .valid(let encoded):
                let scalar = UTF8.decode(encoded)
                // If valid input already contains one of the private-use characters that serve as escapes,
                // escape its bytes too, so that it round-trips.
                if scalar.value >= String.firstEscape {
                    encoded.forEach(append)
                } else {
                    text.append(scalar)
                }
                index += encoded.count
            }
        }
    }

    /// The string as UTF-8, with escaped bytes restored.
    public var rawBytes: [UInt8] {
        let bytes = Array(utf8)
        guard bytes.contains(0xf4) else { return bytes }
        var result: [UInt8] = []
        for scalar in unicodeScalars {
            if scalar.value >= String.firstEscape {
                result.append(0x80 | UInt8(scalar.value & 0x7f))
            } else {
                result.append(contentsOf: UTF8.encode(scalar) ?? UTF8.encodedReplacementCharacter)
            }
        }
        return result
    }

    /// Whether the string contains no escaped bytes.
    public var isValidUTF8: Bool { !unicodeScalars.contains { $0.value >= String.firstEscape } }
}

/// Returns the string's raw bytes with a terminating NUL.
package func cString(_ text: String) -> [CChar] { text.rawBytes.map(CChar.init(bitPattern:)) + [0] }
