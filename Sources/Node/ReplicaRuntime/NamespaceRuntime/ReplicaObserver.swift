import API
import Consensus
import Diagnostics
import NodeSettings
import Primitives
import Store

/// Samples a namespace's replica and its shards for the node's doctor and metrics.
final class ReplicaObserver: EnvironmentAccess {
    private static let maxLag: Instant.TimeAmount = .seconds(10)
    /// Placement changes a shard's leader by transfers, so only repeated timeouts are a finding.
    private static let minElectionTimeouts: Int = 4
    /// Busy keys are sought in this many shards with the most writes, and in that with the largest history.
    private static let searchedShards: Int = 2

    let environment: NodeEnvironment
    private let exporter: MetricsExporter
    private let metrics: NodeMetrics
    private let trail: TransitionLog
    private let consistency: ConsistencyChecker
    private let health: MemberHealth
    private let core: ReplicaCore
    private let doctor: Doctor
    private var quiescentAt: Instant = .zero
    private var nextSearch: Instant = .zero
    private var stateFindings: [Finding] = []
    /// One of each kind, about the group.
    private(set) var findings: [Finding] = []
    private(set) var busyKeys: [KeyStats] = []

    /// The components that have watched the replica.
    struct Observers {
        let doctor: Doctor
        let metrics: NodeMetrics
        let trail: TransitionLog
        let health: MemberHealth
    }

    init(core: ReplicaCore, exporter: MetricsExporter, consistency: ConsistencyChecker, observers: Observers)
    {
        self.exporter = exporter
        metrics = observers.metrics
        trail = observers.trail
        self.consistency = consistency
        health = observers.health
        environment = core.environment
        self.core = core
        doctor = observers.doctor
    }

    var logBytes: Int { metrics.logBytes }

    func pendingRequests(with shards: [HostedShard]) -> (pending: Int, waiting: Int) {
        var total: (pending: Int, waiting: Int) = exporter.requests
        for shard in shards where shard.core.shard != nil {
            let requests: (pending: Int, waiting: Int) = shard.exporter.requests
            total = (total.pending + requests.pending, total.waiting + requests.waiting)
        }
        return total
    }

    func update(_ shards: [HostedShard]) {
        if core.isQuiescent { quiescentAt = now }
        guard doctor.nextSample <= now else { return }
        doctor.sample(
            at: now, hasLeader: core.leaderHint != nil, watchersBehind: 0, refusedConnections: 0, queues: [])
        var carried: StoreCounts = StoreCounts(watchCounters: exporter.carriedCounts.watchCounters)
        for (position, shard) in shards.enumerated() {
            shard.observer.sample(shard, at: position, in: environment)
            if shard.core.shard != nil { carried.add(shard.observer.takeCounts(of: shard)) }
        }
        exporter.carriedCounts = carried
        exporter.contribute()
        if nextSearch <= now { search(shards) }
        findings = stateFindings + environment.firstFindings(of: laggingReplicas())
    }

    private func search(_ shards: [HostedShard]) {
        nextSearch = now + ShardObserver.searchInterval
        // A quiescent group does not change, and compares nothing.
        var consistency: ConsistencyStats = consistency.stats
        consistency.age = min(consistency.age, now - quiescentAt)
        stateFindings = environment.firstFindings(of: leaderChanges() + [consistency])
        for shard in shards { shard.observer.updateRecentWrites(of: shard) }
        busyKeys = core.isLeader ? findBusyKeys(in: shards) : []
    }

    private func findBusyKeys(in shards: [HostedShard]) -> [KeyStats] {
        var searched: [HostedShard] = Array(
            shards.sorted { $0.observer.recentWrites > $1.observer.recentWrites }.prefix(Self.searchedShards))
        if let largest = shards.max(by: { $0.core.keyspace.historyBytes < $1.core.keyspace.historyBytes }),
            !searched.contains(where: { $0 === largest })
        {
            searched.append(largest)
        }
        return searched.flatMap { shard in
            BusyKeys.find(in: shard.core.keyspace, at: wall).map { _, found in
                var stats: KeyStats = found
                stats.namespace = shard.entry.name
                return stats
            }
        }
    }

    private func leaderChanges() -> [any DiagnosticCheck] {
        guard let last = doctor.leaderChanges.last, now - last < LeaderStats.window else { return [] }
        let timeouts: Int = trail.newest(TransitionLog.capacity, of: .raft).count {
            $0.cause == "election_timeout"
                && wall.milliseconds - $0.time.milliseconds < LeaderStats.window.milliseconds
        }
        guard timeouts >= Self.minElectionTimeouts else { return [] }
        return [LeaderStats(changes: doctor.leaderChanges.map { now - $0 }, causes: [:])]
    }

    /// Unreachable and joining replicas have findings of their own.
    private func laggingReplicas() -> [any DiagnosticCheck] {
        guard core.isLeader, !core.isQuiescent else { return [] }
        let monitor: ReplicaLagMonitor = health.refresh()
        return core.raft.peers.compactMap { peer in
            guard !peer.isLearner, let contact = peer.lastContact,
                now - contact < configuration.electionTimeout,
                let age = monitor.age(of: peer, commit: core.raft.commit, now: now), age > Self.maxLag
            else { return nil }
            return ReplicaStats.behind(
                peer: name(of: peer.id), entries: Int(core.raft.commit - peer.match), age)
        }
    }
}
