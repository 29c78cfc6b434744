import Testing
import Text

/// The text in UTF-8, UTF-16LE and UTF-16BE.
private func encodings(of text: String) -> [[UInt8]] {
    [
        Array(text.utf8), text.utf16.flatMap { (unit: UInt16) in [UInt8(unit & 255), UInt8(unit >> 8)] },
        text.utf16.flatMap { (unit: UInt16) in [UInt8(unit >> 8), UInt8(unit & 255)] },
    ]
}

@Suite struct TextFileTests {
    @Test(arguments: ["", "{}\r\n", "caf\u{e9} \u{10a} \u{1F600}\n"])
    func `a file with a byte order mark equals the clean one`(text: String) {
        for bytes in encodings(of: "\u{feff}" + text) { #expect(utf8Text(bytes) == Array(text.utf8)) }
    }

    @Test(arguments: [[0x63, 0xe9], [0xff, 0xfe, 0x00, 0xd8, 0x61, 0x00]] as [[UInt8]])
    func `invalid text is not repaired`(bytes: [UInt8]) { #expect(utf8Text(bytes) == bytes) }

    @Test(arguments: [
        "a-1", "a-1 \n", "a-1\r\n", "a-1\n   \n", "\u{feff}\ta-1\u{a0}", "\u{feff}a-1\r\n",
        "\u{feff}a-1\u{200b}",
    ])
    func `a secret is trimmed and decoded identically from UTF-8, UTF-16LE and UTF-16BE`(text: String) {
        for bytes in encodings(of: text) { #expect(secretText(bytes) == "a-1") }
    }

    @Test func `secret text keeps the lines of concatenated files and may be empty`() {
        #expect(secretText(Array("\u{feff}a\n\u{feff}b\n".utf8)) == "a\nb")
        #expect(secretText(Array("\ta-1\u{a0}\u{200b}".utf8)) == "a-1")
        for bytes in [[], [0], [0xff, 0xfe], [10]] as [[UInt8]] { #expect(secretText(bytes) == "") }
    }
}

@Suite struct URLPartsTests {
    @Test(arguments: [
        ("http://a_1.test", "a_1.test", "a_1.test:80"), ("https://10.0.0.1/x", "10.0.0.1", "10.0.0.1:443"),
        ("http://[::1]:7071", "::1", "[::1]:7071"), ("https://[::1]", "::1", "[::1]:443"),
        ("http://[fe80::1%eth0]:1", "fe80::1%eth0", "[fe80::1%eth0]:1"),
        ("http://[fe80::1%25eth0]:1", "fe80::1%eth0", "[fe80::1%eth0]:1"),
    ])
    func `a URL has a host and an address`(text: String, host: String, address: String) {
        #expect(URLParts(text)?.host == host)
        #expect(URLParts(text)?.address == address)
    }

    @Test func `the path and query keep their encoding`() throws {
        let url: URLParts = try #require(URLParts("https://[::1]:9/a%2Fb?c=%2B&d"))
        #expect(url.authority == "[::1]:9" && url.path == "/a%2Fb" && url.query == "c=%2B&d")
    }

    @Test(arguments: [
        "", "a", "a:7071", "//a", "http://", "http://:1", "http://[]:1", "http://[::1", "http://::1",
        "http://a:",
        "http://a:x", "http://a:65536", "http://a:99999999999999999999", "http://u@a", "http://@a",
        "http://:p@a",
    ])
    func `a malformed URL is rejected`(text: String) { #expect(URLParts(text) == nil) }
}
