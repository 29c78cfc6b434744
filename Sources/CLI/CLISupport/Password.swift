/// A password from a line of standard input, which may be a file that was saved on Windows.
package struct Password {
    /// The password without a byte order mark or carriage return. Spaces are significant.
    package let text: String
    /// The unmodified input line, if it differs from `text`. It is kept because earlier releases used the
    /// unmodified line as the password.
    package let verbatim: String?

    /// Creates a password from one input line without its line feed.
    package init(line: [UInt8]) throws(CommandFailure) {
        // Reject UTF-16: one byte of a UTF-16 character can equal a line feed, so the line may have been cut
        // short.
        guard !line.starts(with: [0xff, 0xfe]), !line.starts(with: [0xfe, 0xff]), !line.contains(0) else {
            throw .usage("the password on standard input is UTF-16 or binary: save it as UTF-8")
        }
        var bytes = line.dropFirst(line.starts(with: [0xef, 0xbb, 0xbf]) ? 3 : 0)
        if bytes.last == 13 { bytes.removeLast() }
        guard !bytes.isEmpty else { throw .usage("there is no password on standard input") }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .usage("the password on standard input is not UTF-8")
        }
        self.text = text
        verbatim = bytes.count == line.count ? nil : String(decoding: line, as: UTF8.self)
    }
}
