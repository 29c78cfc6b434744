import Testing

@Suite struct BodyRuleTests {
    @Test func `the API reads the fields of a body through the rule for null`() {
        // A job's results are documents.
        let exempt = ["BodyFields.swift", "PartResults.swift"]
        let files = Repository.sources.filter { $0.target == "API" && $0.mentions("nextName()") }
        #expect(files.map(\.name).sorted() == exempt, "call nextField() instead")
    }
}
