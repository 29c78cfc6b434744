package import Primitives

/// Recent leader changes and their causes, as far as this node knows them.
package struct LeaderStats: DiagnosticCheck {
    /// Only changes within this window are counted.
    package static let window = Instant.TimeAmount.seconds(900)
    /// The minimum number of leader changes that produces a finding.
    private static let threshold = 4

    private let changes: [Instant.TimeAmount]
    private let causes: [String: Int]

    /// `changes` holds the time since each leader change. `causes` counts how often this node tried to elect
    /// a new leader, keyed by the cause.
    package init(changes: [Instant.TimeAmount], causes: [String: Int]) {
        self.changes = changes.filter { $0 <= Self.window }
        self.causes = causes
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard changes.count >= Self.threshold, let first = changes.max() else { return [] }
        let sorted = causes.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        let explanations = sorted.map { "\(Self.causeDescriptions[$0.key] ?? $0.key) (\($0.value) times)" }
        return [
            Finding(
                .leaderChanges, .warning,
                "The leader has changed \(changes.count) times within \(Diagnostics.formatDuration(first))"
                    + (explanations.isEmpty ? "." : ": \(formatList(explanations))."),
                since: reporter.ago(first),
                [Evidence("changes", changes.count)] + sorted.map { Evidence($0.key, $0.value) },
                effect:
                    """
                    After each change, writes wait until a new leader is elected, usually for about a second.
                    """,
                next: "parley transitions --algorithm raft --endpoints \(reporter.url)")
        ]
    }

    /// A readable explanation for each cause of a Raft election. "The leader" in these texts is the previous
    /// leader.
    private static let causeDescriptions = [
        "election_timeout": "the leader was silent for an election timeout",
        "leader_disconnected": "the leader's connections closed, for example because its process exited",
        "quorum_lost": "the leader lost contact with a quorum",
        "transfer": "the leader transferred leadership",
    ]
    /// The names of the causes that have a description.
    package static var reasons: [String] { causeDescriptions.keys.sorted() }
}
