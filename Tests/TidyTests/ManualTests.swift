import Testing

@Suite struct ManualTests {
    private static let pages = Repository.files(under: "Sources/Manual").filter { $0.name.hasSuffix(".md") }

    @Test func `limits stand on one page`() {
        let others = Self.pages.filter { $0.name != "Limits.md" && $0.mentions("# Limits\n") }
        expectNone(others.map { "\($0.path): move its limits to Limits.md" })
    }
}
