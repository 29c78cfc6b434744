import Testing

/// Keeps the event loop from growing back into one class that holds everything.
@Suite struct EventLoopTests {
    private static let files = Repository.sources.filter { $0.isSwift && $0.path.hasPrefix("Sources/Node/") }

    /// The stored properties that a top-level class declares, one per line.
    private static func storedProperties(ofClassAt index: Int, in lines: [Substring]) -> [Substring] {
        lines[index...].prefix { $0 != "}" }.filter { line in
            let modifiers: [Substring] = [
                "package", "private", "private(set)", "fileprivate", "unowned", "weak", "lazy",
            ]
            let keyword = line.split(separator: " ").first { !modifiers.contains($0) }
            let isComputed = line.contains(" {") && !line.contains(" = ")
            return line.prefix { $0 == " " }.count == 4 && (keyword == "let" || keyword == "var")
                && !isComputed
        }
    }

    @Test func `NodeLoop is in at most 6 files`() {
        let parts = Self.files.filter { file in
            file.lines.contains {
                $0.hasPrefix("final class NodeLoop:")
                    || $0.split(separator: " ").starts(with: ["extension", "NodeLoop"])
                    || $0.hasPrefix("extension NodeLoop:")
            }
        }
        #expect((1...6).contains(parts.count))
    }

    @Test(arguments: [
        "dns", "consul", "etcd", "relay", "namespace", "backup", "gossip", "doctor", "discovery",
    ])
    func `NodeLoop names no feature`(feature: String) throws {
        let file: SourceFile = try #require(Self.files.first { $0.name == "NodeLoop.swift" })
        expectNone(file.lines.filter { $0.lowercased().firstRange(of: feature) != nil }.map { String($0) })
    }

    @Test func `only the wiring and the turns see a whole layer of components`() {
        let owners: Set<String> = [
            "HostedReplica", "NamespaceReplica", "RootReplica", "RequestHandlers", "ReplicaTurn", "NodeTurn",
            "NodeLoop", "NodeDriver", "NamespaceDriver", "NodeFeatures", "RunNode", "StoreTurn",
            "HostedShard",
            "CarriedShardTurn", "CarriedShardHost",
        ]
        let users = Self.files.filter { file in
            file.lines.contains { $0.code.contains(/: [A-Z]\w*Components\b|\.components\./) }
        }
        let names = users.map { String($0.name.dropLast(".swift".count)) }
        #expect(names.contains("ReplicaTurn"))
        expectNone(names.filter { !$0.hasSuffix("Components") && !owners.contains($0) })
    }

    @Test func `no initializer has more than 7 parameters`() {
        var counts: [(place: String, count: Int)] = []
        for file in Self.files {
            let lines = Array(file.lines)
            for (index, line) in lines.enumerated() where line.code.contains(" init(") {
                let signature = lines[index...].joined().prefix { $0 != "{" }
                counts.append(("\(file.path):\(index + 1)", signature.count { $0 == ":" }))
            }
        }
        #expect(counts.count > 100, "the initializers were not found")
        expectNone(counts.filter { $0.count > 7 }.map(\.place))
    }

    @Test func `NodeLoop has at most 25 stored properties, and a component at most 30`() {
        var counts: [String: Int] = [:]
        for file in Self.files {
            let lines = Array(file.lines)
            for (index, line) in lines.enumerated()
            where line.indentation == 0 && line.contains("final class ")
                && line.contains(": EnvironmentAccess")
            {
                let name = line.prefix { $0 != ":" }.split(separator: " ").last ?? ""
                counts[String(name)] = Self.storedProperties(ofClassAt: index, in: lines).count
            }
        }
        #expect(
            (1...25).contains(counts["NodeLoop", default: 0]) && counts["RequestHandlers", default: 0] > 0)
        expectNone(
            counts.filter { $0.value > 30 }.map { "\($0.key) has \($0.value) stored properties" }.sorted())
    }
}
