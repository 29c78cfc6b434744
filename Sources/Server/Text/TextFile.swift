// Decodes the text files that users write, also as Windows saves them.

import FoundationEssentials
import Primitives

/// Returns a file's text as UTF-8 without a byte order mark. Invalid bytes stay, so that a parser can report
/// their position.
package func utf8Text(_ bytes: [UInt8]) -> [UInt8] {
    guard isUTF16(bytes), let text = String(bytes: bytes, encoding: .utf16) else {
        return Array(bytes.trimmingPrefix("\u{feff}".utf8))
    }
    return Array(text.utf8)
}

/// Whether a file begins with UTF-16's byte order mark. Such a file cannot be split into lines before it is
/// decoded.
package func isUTF16(_ head: [UInt8]) -> Bool {
    head.starts(with: [0xff, 0xfe]) || head.starts(with: [0xfe, 0xff])
}

/// Returns the text of a file with a token, keys or credentials, without invisible characters or surrounding
/// white space.
package func secretText(_ bytes: [UInt8]) -> String {
    var text: String = String(decoding: utf8Text(bytes), as: UTF8.self)
    // Concatenated files have byte order marks inside, text from a web page has zero-width spaces, and ASCII
    // in UTF-16 without a mark has zeros.
    text.unicodeScalars.removeAll { $0 == "\u{feff}" || $0 == "\u{200b}" || $0 == "\0" }
    return text.trimmingWhitespace()
}
