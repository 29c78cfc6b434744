// A planted bug is a statement of its own, so that the rule it breaks reads as it would without it.

import Testing

@Suite struct PlantedBugTests {
    /// Whether a line has no call of `isPlanted`, or only one, as the first condition of an `if` statement.
    private static func conforms(_ line: some StringProtocol) -> Bool {
        let code = line.code.unindented
        let uses = code.arguments.count { $0 == "isPlanted" }
        if uses == 0 || code.hasPrefix("public func isPlanted(") { return true }
        guard uses == 1, code.hasPrefix("if isPlanted(") else { return false }
        let rest = String(code.drop { $0 != ")" })
        return rest.hasPrefix(") {") || rest.hasPrefix("),")
    }

    @Test func `every planted bug is a standalone if statement`() {
        let files = Repository.sources.filter { $0.isSwift && $0.mentions("isPlanted") }
        #expect(files.contains { $0.text.contains("if isPlanted(") })
        expectNone(
            files.flatMap { file in
                file.lines.enumerated().filter { !Self.conforms($0.element) }.map {
                    "\(file.path):\($0.offset + 1): write `if isPlanted(.bug) { ... }` on its own line"
                }
            })
    }

    @Test(arguments: [
        ("    if isPlanted(.bug) { return true }", true),
        ("    if isPlanted(.bug), count > 1 {", true),
        ("    // guard isSafe || isPlanted(.bug)", true),
        ("    guard isSafe || isPlanted(.bug) else { return }", false),
        ("    if isPlanted(.bug) || isSafe {", false),
        ("    if isPlanted(.bug), !isPlanted(.other) {", false),
        ("    if !isPlanted(.bug) { sync() }", false),
        ("    let end = isPlanted(.bug) ? last : commit", false),
    ])
    func `a planted bug inside another expression is detected`(line: String, isAllowed: Bool) {
        #expect(Self.conforms(line) == isAllowed)
    }
}
