import Testing

@Suite struct TopLevelTests {
    /// Dotfiles are allowed too. `Package.resolved` is ignored by git.
    private static let allowed: Set<String> = [
        "Package.resolved", "Package.swift", "README.md", "Sources", "Tests", "docker", "openapi",
    ]

    @Test func `the top level holds only the expected files and directories`() {
        let names = Repository.list(".")
        #expect(names.contains("Package.swift"))
        expectNone(names.filter { !Self.allowed.contains($0) }.map { "\($0): not allowed at the top level" })
    }
}
