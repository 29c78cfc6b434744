package import Primitives

/// How often the cluster had another leader lately, and what a node knows of the causes.
package struct LeaderFigures: Judged {
    /// For how long changes count.
    package static let memory = Instant.Span.seconds(900)
    /// From so many on it is often.
    private static let many = 4

    private let changes: [Instant.Span]
    private let causes: [String: Int]

    /// How long ago each change was, and how often this node had which cause to look for another leader.
    package init(changes: [Instant.Span], causes: [String: Int]) {
        self.changes = changes.filter { $0 <= Self.memory }
        self.causes = causes
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard changes.count >= Self.many, let first = changes.max() else { return [] }
        let sorted = causes.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        let why = sorted.map { "\(Self.words[$0.key] ?? $0.key) (\($0.value) times)" }
        return [
            Finding(
                .leaderChanges, .warning,
                "The leader has changed \(changes.count) times within \(Diagnostics.words(first))"
                    + (why.isEmpty ? "." : ": \(list(why))."), since: witness.ago(first),
                [Fact("changes", changes.count)] + sorted.map { Fact($0.key, $0.value) },
                effect: "Writes wait at each change until the next leader is there, most often for a second.",
                next: "parley transitions --algorithm raft --endpoints \(witness.url)")
        ]
    }

    /// What the causes of Raft's steps mean for a leader.
    private static let words = [
        "election_timeout": "it was not heard for an election timeout",
        "leader_disconnected": "its connections closed, as when its process ends",
        "quorum_lost": "it did not hear most of the nodes",
        "transfer": "it handed over",
    ]
    /// Those causes.
    package static var reasons: [String] { words.keys.sorted() }
}
