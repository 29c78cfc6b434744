/// One kind of finding in a node's namespaces. It names no resource, which may be a tenant's secret.
package struct ShardStats: DiagnosticCheck {
    private static let descriptions: [Finding.Code: (problem: String, command: String)] = [
        .lockHeld: ("a lock has kept its waiters waiting for long", "lock list"),
        .queueFull: ("a queue is full or nearly full", "queue list"),
        .queueGrows: ("a queue keeps growing", "queue list"),
        .subscriberBehind: ("a subscriber of a topic is behind, or has missed messages", "topic list"),
        .tasksFail: ("tasks keep failing", "task list"),
        .scheduleLate: ("the task of a schedule has not started in time", "schedule list"),
        .serviceDown: ("every instance of a service is critical", "service list"),
        .watchersBehind: ("watches are not keeping up with the changes", "status"),
        .leaderChanges: ("the leader keeps changing", "transitions --algorithm raft"),
        .nodeBehind: ("a running replica does not catch up", "status"),
        .stateUnverified: ("the replicas have not been compared for an hour", "verify"),
    ]

    private let example: Finding
    private let shards: [String]

    /// Groups the findings of each shard by their kind.
    package static func summarize(_ all: [(shard: String, findings: [Finding])]) -> [ShardStats] {
        let pairs: [(shard: String, finding: Finding)] = all.flatMap { shard, findings in
            findings.map { (shard, $0) }
        }
        return Dictionary(grouping: pairs, by: \.finding.code).values.map {
            ShardStats(example: $0[0].finding, shards: Set($0.map(\.shard)).sorted())
        }
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        if example.code == Finding.Code.locksDelayed.rawValue {
            // It names no resource, and the operator needs its times.
            return [
                Finding(
                    .locksDelayed, example.severity, "In \(formatShortList(shards)): \(example.detail)",
                    on: [reporter.node],
                    [Evidence("namespace", shards[0]), Evidence("groups", shards.count)],
                    effect: example.effect,
                    next: LockDelayStats.command(at: "\(reporter.url)/ns/\(shards[0])"))
            ]
        }
        guard let code = Finding.Code(rawValue: example.code), let text = Self.descriptions[code] else {
            return []
        }
        return [
            Finding(
                code, example.severity, "In \(formatShortList(shards)), \(text.problem).",
                on: [reporter.node],
                [Evidence("namespace", shards[0]), Evidence("groups", shards.count)], effect: example.effect,
                next: "parley \(text.command) --ns \(shards[0]) --endpoints \(reporter.url)")
        ]
    }
}
