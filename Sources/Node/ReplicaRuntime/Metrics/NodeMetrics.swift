import API
import Admission
import Backups
import Consensus
package import ConsulAPI
import Diagnostics
import HTTP
import Messaging
import NodeServices
import NodeSettings
import Platform
package import Primitives
import Replication
import Security
import Store
import Telemetry

/// The node's metrics. Only the node loop uses them, so they need no synchronization.
package final class NodeMetrics {
    private var metrics = Metrics()
    /// The values that the node's totals include.
    private var contributed: Metrics = Metrics()
    private let requestsFamily: Metrics.Family
    private let durationFamily: Metrics.Family
    private var series: [RouteKey: Series] = [:]
    /// Consecutive responses usually belong to the same series.
    private var latest: (key: RouteKey, series: Series)?
    private let forwards: Metrics.Counter
    private let peerRejections: Metrics.Counter
    private let syncs: Metrics.Histogram
    private let persists: Metrics.Counter
    private let entries: Metrics.Counter
    private let leaderChanges: Metrics.Counter
    private let elections: Metrics.Counter
    private let checkpoints: Metrics.Counter
    private let checkpointDamages: Metrics.Counter
    private let checkpointBytes: Metrics.Gauge
    private let checkpointSeconds: Metrics.Gauge
    private let peerBytesSent: Metrics.Counter
    private let unknownOutcomes: Metrics.Counter
    private let audited: Metrics.Counter, auditLost: Metrics.Counter
    private let commits: Metrics.Histogram
    private let expiredLeases: Metrics.Counter
    private let failedTasks: Metrics.Counter
    private let loopDelay: Metrics.Gauge
    private let dns: DNSMetrics
    private let certificates: CertificateMetrics
    private let consistency: ConsistencyMetrics
    private let namespaces: NamespaceMetrics
    private let status: StatusMetrics
    private let watches: WatchMetrics
    private let gossip: GossipMetrics
    private let clock: ClockMetrics
    private let links: LinkMetrics
    private let state: StateMetrics
    private let services: ServiceMetrics
    private let memory: MemoryMetrics
    private let faults: FaultMetrics
    private let backups: BackupMetrics
    private var consul: ConsulMetrics?
    private var lastLeader: NodeID?
    /// The log entry whose commit latency is being measured, and when it was submitted to the write-ahead
    /// log. Only one entry is measured at a time.
    private var timed: (index: LogIndex, since: Instant)?

    /// Bytes of the log on disk.
    package internal(set) var logBytes = 0

    /// The delay above which an event loop iteration counts as late.
    package static let delayThreshold = Instant.TimeAmount.milliseconds(100)

    private struct RouteKey: Hashable {
        var route: RouteIndex?
        var method: Method
        var status: Int
    }

    private struct Series {
        var count: Metrics.Counter
        var duration: Metrics.Histogram
    }

    init() {
        requestsFamily = metrics.family(
            "parley_http_requests_total", .counter, help: "Requests by route, method and status.",
            labels: ["route", "method", "status"])
        durationFamily = metrics.family(
            "parley_http_request_duration_seconds", .histogram(bounds: Metrics.latencyBounds),
            help: "Time from a request to its response.", labels: ["route", "method"])
        forwards = metrics.counter(
            "parley_forwarded_total", help: "Writes of this node's clients that were forwarded to the leader."
        )
        peerRejections = metrics.counter(
            "parley_peer_refusals_total",
            help: "Message batches that a peer rejected, for example because it belongs to another cluster.")
        syncs = metrics.histogram(
            "parley_wal_fsync_seconds", help: "Duration of each sync of the write-ahead log.",
            bounds: Metrics.latencyBounds)
        persists = metrics.counter(
            "parley_wal_persists_total", help: "Batches of entries submitted to the write-ahead log.")
        entries = metrics.counter(
            "parley_wal_entries_total", help: "Entries submitted to the write-ahead log.")
        leaderChanges = metrics.counter(
            "parley_raft_leader_changes_total", help: "Leader changes seen by this node.")
        elections = metrics.counter("parley_raft_elections_total", help: "Elections started by this node.")
        checkpoints = metrics.counter("parley_checkpoints_total", help: "Checkpoints written.")
        checkpointDamages = metrics.counter(
            "parley_checkpoints_damaged_total",
            help: "Checkpoints found damaged on disk when they were read for a peer.")
        checkpointBytes = metrics.gauge("parley_checkpoint_bytes", help: "Size of the newest checkpoint.")
        checkpointSeconds = metrics.gauge(
            "parley_checkpoint_seconds", help: "Time taken to write the newest checkpoint.")
        peerBytesSent = metrics.counter(
            "parley_peer_sent_bytes_total", help: "Bytes sent to peers in requests.")
        unknownOutcomes = metrics.counter(
            "parley_outcome_unknown_total",
            help: "Writes whose outcome was unknown when the response was sent.")
        audited = metrics.counter(
            "parley_audit_records_total", help: "Audit records of changes and rejections.")
        auditLost = metrics.counter(
            "parley_audit_lost_total",
            help: "Audit records that could not be written to the --audit-log file.")
        commits = metrics.histogram(
            "parley_raft_commit_seconds",
            help: "On the leader: time from starting to write a batch of entries to committing it.",
            bounds: Metrics.latencyBounds)
        expiredLeases = metrics.counter(
            "parley_leases_expired_total", help: "Leases that expired without being renewed.")
        failedTasks = metrics.counter(
            "parley_tasks_failed_total", help: "Tasks that failed finally while this node led their group.")
        loopDelay = metrics.gauge(
            in: metrics.family(
                "parley_late_seconds_total", .total,
                help: "Total event loop delay in seconds, counting only delays over 0.1 s."))
        dns = DNSMetrics(&metrics)
        certificates = CertificateMetrics(&metrics)
        consistency = ConsistencyMetrics(&metrics)
        namespaces = NamespaceMetrics(&metrics)
        watches = WatchMetrics(&metrics)
        gossip = GossipMetrics(&metrics)
        clock = ClockMetrics(&metrics)
        links = LinkMetrics(&metrics)
        state = StateMetrics(&metrics)
        services = ServiceMetrics(&metrics)
        memory = MemoryMetrics(&metrics)
        status = StatusMetrics(&metrics)
        faults = FaultMetrics(&metrics)
        backups = BackupMetrics(&metrics)
        // Export the counters of the most common routes as zero from startup. Otherwise Prometheus's `rate()`
        // would miss their first error.
        for route in RouteIndex.all where Self.preregisteredRoutes.contains(route.entry.pattern) {
            _ = register(RouteKey(route: route, method: route.entry.method, status: 200))
        }
    }

    private static let preregisteredRoutes: Set<String> = ["/kv/{key...}", "/txn"]

    /// Records the results of comparing the replicas' states, and whether the node is out of service.
    func record(_ counts: NamespaceMetrics.Counts) { namespaces.set(counts, in: &metrics) }

    func record(_ stats: ConsistencyStats, count: UInt64, _ reason: OutOfService?) {
        consistency.set(stats, count: count, reason, in: &metrics)
    }

    /// Records the gossip membership metrics.
    func record(_ status: GossipStatus) { gossip.set(status, in: &metrics) }

    /// Records the clock metrics.
    func record(_ monitor: ClockMonitor) { clock.set(monitor, in: &metrics) }

    /// Records the link, event and message metrics.
    func record(_ counters: MessageCounters) { links.set(counters, in: &metrics) }

    /// Records the watches and the size of the coordination state.
    func record(_ counts: StoreCounts) {
        watches.set(counts, in: &metrics)
        state.set(counts, in: &metrics)
    }

    func record(_ instances: HealthCounts) { services.set(instances, in: &metrics) }

    func recordProbe(_ result: String) { services.recordProbe(result, in: &metrics) }

    /// Records the memory usage by category.
    func record(_ breakdown: MemoryBreakdown) { memory.set(breakdown, in: &metrics) }

    /// Records the fault injection metrics.
    func record(_ table: FaultTable) { faults.set(table, in: &metrics) }

    package func record(_ response: DNSResponse) { dns.record(response, in: &metrics) }

    /// Records when certificates and CRLs expire.
    func record(_ secrets: TLSCredentials) { certificates.set(secrets, in: &metrics) }

    /// Records the scheduled backup metrics.
    func record(_ clock: BackupScheduler?, lag: Instant.TimeAmount, since start: Instant, at now: Instant) {
        backups.set(clock, lag: lag, since: start, at: now, in: &metrics)
    }

    /// Records the numbers of audit records written and lost.
    func record(auditRecords: UInt64, _ file: AuditFile?) {
        metrics.set(audited, to: auditRecords)
        metrics.set(auditLost, to: file?.lost ?? 0)
    }

    /// Records a request whose response was sent or has started.
    func recordResponse(_ request: InFlightRequest, _ status: Int, at now: Instant) {
        if status == 504 { metrics.increment(unknownOutcomes) }
        let key = RouteKey(route: request.audited.route, method: request.audited.method, status: status)
        let series = latest.flatMap { $0.key == key ? $0.series : nil } ?? series[key] ?? register(key)
        latest = (key, series)
        metrics.increment(series.count)
        metrics.observe((now - request.startedAt).seconds, in: series.duration)
    }

    private func register(_ key: RouteKey) -> Series {
        let route = key.route?.entry.pattern ?? "none"
        let method = "\(key.method)".lowercased()
        let new = Series(
            count: metrics.counter(in: requestsFamily, [route, method, "\(key.status)"]),
            duration: metrics.histogram(in: durationFamily, [route, method]))
        series[key] = new
        for failure in ["500", "503", "504"] {
            _ = metrics.counter(in: requestsFamily, [route, method, failure])
        }
        return new
    }

    /// Counts writes that were forwarded to the leader.
    func recordForwarded(_ count: Int) { metrics.increment(forwards, by: UInt64(count)) }

    /// Counts a batch of messages that a peer rejected.
    func recordPeerRejection() { metrics.increment(peerRejections) }

    /// Counts entries submitted to the log and, on the leader, starts timing their commit.
    func recordPersist(_ persist: Persist, isLeader: Bool, at now: Instant) {
        if isLeader, timed == nil, let last = persist.entries.last { timed = (last.index, now) }
        metrics.increment(persists)
        metrics.increment(entries, by: UInt64(persist.entries.count))
    }

    /// Whether a commit latency measurement is in progress.
    var isTimingCommit: Bool { timed != nil }

    /// Ends the commit latency measurement if `index` includes its entry.
    func recordCommit(_ index: LogIndex, at now: Instant) {
        guard let entry = timed, entry.index <= index else { return }
        metrics.observe((now - entry.since).seconds, in: commits)
        timed = nil
    }

    package func recordSync(_ span: Instant.TimeAmount) { metrics.observe(span.seconds, in: syncs) }

    /// Records an event loop delay.
    package func recordDelay(by span: Instant.TimeAmount) { metrics.add(span.seconds, to: loopDelay) }

    func recordCoordination(_ step: CoordinationTransition, isLeader: @autoclosure () -> Bool) {
        // A replica that catches up repeats old failures.
        if case .task(_, _, _, _, .failed, _) = step, isLeader() { metrics.increment(failedTasks) }
        if case .lease(_, .expired) = step { metrics.increment(expiredLeases) }
    }

    func recordTransition(_ transition: Transition) {
        timed = nil
        if transition.to == .candidate && transition.from != .candidate { metrics.increment(elections) }
        if let leader = transition.leader, leader != lastLeader {
            lastLeader = leader
            metrics.increment(leaderChanges)
        }
    }

    /// Counts a checkpoint that was found damaged when it was read for a peer.
    func recordDamagedCheckpoint() { metrics.increment(checkpointDamages) }

    func recordCheckpoint(bytes: Int, duration: Instant.TimeAmount) {
        metrics.increment(checkpoints)
        metrics.set(checkpointBytes, to: bytes)
        metrics.set(checkpointSeconds, to: duration.seconds)
    }

    func recordPeerBytes(_ count: Int) { metrics.increment(peerBytesSent, by: UInt64(count)) }

    package func enableConsul() { consul = ConsulMetrics(&metrics) }

    package func recordConsulRequest(to route: ConsulRoute?, status: Int, duration: Instant.TimeAmount) {
        consul?.recordRequest(to: route, status: status, duration: duration, in: &metrics)
    }

    package func addConsulQueries(blocked count: Int) { consul?.add(blockingQueries: count, in: &metrics) }

    /// The numbers of requests, and the latencies of key reads, writes and syncs, since the start.
    struct Activity {
        var reads: UInt64 = 0, writes: UInt64 = 0, errors: UInt64 = 0
        var gets, updates, syncs: BucketCounts
    }

    private static let storedResources: Set<Substring> = [
        "kv", "txn", "leases", "locks", "elections", "semaphores", "barriers", "queues", "tasks", "workers",
        "schedules", "jobs", "groups", "services", "topics",
    ]

    private static let safeMethods: Set<String> = ["get", "head", "options"]
    private static let timedWrites: Set<[String]> = Set(
        RouteIndex.all.map(\.entry).filter(isTimedWrite).map { [$0.pattern, "\($0.method)".lowercased()] })

    /// Whether a route counts towards the write latency. One that can wait for another client does not.
    private static func isTimedWrite(_ entry: RouteEntry) -> Bool {
        !entry.method.isSafe && !entry.parameters.contains(.wait)
            && storedResources.contains(entry.pattern.dropFirst().prefix(while: { $0 != "/" }))
    }

    func activity(adding totals: MetricTotals?) -> Activity {
        var all: Metrics = metrics
        if let totals { all.add(totals.value) }
        let gets: Metrics.Histogram = all.histogram(in: durationFamily, ["/kv/{key...}", "get"])
        var activity = Activity(
            gets: all.bucketCounts(of: gets), updates: BucketCounts(emptyWith: Metrics.latencyBounds),
            syncs: all.bucketCounts(of: syncs))
        for labels in all.labels(in: requestsFamily) {
            let counter: Metrics.Counter = all.counter(in: requestsFamily, labels)
            let count: UInt64 = all.value(of: counter)
            let isRead: Bool = labels.contains(where: Self.safeMethods.contains)
            if isRead { activity.reads += count } else { activity.writes += count }
            if labels.last?.hasPrefix("5") == true { activity.errors += count }
        }
        for labels in all.labels(in: durationFamily) where Self.timedWrites.contains(labels) {
            let durations: Metrics.Histogram = all.histogram(in: durationFamily, labels)
            activity.updates.add(all.bucketCounts(of: durations))
        }
        return activity
    }

    func contribute(to totals: MetricTotals, isClosing: Bool) {
        if isClosing { metrics.resetGauges() }
        totals.add(metrics, since: exchange(&contributed, with: metrics))
    }

    func exposition(
        openMetrics: Bool, _ sample: StatusMetrics.Sample, load: LoadMetrics, totals: MetricTotals?
    ) -> [UInt8] {
        status.set(sample, in: &metrics)
        state.set(ProcessUsage.now(), in: &metrics)
        var scrape: Metrics = metrics
        load.add(to: &scrape)
        if let totals { scrape.add(totals.value) }
        return scrape.exposition(openMetrics ? .openMetrics : .prometheus)
    }
}
