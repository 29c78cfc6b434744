/// A shard that is too large or too busy for its nodes, while other nodes could take a part of it.
package struct OutgrownShardStats: DiagnosticCheck {
    package enum Resource: Sendable { case memory, processor }

    /// Where shards share Raft groups, many of them cost little.
    private static let advisedShards: Int = 64

    private let shard: String
    private let resource: Resource
    private let spareNodes: [String]
    package var shardCount: Int = 1
    package var maxShardCount: Int = .max
    package var depth: Int = 0
    /// The number of groups for which the cluster has separate nodes.
    package var replicaSets: Int = 1
    /// Whether `parley ns set --shards` is available.
    package var dividesOnline: Bool = false

    /// `shard` may be a namespace without shards.
    package init(shard: String, lacks resource: Resource, spareNodes: [String]) {
        self.shard = shard
        self.resource = resource
        self.spareNodes = spareNodes
    }

    private var namespace: Substring { shard.prefix { $0 != "." } }

    /// A multiple of the current count, so that each shard is divided evenly.
    private var advisedCount: Int {
        let wanted: Int = dividesOnline ? Self.advisedShards : replicaSets
        return shardCount * min(max(2, (wanted + shardCount - 1) / shardCount), maxShardCount / shardCount)
    }

    private var command: String {
        if dividesOnline { return "parley ns set \(namespace) --shards \(advisedCount)" }
        let options: String = "--shards \(advisedCount)" + (depth > 0 ? " --depth \(depth)" : "")
        return "parley export --ns \(namespace) > \(namespace).ndjson  # with its clients stopped, and after "
            + "a backup; then parley ns delete \(namespace) --confirm \(namespace), parley ns create "
            + "\(namespace) \(options), and parley import --ns \(namespace) \(namespace).ndjson"
    }

    private var caveats: [String?] {
        let segments: String = plural(depth, "segment is", "\(depth) segments are")
        return [
            dividesOnline
                ? nil
                : "Creating it again under its name keeps only the keys, and keeps fencing tokens rising.",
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
                effect: ([effect] + caveats.compactMap(\.self)).joined(separator: " "), next: command)
        ]
    }
}

/// Busy shards with groups of their own that share an overloaded node. Placement does not part those.
package struct HotShardStats: DiagnosticCheck {
    private let shards: [String]
    private let spareNodes: [String]

    /// The first shard should move to `spareNodes`, which have none of the others.
    package init(shards: [String], spareNodes: [String]) {
        self.shards = shards
        self.spareNodes = spareNodes
    }

    package func findings(by _: ReportingNode) -> [Finding] {
        shards.prefix(1).map { first in
            Finding(
                .placementBlocked, .notice,
                "The busy shards \(formatList(shards)) share overloaded nodes, while "
                    + "\(formatList(spareNodes)) \(plural(spareNodes.count, "has", "have")) none of them.",
                [Evidence("namespace", first)],
                effect: "On separate nodes they serve more requests. Naming its nodes pins a shard to them.",
                next: "parley ns set \(first) --nodes \(spareNodes.joined(separator: ","))")
        }
    }
}
