/// A node's memory use and limit, in bytes.
package struct MemoryFigures: Judged {
    private let used, warning, limit: Int
    /// Whether writes that consume memory are being rejected.
    private let isFull: Bool
    /// The estimated bytes by category, the largest first.
    private let categories: [(name: String, bytes: Int)]

    /// Use of `warning` bytes or more is reported as low memory.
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
            "\(witness.node) uses \(size(used)) of its \(size(limit)) memory limit"
            + (categories.isEmpty ? "." : ", mostly for \(largest).")
        return [
            Finding(
                isFull ? .memoryFull : .memoryLow, isFull ? .critical : .warning, detail, on: [witness.node],
                [Fact("used_bytes", used), Fact("limit_bytes", limit)]
                    + categories.map { Fact("\($0.name)_bytes", $0.bytes) },
                effect: isFull
                    ? """
                    The cluster rejects writes that consume memory (memory_full); reads and deletes still \
                    work.
                    """
                    : """
                    History is compacted early; if use keeps growing, writes that consume memory will be \
                    rejected.
                    """,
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

/// A node's open file descriptors and connections, and their limits.
package struct DescriptorFigures: Judged {
    private let open, limit, connections, mostConnections: Int

    /// Some descriptors are reserved for peers and files; the rest are available for connections.
    package init(open: Int, limit: Int, connections: Int, mostConnections: Int) {
        (self.open, self.limit) = (open, limit)
        (self.connections, self.mostConnections) = (connections, mostConnections)
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard open * 5 >= limit * 4 || connections * 5 >= mostConnections * 4 else { return [] }
        return [
            Finding(
                .descriptorsLow, .warning,
                "\(witness.node) is using \(connections) of \(mostConnections) allowed connections and "
                    + "\(open) of \(limit) file descriptors.", on: [witness.node],
                [
                    Fact("open", open), Fact("limit", limit), Fact("connections", connections),
                    Fact("most_connections", mostConnections),
                ],
                effect: "When the limit is reached, new clients can't connect.",
                next: "ulimit -n 65536  # before \(witness.node) is started; systemd: LimitNOFILE=65536")
        ]
    }
}
