import Text

/// A password from a line of standard input, which may be a file that was saved on Windows.
package struct Password {
    /// The password without a byte order mark or carriage return. Spaces are significant.
    package let text: String
    /// The unmodified input line, if it differs from `text`. It is kept because earlier releases used the
    /// unmodified line as the password.
    package let verbatim: String?

    /// Creates a password from one input line without its line feed.
    package init(line: [UInt8]) throws(CommandFailure) {
        var bytes: [UInt8] = utf8Text(line)
        guard !bytes.contains(0) else {
            throw .usage("the password on standard input is binary: save it as UTF-8")
        }
        if bytes.last == 13 { bytes.removeLast() }
        guard !bytes.isEmpty else { throw .usage("there is no password on standard input") }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .usage("the password on standard input is not UTF-8")
        }
        self.text = text
        verbatim = bytes.count == line.count ? nil : String(decoding: line, as: UTF8.self)
    }
}
