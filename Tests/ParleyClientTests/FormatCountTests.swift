import Testing

@testable import CLISupport

@Suite struct FormatCountTests {
    @Test func `the noun is singular only for a count of one`() {
        #expect(formatCount(0, "key") == "0 keys")
        #expect(formatCount(1, "key") == "1 key")
        #expect(formatCount(2, "key") == "2 keys")
    }
}
