import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// For the shards that this node leads, reports the usage of quotas to the root group, and passes back the
/// totals of all shards.
final class QuotaController: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .milliseconds(250)
    /// The least time between two updates of a shard's share.
    private static let writeInterval: Instant.TimeAmount = .seconds(1)
    /// As for node reports, all nodes together add at most 20 entries a second.
    private static let intervalPerMember: Instant.TimeAmount = .milliseconds(50)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private var nextCheck: Instant = .zero
    private var nextReport: Instant = .zero
    private var nextUpdates: [ShardID: Instant] = [:]

    init(root: RootReplica, host: NamespaceHost) {
        environment = root.environment
        self.root = root
        self.host = host
    }

    /// Needs no deadline, because the root replica's heartbeats wake the event loop.
    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.interval
        if !nextUpdates.isEmpty { nextUpdates = nextUpdates.filter { now < $0.value } }
        var totals: [String: QuotaTotals] = [:]
        var action: ReportQuotaUsage = ReportQuotaUsage()
        let sharded: [OpenReplica] = host.loops.all.filter {
            ($0.namespace.sharding.count > 1 || $0.namespace.isCarrier) && $0.statistics.isLeader
        }
        for open in sharded.flatMap(host.shards) {
            guard let (quotas, committed) = open.statistics.quotas else { continue }
            let shard: Namespace = open.entry
            let stored: QuotaReport? = root.core.keyspace.quotaReport(of: shard)
            let report: QuotaReport = QuotaReport(quotas, of: shard, at: wall, after: stored)
            if report.usage != stored?.usage ?? [] { action.reports.append(report) }
            guard let stored, nextUpdates[shard.shardID] == nil,
                !report.usage.isEmpty || !committed.usage.isEmpty
            else { continue }
            let sum: QuotaTotals =
                totals[shard.baseName] ?? QuotaTotals(of: shard.baseName, in: root.core.keyspace)
            totals[shard.baseName] = sum
            var shares: QuotaShares = QuotaShares(shard.sharding, report: stored, totals: sum)
            shares.version = root.core.keyspace.appliedIndex.rawValue
            guard shares.usage != committed.usage, shares.version > committed.version else { continue }
            nextUpdates[shard.shardID] = now + Self.writeInterval
            host.submit(SetQuotaShares { $0.shares = shares }, to: open)
        }
        guard !action.reports.isEmpty, nextReport <= now, root.core.leaderHint != nil else { return }
        // Usage that is not reported yet counts as free, so the other shards would be given it again.
        nextReport = now + Self.intervalPerMember * memberList.members.count
        root.submit(action)
    }
}
