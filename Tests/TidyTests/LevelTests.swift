// A replica serves only from format level 5, so code that knows a lower level belongs to old data.

import Testing

@Suite struct LevelTests {
    /// The files that begin an empty log or directory, which has the first level.
    private static let starts: Set<String> = [
        "Keyspace.swift", "CheckpointContents.swift", "DataDirectory.swift", "IdentityFile.swift",
        "ClosedReplica.swift", "Restore.swift", "Replica+ResourceLimits.swift", "StoreGhost.swift",
        "CarriedShards.swift",
    ]
    /// The files that may compare a replica's level with the oldest one that is served.
    private static let gates: Set<String> = ["Replica+Level.swift", "OlderPeers.swift"]

    private static let firstLevel: [String] = [
        "FormatLevel.first", "evel: .first", "evel = .first", "evel == .first",
    ]

    private static func lines(where isViolation: (SourceFile, String) -> Bool) -> [String] {
        Repository.sources.filter { file in
            file.isSwift && file.target != "Migration"
                && (file.mentions("evel") || file.mentions("oldestServed"))
                && !["ReplayRules.swift", "FormatLevel.swift"].contains(file.name)
        }.flatMap { file in
            file.lines.indices.filter {
                file.lines[$0].contains("evel") || file.lines[$0].contains("oldestServed")
            }
            .filter { isViolation(file, file.lines[$0].code) }
            .map { "\(file.path):\($0 + 1): \(file.lines[$0].unindented)" }
        }
    }

    private static func compares(_ code: String, with name: String) -> Bool {
        let plain: String = code.replacing("FormatLevel.", with: ".")
        return ["<", "<=", ">", ">="].contains {
            plain.contains(" \($0) \(name)") || plain.contains("\(name) \($0) ")
        }
    }

    @Test func `no level below 5 has a name, apart from the first`() throws {
        let file: SourceFile = try #require(Repository.sources.first { $0.name == "FormatLevel.swift" })
        expectNone((2...4).map { "FormatLevel(\($0))" }.filter(file.mentions))
        #expect(file.lines.count { $0.contains("FormatLevel(1)") } == 1)
        #expect(file.lines.count { $0.contains("FormatLevel(5)") } == 1)
    }

    @Test func `only the replay rules and Migration know a level below 5`() {
        expectNone(
            Self.lines { file, code in
                let namesFirst: Bool = Self.firstLevel.contains { code.contains($0) }
                let comparesNumber: Bool =
                    Self.compares(code, with: "evel.rawValue")
                    && (1...5).contains { code.arguments.contains("\($0)") }
                return (1...5).contains { code.contains("FormatLevel(\($0))") }
                    || comparesNumber
                    || namesFirst && !Self.starts.contains(file.name)
                    || Self.compares(code, with: ".first")
            })
    }

    @Test func `only the start gate asks whether a level is served`() {
        expectNone(
            Self.lines { file, code in
                Self.compares(code, with: ".oldestServed") && !Self.gates.contains(file.name)
            })
    }
}
