// Rules that keep new code from adding an unknown variable or a world-readable file.

import Testing

@Suite struct SettingsRuleTests {
    private static let swift = Repository.sources.filter(\.isSwift)

    /// The string literals that are names of variables.
    private static func variables(in file: SourceFile) -> [Substring] {
        file.lines.filter { $0.contains("\"PARLEY_") }.flatMap { $0.split(separator: "\"") }.filter { text in
            text.hasPrefix("PARLEY_") && text.last != "_" && text.allSatisfy { $0.isUppercase || $0 == "_" }
        }
    }

    @Test func `every environment variable that is not a node option is listed as known`() throws {
        let table = try #require(Self.swift.first { $0.name == "KnownVariables.swift" })
        let existing = Set(Self.variables(in: table))
        #expect(existing.contains("PARLEY_ENDPOINTS"))
        expectNone(
            Self.swift.filter { $0.target != "parley" && $0.mentions("PARLEY_") }.flatMap { file in
                Self.variables(in: file).filter { !existing.contains($0) }.map {
                    "\(file.path): add \($0) to \(table.name)"
                }
            })
    }

    @Test func `no file mode gives permissions to other users`() {
        // It copies the mode of the log file that the operator has created.
        let files = Self.swift.filter { $0.name != "RedirectedOutput.swift" && $0.mentions("0o") }
        #expect(files.contains { $0.name == "FilePermissions.swift" })
        expectNone(
            files.flatMap { file in
                file.text.split { !$0.isLetter && !$0.isNumber }
                    .filter { $0.hasPrefix("0o") && $0.last != "0" }
                    .map { "\(file.path): the mode \($0); use FilePermissions" }
            })
    }
}
