package import Primitives

/// Recent leader changes and their causes, as far as this node knows them.
package struct LeaderFigures: Judged {
    /// Only changes within this window are counted.
    package static let memory = Instant.Span.seconds(900)
    /// The minimum number of changes that is reported.
    private static let many = 4

    private let changes: [Instant.Span]
    private let causes: [String: Int]

    /// `changes` holds the age of each change. `causes` counts this node's reasons for seeking a new leader.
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
                effect:
                    """
                    After each change, writes wait until a new leader is elected, usually for about a second.
                    """,
                next: "parley transitions --algorithm raft --endpoints \(witness.url)")
        ]
    }

    /// Descriptions of the Raft transition causes, with the old leader as their subject.
    private static let words = [
        "election_timeout": "it was silent for an election timeout",
        "leader_disconnected": "its connections closed, for example because its process exited",
        "quorum_lost": "it lost contact with a quorum",
        "transfer": "it transferred leadership",
    ]
    /// The names of the causes that have a description.
    package static var reasons: [String] { words.keys.sorted() }
}
