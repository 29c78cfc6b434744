import Backups
import Diagnostics
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Passes each shard that this node leads its share of the namespace's size limit, and reports the namespaces
/// that are full.
final class SizeLimitController: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .milliseconds(100)
    /// The interval while no namespace has a limit. A replica may still have one that was removed.
    private static let idleInterval: Instant.TimeAmount = .seconds(2)
    private static let retryInterval: Instant.TimeAmount = .seconds(1)
    private static let logInterval: Instant.TimeAmount = .seconds(60)
    /// For how long a rejected write marks a namespace as full, unless it would now be accepted.
    private static let rejectionMemory: Instant.TimeAmount = .seconds(600)
    private static let nearPercent: Int = 90

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private var nextCheck: Instant = .zero
    private var hasLimits: Bool = true
    private var proposals: [ShardID: (version: UInt64, retryAt: Instant)] = [:]
    private var mutedUntil: [String: Instant] = [:]

    init(root: RootReplica, host: NamespaceHost) {
        environment = root.environment
        self.root = root
        self.host = host
    }

    func catalogueChanged() {
        nextCheck = .zero
        hasLimits = host.catalogue.values.contains { $0.maxBytes > 0 }
    }

    /// Needs no deadline, because the root replica's heartbeats wake the event loop.
    func advance() {
        guard nextCheck <= now else { return }
        let limited: [OpenShard] = host.loops.all.filter {
            $0.status.hasSizeLimit || $0.namespace.isCarrier || host.catalogue[$0.name]?.maxBytes ?? 0 > 0
        }.flatMap(host.shards).filter { $0.statistics.sizeLimit.isSet || $0.entry.maxBytes > 0 }
        nextCheck = now + (hasLimits || !limited.isEmpty ? Self.interval : Self.idleInterval)
        let led: [OpenShard] = limited.filter(\.statistics.isLed)
        guard !led.isEmpty else { return }
        proposals = proposals.filter { now < $0.value.retryAt }
        mutedUntil = mutedUntil.filter { now < $0.value }
        let usage: [ShardID: Int] = root.core.keyspace.reportedUsage()
        var totals: [String: Int] = [:]
        for shard in host.catalogue.values where shard.maxBytes > 0 {
            totals[shard.baseName, default: 0] += usage[shard.shardID] ?? 0
        }
        for open in led {
            let shard: Namespace = open.entry
            var limit: SizeLimit = SizeLimit()
            if shard.maxBytes > 0 {
                // A carried shard may have data before its first report.
                let bytes: Int = usage[shard.shardID] ?? (shard.isCarried ? open.statistics.storedBytes : 0)
                limit = SizeLimit(
                    maxBytes: shard.maxBytes, shardCount: shard.sharding.count, shardBytes: bytes,
                    totalBytes: max(bytes, totals[shard.baseName] ?? 0))
            }
            limit.version = root.core.keyspace.appliedIndex.rawValue
            propose(limit, to: open)
            guard mutedUntil[shard.baseName] == nil, stats(of: open)?.rejectsWrites == true else {
                continue
            }
            mutedUntil[shard.baseName] = now + Self.logInterval
            report(
                .warning(
                    "namespace \(shard.baseName): writes are rejected at its limit of \(shard.maxBytes) bytes"
                ))
        }
    }

    private func propose(_ limit: SizeLimit, to shard: OpenShard) {
        let committed: SizeLimit = shard.statistics.sizeLimit
        let isPending: Bool =
            proposals[shard.entry.shardID].map { $0.version > committed.version } ?? false
        guard !isPending, limit.version > committed.version,
            limit.differs(from: committed, by: shard.entry.sizeTolerance)
        else { return }
        proposals[shard.entry.shardID] = (limit.version, now + Self.retryInterval)
        host.submit(SetSizeLimit { $0.limit = limit }, to: shard)
    }

    /// One check for each namespace with a replica on this node that is full or nearly so.
    var checks: [NamespaceSizeStats] {
        var byName: [String: NamespaceSizeStats] = [:]
        for shard in host.loops.all.flatMap(host.shards) {
            guard let stats = stats(of: shard), byName[shard.entry.baseName]?.rejectsWrites != true else {
                continue
            }
            byName[shard.entry.baseName] = stats
        }
        return Array(byName.values)
    }

    private func stats(of shard: OpenShard) -> NamespaceSizeStats? {
        let limit: SizeLimit = shard.statistics.sizeLimit
        guard limit.isSet else { return nil }
        let used: Int = shard.statistics.storedBytes
        var rejectsWrites: Bool = used + limit.otherShards >= limit.maxBytes
        if let rejected = shard.statistics.rejectedGrowth,
            wall.milliseconds - rejected.time.milliseconds < Self.rejectionMemory.milliseconds
        {
            rejectsWrites = !limit.admits(rejected.bytes, used: used)
        }
        guard rejectsWrites || used + limit.otherShards >= limit.maxBytes / 100 * Self.nearPercent else {
            return nil
        }
        return NamespaceSizeStats(
            name: shard.entry.baseName, maxBytes: limit.maxBytes, usedBytes: used + limit.otherShards,
            rejectsWrites: rejectsWrites)
    }
}
