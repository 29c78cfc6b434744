// Reads secrets from files, tolerating the encodings that editors and shells produce.

/// Returns the text of a file with a token, keys or credentials. It may be UTF-8 or UTF-16; byte order marks
/// and surrounding white space are removed.
package func secretText(_ bytes: [UInt8]) -> String {
    var text: String
    // Without a byte order mark, UTF-16 is recognised by its zero bytes: secrets are ASCII, so a zero first
    // byte means big-endian.
    let isBigEndian = bytes.starts(with: [0xfe, 0xff]) || bytes.first == 0
    if isBigEndian || bytes.starts(with: [0xff, 0xfe]) || bytes.dropFirst().first == 0 {
        let units = stride(from: 0, to: bytes.count - 1, by: 2).map { index in
            let unit = UInt16(bytes[index + 1]) << 8 | UInt16(bytes[index])
            return isBigEndian ? unit.byteSwapped : unit
        }
        text = String(decoding: units, as: UTF16.self)
    } else {
        text = String(decoding: bytes, as: UTF8.self)
    }
    // Remove byte order marks, which concatenated files have in the middle, and zero-width spaces, which come
    // with text copied from a web page.
    text.unicodeScalars.removeAll { $0 == "\u{feff}" || $0 == "\u{200b}" }
    return text.trimmingWhitespace()
}

extension StringProtocol {
    /// Returns the text without leading and trailing white space.
    package func trimmingWhitespace() -> String {
        let start = drop(while: \.isWhitespace)
        return String(start.dropLast(start.reversed().prefix(while: \.isWhitespace).count))
    }
}
