/// The memory that a node uses and may use, in bytes.
package struct MemoryFigures: Judged {
    private let used, warning, limit: Int
    /// Whether writes that need room are refused for it.
    private let isFull: Bool
    /// The estimated bytes by category, the largest first.
    private let categories: [(name: String, bytes: Int)]

    /// From `warning` on it runs out.
    package init(
        used: Int, warning: Int, limit: Int, isFull: Bool, categories: [(name: String, bytes: Int)] = []
    ) {
        (self.used, self.warning, self.limit, self.isFull) = (used, warning, limit, isFull)
        self.categories = categories.filter { $0.bytes > 0 }.sorted { $0.bytes > $1.bytes }
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard isFull || used >= warning else { return [] }
        let largest = list(categories.prefix(3).map { "\($0.name) (\(size($0.bytes)))" })
        let detail =
            "\(witness.node) uses \(size(used)) of the \(size(limit)) of memory that it may have"
            + (categories.isEmpty ? "." : ", mostly for \(largest).")
        return [
            Finding(
                isFull ? .memoryFull : .memoryLow, isFull ? .critical : .warning, detail, on: [witness.node],
                [Fact("used_bytes", used), Fact("limit_bytes", limit)]
                    + categories.map { Fact("\($0.name)_bytes", $0.bytes) },
                effect: isFull
                    ? "The cluster refuses writes that need room (memory_full); reads and deletions go on."
                    : "History is given up early; a little more, and writes that need room are refused.",
                next: nextStep(at: witness.url))
        ]
    }

    /// A command for the largest category that an operator can shrink.
    private func nextStep(at url: String) -> String {
        let compaction = "curl -X PATCH '\(url)/compaction?max_age=1m'"
        let steps = [
            "history": compaction,
            "keys": "curl '\(url)/kv?delimiter=/'  # then delete keys, or raise --memory-limit",
            "tasks": "curl '\(url)/tasks?state=ready'  # then start workers, or cancel tasks",
            "jobs": "curl '\(url)/jobs'  # then finish or cancel jobs",
            "queues": "curl '\(url)/queues'  # then consume, purge or delete queues",
            "logged_messages": "curl '\(url)/participants'  # then empty their inboxes",
        ]
        return categories.compactMap { steps[$0.name] }.first ?? compaction
    }
}

/// The descriptors and the connections that a node has open, and how many it may have.
package struct DescriptorFigures: Judged {
    private let open, limit, connections, mostConnections: Int

    /// Some of the descriptors are kept for other nodes and for files, the rest is for connections.
    package init(open: Int, limit: Int, connections: Int, mostConnections: Int) {
        (self.open, self.limit) = (open, limit)
        (self.connections, self.mostConnections) = (connections, mostConnections)
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard open * 5 >= limit * 4 || connections * 5 >= mostConnections * 4 else { return [] }
        return [
            Finding(
                .descriptorsLow, .warning,
                "\(witness.node) has \(connections) of the \(mostConnections) connections that it takes, and "
                    + "\(open) of \(limit) descriptors are open.", on: [witness.node],
                [
                    Fact("open", open), Fact("limit", limit), Fact("connections", connections),
                    Fact("most_connections", mostConnections),
                ],
                effect: "When none is left nobody else can connect.",
                next: "ulimit -n 65536  # before \(witness.node) is started; systemd: LimitNOFILE=65536")
        ]
    }
}
