import API
import Consensus
import Diagnostics
import FaultInjection
import HTTP
import HTTPServer
import NodeCore
import Primitives
import Store
import TLS
import Telemetry
import WatchProtocol
import Watches

/// What the node counts. Belongs to the node loop; nothing here is shared.
final class NodeMetrics {
    private var metrics = Metrics()
    private let requestsFamily: Metrics.Family
    private let durationFamily: Metrics.Family
    private var series: [RouteKey: Series] = [:]
    private let forwards: Metrics.Counter
    private let peerRefusals: Metrics.Counter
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
    private let late: Metrics.Gauge
    private let certificates: CertificateMetrics
    private let consistency: ConsistencyMetrics
    private var status: StatusMetrics
    private let watches: WatchMetrics
    private let gossip: GossipMetrics
    private let clock: ClockMetrics
    private let ladder: LinkMetrics
    private let state: StateMetrics
    private let memory: MemoryMetrics
    private let faults: FaultMetrics
    private let backups: BackupMetrics
    private var lastLeader: NodeID?
    /// An entry that is to be committed, and when it was handed to the log: one at a time is measured.
    private var timed: (index: LogIndex, since: Instant)?

    /// Bytes of the log on disk.
    var logBytes = 0

    /// So much later than it was due a turn may come before it counts as late.
    static let patience = Instant.Span.milliseconds(100)

