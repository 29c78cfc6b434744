import API
import Diagnostics
import NodeSettings
import Primitives
import Store

/// Samples one shard for the node's doctor and metrics, and measures its request rate.
final class ShardObserver {
    static let searchInterval: Instant.TimeAmount = .seconds(10)
    private static let rateWindow: Instant.TimeAmount = .seconds(5)

    /// The group's doctor would mix up the queues and watches of its shards.
    private let trends: Doctor = Doctor()
    private var nextSearch: Instant?
    private var stateFindings: [Finding] = []
    private var callCounts: [(time: Instant, count: Int)] = []
    private var watchCounters: [UInt64] = []
    private var rankedIndex: LogIndex?
    /// The number of recent entries, of which older ones count less.
    private(set) var recentWrites: UInt64 = 0
    /// One of each kind.
    private(set) var findings: [Finding] = []
    private(set) var requestsPerSecond: Int = 0

    /// The searches of a group's shards begin at different times, by `position`, so that no turn is long.
    func sample(_ shard: HostedShard, at position: Int, in group: NodeEnvironment) {
        let now: Instant = group.now
        let watchers: (behind: Int, open: Int) = shard.watchCounts
        trends.sample(
            at: now, hasLeader: true, watchersBehind: watchers.behind, refusedConnections: 0,
            queues: shard.core.isLeader ? shard.core.keyspace.queues(limit: Doctor.queues) : [])
        measureRate(of: shard, at: now)
        let due: Instant = nextSearch ?? now + .seconds(position % Int(Self.searchInterval.seconds))
        nextSearch = due <= now ? now + Self.searchInterval : due
        if due <= now { stateFindings = group.firstFindings(of: search(shard, in: group)) }
        findings = stateFindings
        guard let since = trends.watchersBehindSince else { return }
        findings += group.firstFindings(
            of: [WatcherStats(behind: watchers.behind, open: watchers.open, for: now - since)])
    }

    private func measureRate(of shard: HostedShard, at now: Instant) {
        let count: Int = shard.callCount
        while callCounts.count > 1, now - callCounts[1].time >= Self.rateWindow { callCounts.removeFirst() }
        if let first = callCounts.first {
            requestsPerSecond = Int((Double(count - first.count) / (now - first.time).seconds).rounded(.up))
        }
        callCounts.append((now, count))
    }

    /// Only the leader searches the state, so that a problem is reported once.
    private func search(_ shard: HostedShard, in group: NodeEnvironment) -> [any DiagnosticCheck] {
        guard shard.core.isLeader else { return [] }
        let tasks: [TransitionRecord] =
            shard.entry.sharding.count > 1
            ? [] : shard.trail.newest(TransitionLog.capacity, of: .task)
        return ReplicatedStateChecks(keyspace: shard.core.keyspace, time: group.wall)
            .resources(tasks) { trends.growth(of: $0, at: group.now) }.map(\.figures)
    }

    func updateRecentWrites(of shard: HostedShard) {
        let index: LogIndex = shard.core.keyspace.appliedIndex
        let last: LogIndex = exchange(&rankedIndex, with: index) ?? index
        recentWrites = recentWrites / 2 + (index - min(index, last))
    }

    /// Returns the gauges, and the rise of the counters since the last call. A sum of the counters
    /// themselves would fall when a shard leaves.
    func takeCounts(of shard: HostedShard) -> StoreCounts {
        var counts: StoreCounts = shard.exporter.counts
        for (index, last) in exchange(&watchCounters, with: counts.watchCounters).enumerated() {
            counts.watchCounters[index] -= min(last, counts.watchCounters[index])
        }
        return counts
    }
}

extension NodeEnvironment {
    /// Returns the first finding of each kind.
    func firstFindings(of checks: [any DiagnosticCheck]) -> [Finding] {
        let node: ReportingNode = ReportingNode(node: configuration.name, url: "", time: wall)
        var codes: Set<String> = []
        return checks.flatMap { $0.findings(by: node) }.filter { codes.insert($0.code).inserted }
    }
}
