import API
import Admission
import Consensus
import Diagnostics
import NodeSettings
import Primitives
import Store

/// Samples a namespace's replica for the node's doctor and metrics, and measures its request rate.
final class ReplicaObserver: EnvironmentAccess {
    private static let searchInterval: Instant.TimeAmount = .seconds(10)
    private static let rateWindow: Instant.TimeAmount = .seconds(5)
    private static let maxLag: Instant.TimeAmount = .seconds(10)
    /// Placement changes a shard's leader by transfers, so only repeated timeouts are a finding.
    private static let minElectionTimeouts: Int = 4

    let environment: NodeEnvironment
    private let exporter: MetricsExporter
    private let metrics: NodeMetrics
    private let watches: WatchManager
    private let admission: AdmissionControl
    private let trail: TransitionLog
    private let consistency: ConsistencyChecker
    private let health: MemberHealth
    private let core: ReplicaCore
    private let doctor: Doctor
    private var quiescentAt: Instant = .zero
    private var nextSearch: Instant = .zero
    private var stateFindings: [Finding] = []
    private var callCounts: [(time: Instant, count: Int)] = []
    /// One of each kind.
    private(set) var findings: [Finding] = []
    private(set) var busyKeys: [KeyStats] = []
    private(set) var requestsPerSecond: Int = 0

    /// The components that have watched the replica.
    struct Observers {
        let doctor: Doctor
        let metrics: NodeMetrics
        let trail: TransitionLog
        let health: MemberHealth
    }

    init(
        core: ReplicaCore, exporter: MetricsExporter, watches: WatchManager, admission: AdmissionControl,
        consistency: ConsistencyChecker, observers: Observers
    ) {
        self.exporter = exporter
        metrics = observers.metrics
        self.watches = watches
        self.admission = admission
        trail = observers.trail
        self.consistency = consistency
        health = observers.health
        environment = core.environment
        self.core = core
        doctor = observers.doctor
    }

    var requests: (pending: Int, waiting: Int) { exporter.requests }

    var logBytes: Int { metrics.logBytes }

    func update() {
        if core.isQuiescent { quiescentAt = now }
        guard doctor.nextSample <= now else { return }
        let watchers: (behind: Int, open: Int) = watches.counts
        doctor.sample(
            at: now, hasLeader: core.leaderHint != nil, watchersBehind: watchers.behind,
            refusedConnections: 0,
            queues: core.isLeader ? core.keyspace.queues(limit: Doctor.queues) : [])
        exporter.contribute()
        measureRate()
        if nextSearch <= now { search() }
        var checks: [any DiagnosticCheck] = laggingReplicas()
        if let since = doctor.watchersBehindSince {
            checks.append(WatcherStats(behind: watchers.behind, open: watchers.open, for: now - since))
        }
        findings = stateFindings + evaluate(checks)
    }

    private func measureRate() {
        let count: Int = admission.scheduler.callCount
        while callCounts.count > 1, now - callCounts[1].time >= Self.rateWindow { callCounts.removeFirst() }
        if let first = callCounts.first {
            requestsPerSecond = Int((Double(count - first.count) / (now - first.time).seconds).rounded(.up))
        }
        callCounts.append((now, count))
    }

    /// Only the leader searches the state, so that a problem is reported once.
    private func search() {
        nextSearch = now + Self.searchInterval
        var checks: [any DiagnosticCheck] = leaderChanges()
        if core.isLeader {
            checks += ReplicatedStateChecks(keyspace: core.keyspace, time: wall)
                .all(trail.newest(TransitionLog.capacity, of: .task)) {
                    doctor.growth(of: $0, at: now)
                }.map(\.figures)
        }
        // A quiescent group does not change, and compares nothing.
        var consistency: ConsistencyStats = consistency.stats
        consistency.age = min(consistency.age, now - quiescentAt)
        checks.append(consistency)
        stateFindings = evaluate(checks)
        busyKeys = checks.compactMap { $0 as? KeyStats }
        for index in busyKeys.indices { busyKeys[index].namespace = configuration.namespace }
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

    private func evaluate(_ checks: [any DiagnosticCheck]) -> [Finding] {
        let node: ReportingNode = ReportingNode(node: configuration.name, url: "", time: wall)
        var codes: Set<String> = []
        return checks.flatMap { $0.findings(by: node) }.filter { codes.insert($0.code).inserted }
    }
}
