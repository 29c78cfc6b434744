/// A node's memory use and limit, in bytes.
package struct MemoryStats: DiagnosticCheck {
    private let used, warning, limit: Int
    /// Whether writes that consume memory are being rejected.
    private let isFull: Bool
    /// The estimated bytes by category, the largest first.
    private let categories: [(name: String, bytes: Int)]
    package var namespaces: NamespaceSizes = NamespaceSizes()

    /// `warning` is the memory use, in bytes, at which a low-memory finding is reported.
    package init(
        used: Int, warning: Int, limit: Int, isFull: Bool, categories: [(name: String, bytes: Int)] = []
    ) {
        (self.used, self.warning, self.limit, self.isFull) = (used, warning, limit, isFull)
        self.categories = categories.filter { $0.bytes > 0 }.sorted { $0.bytes > $1.bytes }
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard isFull || used >= warning else { return [] }
        let largest = formatList(categories.prefix(3).map { "\($0.name) (\(formatBytes($0.bytes)))" })
        let detail =
            "\(reporter.node) uses \(formatBytes(used)) of its \(formatBytes(limit)) memory limit"
            + (categories.isEmpty ? "." : ", mostly for \(largest).") + namespaces.sentence
        return [
            Finding(
                isFull ? .memoryFull : .memoryLow, isFull ? .critical : .warning, detail, on: [reporter.node],
                [Evidence("used_bytes", used), Evidence("limit_bytes", limit)] + namespaces.evidence
                    + categories.map { Evidence("\($0.name)_bytes", $0.bytes) },
                effect: isFull
                    ? """
                    \(namespaces.rejection) writes that consume memory (memory_full); reads and deletes \
                    still work.
                    """
                    : """
                    Old revisions are compacted early. If memory use keeps growing, writes that \
                    consume memory will be rejected.
                    """,
                next: nextStep(at: reporter.url))
        ]
    }

    /// Returns a suggested command for reducing the largest category of memory use that an operator can
    /// shrink.
    private func nextStep(at url: String) -> String {
        let compaction = "curl -X PATCH '\(url)/compaction?max_age=1m'"
        let steps = [
            "history": compaction,
            "keys": "curl '\(url)/kv?delimiter=/'  # then delete keys, or raise --memory-limit",
            "tasks": "curl '\(url)/tasks?state=ready'  # then start workers, or cancel tasks",
            "namespaces": "curl '\(url)/ns?health'  # then delete data, or add hosts; a namespace that "
                + "outgrows one machine needs more shards",
            "jobs": "curl '\(url)/jobs'  # then finish or cancel jobs",
            "queues": "curl '\(url)/queues'  # then consume, purge or delete queues",
            "topics": "curl '\(url)/topics'  # then lower their max_bytes, or delete topics",
            "services": "curl '\(url)/services'  # then deregister unused instances",
            "logged_messages": "curl '\(url)/participants'  # then empty their inboxes",
        ]
        return categories.compactMap { steps[$0.name] }.first ?? compaction
    }
}

/// A node's open file descriptors and connections, and their limits.
package struct DescriptorStats: DiagnosticCheck {
    private let open, limit, connections, maxConnections: Int

    /// `limit` is the file descriptor limit. Some descriptors are reserved for peers and files, and the rest
    /// are available for client connections.
    package init(open: Int, limit: Int, connections: Int, maxConnections: Int) {
        (self.open, self.limit) = (open, limit)
        (self.connections, self.maxConnections) = (connections, maxConnections)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard open * 5 >= limit * 4 || connections * 5 >= maxConnections * 4 else { return [] }
        return [
            Finding(
                .descriptorsLow, .warning,
                "\(reporter.node) is using \(connections) of \(maxConnections) allowed connections and "
                    + "\(open) of \(limit) file descriptors.", on: [reporter.node],
                [
                    Evidence("open", open), Evidence("limit", limit), Evidence("connections", connections),
                    Evidence("most_connections", maxConnections),
                ],
                effect: "When the limit is reached, new clients can't connect.",
                next: "ulimit -n 65536  # before \(reporter.node) is started; systemd: LimitNOFILE=65536")
        ]
    }
}
