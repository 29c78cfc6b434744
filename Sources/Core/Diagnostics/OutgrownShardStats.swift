/// A shard that is too large or too busy for its nodes, while other nodes could take a part of it.
package struct OutgrownShardStats: DiagnosticCheck {
    package enum Resource: Sendable { case memory, processor }

    /// Shards share Raft groups, so many of them cost little.
    private static let advisedShards: Int = 64

    private let shard: String
    private let resource: Resource
    private let spareNodes: [String]
    package var shardCount: Int = 1
    package var maxShardCount: Int = .max
    package var depth: Int = 0

    /// `shard` may be a namespace without shards.
    package init(shard: String, lacks resource: Resource, spareNodes: [String]) {
        self.shard = shard
        self.resource = resource
        self.spareNodes = spareNodes
    }

    private var namespace: Substring { shard.prefix { $0 != "." } }

    /// A multiple of the current count, so that each shard is divided evenly.
    private var advisedCount: Int {
        let factor: Int = max(2, (Self.advisedShards + shardCount - 1) / shardCount)
        return shardCount * min(factor, maxShardCount / shardCount)
    }

    private var caveats: [String?] {
        let segments: String = plural(depth, "segment is", "\(depth) segments are")
        return [
            shardCount == 1
                ? "Tasks, services and the etcd and Consul ports need a namespace without shards." : nil,
            depth > 0 ? "Names whose first \(segments) equal stay in one shard." : nil,
        ]
    }

    package func findings(by _: ReportingNode) -> [Finding] {
        guard advisedCount > shardCount else { return [] }
        let problem: String =
            resource == .memory
            ? "outgrows the memory of its nodes, while \(formatShortList(spareNodes)) "
                + "\(plural(spareNodes.count, "has", "have")) room"
            : "overloads its nodes, and can't use \(formatShortList(spareNodes))"
        let effect: String = "Moving it can't help. With more shards, the namespace spreads over more nodes."
        return [
            Finding(
                .placementBlocked, resource == .memory ? .warning : .notice,
                "The \(shardCount == 1 ? "namespace" : "shard") \(shard) \(problem).",
                [Evidence("namespace", shard), Evidence("shards", shardCount)],
                effect: ([effect] + caveats.compactMap(\.self)).joined(separator: " "),
                next: "parley ns set \(namespace) --shards \(advisedCount)")
        ]
    }
}
