import Testing

@Suite struct ManualTests {
    private static let maxWords = 35_000
    private static let pages = Repository.files(under: "Sources/Manual").filter { $0.name.hasSuffix(".md") }

    @Test func `the manual stays short`() {
        let words = Self.pages.flatMap { $0.text.utf8.split { $0 <= UInt8(ascii: " ") } }.count
        #expect((1...Self.maxWords).contains(words))
    }

    @Test func `limits stand on one page`() {
        let others = Self.pages.filter { $0.name != "Limits.md" && $0.mentions("# Limits\n") }
        expectNone(others.map { "\($0.path): move its limits to Limits.md" })
    }
}
