import ParleyClient
import Primitives
import Testing

@Suite struct RawTextTests {
    @Test(
        arguments: [
            [], Array("plain, caf\u{e9}, \u{1F600}".utf8), [0x63, 0xe9], [0xff, 0xfe, 0x00, 0x80],
            [0xe2, 0x82],
            [0xed, 0xa0, 0x80], [0xf4, 0x90, 0x80, 0x80],
            // The characters used to escape invalid bytes.
            Array("\u{10FF7F}\u{10FF80}\u{10FFE9}\u{10FFFF}".utf8),
        ] as [[UInt8]])
    func `arbitrary bytes round-trip through a raw string`(bytes: [UInt8]) {
        #expect(String(rawBytes: bytes).rawBytes == bytes)
    }

    @Test func `random bytes round-trip through a raw string`() {
        var suffix = SystemRandomNumberGenerator()
        for _ in 0..<2_000 {
            let bytes =
                (0..<Int.random(in: 0...12, using: &suffix)).map { _ in
                    [0x41, 0x80, 0x8f, 0xbe, 0xbf, 0xc3, 0xe9, 0xf4, 0xff].randomElement(using: &suffix) ?? 0
                } as [UInt8]
            #expect(String(rawBytes: bytes).rawBytes == bytes)
        }
    }

    @Test func `valid UTF-8 is unchanged in a raw string`() {
        #expect(String(rawBytes: Array("caf\u{e9}".utf8)) == "caf\u{e9}")
        #expect(String(rawBytes: Array("caf\u{e9}".utf8)).isValidUTF8)
        #expect(!String(rawBytes: [0xe9]).isValidUTF8)
    }

    @Test func `non-UTF-8 bytes are percent-encoded unchanged in a request`() {
        let text = String(rawBytes: [0x61, 0xe9])
        #expect(ParleyRequest.path("/locks", text) == "/locks/a%E9")
        #expect(ParleyRequest("GET", "/watch", query: [("prefix", text)]).target == "/watch?prefix=a%E9")
    }
}