    private struct RouteKey: Hashable {
        var route: RoutePlace?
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
            help: "Time from a request to its answer.", labels: ["route", "method"])
        forwards = metrics.counter(
            "parley_forwarded_total", help: "Writes of this node's clients that went to the leader.")
        peerRefusals = metrics.counter(
            "parley_peer_refusals_total", help: "Batches that a peer refused, as of another cluster.")
        syncs = metrics.histogram(
            "parley_wal_fsync_seconds", help: "Time of one sync of the log.", bounds: Metrics.latencyBounds)
        persists = metrics.counter("parley_wal_persists_total", help: "Groups of entries handed to the log.")
        entries = metrics.counter("parley_wal_entries_total", help: "Entries handed to the log.")
        leaderChanges = metrics.counter("parley_raft_leader_changes_total", help: "Changes of leader seen.")
        elections = metrics.counter("parley_raft_elections_total", help: "Elections that this node began.")
        checkpoints = metrics.counter("parley_checkpoints_total", help: "Checkpoints written.")
        checkpointDamages = metrics.counter(
            "parley_checkpoints_damaged_total",
            help: "Checkpoints found damaged on disk when they were read for a peer.")
        checkpointBytes = metrics.gauge("parley_checkpoint_bytes", help: "Size of the newest checkpoint.")
        checkpointSeconds = metrics.gauge(
            "parley_checkpoint_seconds", help: "How long the newest checkpoint took.")
        peerBytesSent = metrics.counter(
            "parley_peer_sent_bytes_total", help: "Bytes sent to peers in requests.")
        unknownOutcomes = metrics.counter(
            "parley_outcome_unknown_total", help: "Writes whose outcome was unknown when they were answered.")
        audited = metrics.counter(
            "parley_audit_records_total", help: "Changes and refusals that were written down.")
        auditLost = metrics.counter(
            "parley_audit_lost_total", help: "Changes and refusals that the file of --audit-log lacks.")
        commits = metrics.histogram(
            "parley_raft_commit_seconds", help: "On the leader: time from an entry to its commitment.",
            bounds: Metrics.latencyBounds)
        expiredLeases = metrics.counter("parley_leases_expired_total", help: "Leases that nobody renewed.")
        late = metrics.gauge(
            in: metrics.family(
                "parley_late_seconds_total", .total,
                help: "How much too late the node turned to what was due, where it was over 0.1 s."))
        certificates = CertificateMetrics(&metrics)
        consistency = ConsistencyMetrics(&metrics)
        watches = WatchMetrics(&metrics)
        gossip = GossipMetrics(&metrics)
        clock = ClockMetrics(&metrics)
        ladder = LinkMetrics(&metrics)
        state = StateMetrics(&metrics)
        memory = MemoryMetrics(&metrics)
        status = StatusMetrics(&metrics)
        faults = FaultMetrics(&metrics)
        backups = BackupMetrics(&metrics)
        // What clients use most is there from the start: an error that is the first of its kind must count.
        for route in RoutePlace.all where Self.usual.contains(route.entry.pattern) {
            _ = register(RouteKey(route: route, method: route.entry.method, status: 200))
        }
    }

    private static let usual: Set<String> = ["/kv/{key...}", "/txn"]

    /// Records the comparisons of states, and whether the node is out of service.
    func note(_ figures: ConsistencyFigures, count: UInt64, _ reason: OutOfService?) {
        consistency.set(figures, count: count, reason, in: &metrics)
    }

    /// Notes what the node thinks of the others.
    func note(_ status: GossipStatus) { gossip.set(status, in: &metrics) }

    /// Notes whether the node's clock can be believed.
    func note(_ watch: ClockWatch) { clock.set(watch, in: &metrics) }

    /// Notes what went over links.
    func note(_ layer: LinkLayer, _ events: EventLayer, _ outbox: Outbox) {
        ladder.set(layer, in: &metrics)
        ladder.set(outbox, in: &metrics)
        ladder.set(events, in: &metrics)
    }

    /// Notes how much there is of what is agreed upon, and what the process takes.
    func note(_ coordination: Coordination) { state.set(coordination, in: &metrics) }

    /// Notes what memory is used for.
    func note(_ breakdown: MemoryBreakdown) { memory.set(breakdown, in: &metrics) }

    /// Notes how the watches stand.
    func note(_ table: WatchTable, _ streams: Streams, _ seats: SeatLines) {
        watches.set(table, streams, seats, in: &metrics)
    }

    /// Notes which faults act, and what they did.
    func note(_ table: FaultTable) { faults.set(table, in: &metrics) }

    /// Records when certificates and CRLs expire.
    func note(_ secrets: ServerSecrets) { certificates.set(secrets, in: &metrics) }

    /// Notes how the backups are that the node keeps.
    func note(_ clock: BackupClock, since start: Instant, at now: Instant) {
        backups.set(clock, since: start, at: now, in: &metrics)
    }

    /// Notes how much was written down of who asked for what, and how much of that the file lacks.
    func note(_ trail: AuditTrail, _ file: AuditFile?) {
        metrics.set(audited, to: trail.placed)
        metrics.set(auditLost, to: file?.lost ?? 0)
    }

    /// A request was answered, or its answer has begun.
    func answered(_ request: RequestUnderWay, _ status: Int, at now: Instant) {
        if status == 504 { metrics.increment(unknownOutcomes) }
        let key = RouteKey(route: request.asked.route, method: request.asked.method, status: status)
        let series = self.series[key] ?? register(key)
        metrics.increment(series.count)
        metrics.observe((now - request.began).seconds, in: series.duration)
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

    /// Writes of this node's clients went to the leader.
    func forwarded(_ count: Int) { metrics.increment(forwards, by: UInt64(count)) }

    /// A peer refused a batch.
    func peerRefused() { metrics.increment(peerRefusals) }

    /// Entries go to the log; if this node leads, they are new.
    func persisting(_ persist: Persist, leads: Bool, at now: Instant) {
        if leads, timed == nil, let last = persist.entries.last { timed = (last.index, now) }
        metrics.increment(persists)
        metrics.increment(entries, by: UInt64(persist.entries.count))
    }

    /// Whether it is of interest how far entries are committed.
    var isTimingCommit: Bool { timed != nil }

    /// Everything up to this entry is committed.
    func committed(_ index: LogIndex, at now: Instant) {
        guard let entry = timed, entry.index <= index else { return }
        metrics.observe((now - entry.since).seconds, in: commits)
        timed = nil
    }

    func synced(_ span: Instant.Span) { metrics.observe(span.seconds, in: syncs) }

    /// A turn came so much later than it was due.
    func wasLate(by span: Instant.Span) { metrics.add(span.seconds, to: late) }

    func stepped(_ step: CoordinationStep) {
        if case .lease(_, .expired) = step { metrics.increment(expiredLeases) }
    }

    func transitioned(_ transition: Transition) {
        timed = nil
        if transition.to == .candidate && transition.from != .candidate { metrics.increment(elections) }
        if let leader = transition.leader, leader != lastLeader {
            lastLeader = leader
            metrics.increment(leaderChanges)
        }
    }

    /// A checkpoint that a peer wants was found damaged.
    func foundDamagedCheckpoint() { metrics.increment(checkpointDamages) }

    func checkpointed(bytes: Int, took: Instant.Span) {
        metrics.increment(checkpoints)
        metrics.set(checkpointBytes, to: bytes)
        metrics.set(checkpointSeconds, to: took.seconds)
    }

    func peerBytes(_ count: Int) { metrics.increment(peerBytesSent, by: UInt64(count)) }

    func exposition(openMetrics: Bool, _ look: StatusMetrics.Look) -> [UInt8] {
        status.set(look, in: &metrics)
        return metrics.exposition(openMetrics ? .openMetrics : .prometheus)
    }
}
