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
    private var proposals: [GroupID: (version: UInt64, retryAt: Instant)] = [:]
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
        let limited: [OpenReplica] = host.loops.all.filter {
            $0.status.hasSizeLimit || host.catalogue[$0.name]?.maxBytes ?? 0 > 0
        }
        nextCheck = now + (hasLimits || !limited.isEmpty ? Self.interval : Self.idleInterval)
        let led: [OpenReplica] = limited.filter(\.statistics.mayLimitSize)
        guard !led.isEmpty else { return }
        proposals = proposals.filter { now < $0.value.retryAt }
        mutedUntil = mutedUntil.filter { now < $0.value }
        let usage: [GroupID: Int] = root.core.keyspace.reportedUsage()
        var totals: [String: Int] = [:]
        for shard in host.catalogue.values where shard.maxBytes > 0 {
            totals[shard.baseName, default: 0] += usage[shard.group] ?? 0
        }
        for replica in led {
            let shard: Namespace = replica.namespace
            var limit: SizeLimit = SizeLimit()
            if shard.maxBytes > 0 {
                let bytes: Int = usage[shard.group] ?? 0
                limit = SizeLimit(
                    maxBytes: shard.maxBytes, shardCount: shard.sharding.count, shardBytes: bytes,
                    totalBytes: max(bytes, totals[shard.baseName] ?? 0))
            }
            limit.version = root.core.keyspace.appliedIndex.rawValue
            propose(limit, to: replica)
            guard mutedUntil[shard.baseName] == nil, stats(of: replica)?.rejectsWrites == true else {
                continue
            }
            mutedUntil[shard.baseName] = now + Self.logInterval
            report(
                .warning(
                    "namespace \(shard.baseName): writes are rejected at its limit of \(shard.maxBytes) bytes"
                ))
        }
    }

    private func propose(_ limit: SizeLimit, to replica: OpenReplica) {
        let committed: SizeLimit = replica.statistics.sizeLimit
        let isPending: Bool =
            proposals[replica.directory.group].map { $0.version > committed.version } ?? false
        guard !isPending, limit.version > committed.version,
            limit.differs(from: committed, by: replica.namespace.sizeTolerance)
        else { return }
        proposals[replica.directory.group] = (limit.version, now + Self.retryInterval)
        host.loops.run(on: replica) { $0.submit(SetSizeLimit { $0.limit = limit }) }
    }

    /// One check for each namespace with a replica on this node that is full or nearly so.
    var checks: [NamespaceSizeStats] {
        var byName: [String: NamespaceSizeStats] = [:]
        for replica in host.loops.all where byName[replica.namespace.baseName]?.rejectsWrites != true {
            if let stats = stats(of: replica) { byName[replica.namespace.baseName] = stats }
        }
        return Array(byName.values)
    }

    private func stats(of replica: OpenReplica) -> NamespaceSizeStats? {
        let limit: SizeLimit = replica.statistics.sizeLimit
        guard limit.isSet else { return nil }
        let used: Int = replica.statistics.storedBytes
        var rejectsWrites: Bool = used + limit.otherShards >= limit.maxBytes
        if let rejected = replica.statistics.rejectedGrowth,
            wall.milliseconds - rejected.time.milliseconds < Self.rejectionMemory.milliseconds
        {
            rejectsWrites = !limit.admits(rejected.bytes, used: used)
        }
        guard rejectsWrites || used + limit.otherShards >= limit.maxBytes / 100 * Self.nearPercent else {
            return nil
        }
        return NamespaceSizeStats(
            name: replica.namespace.baseName, maxBytes: limit.maxBytes, usedBytes: used + limit.otherShards,
            rejectsWrites: rejectsWrites)
    }
}
