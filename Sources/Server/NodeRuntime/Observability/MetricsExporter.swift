import API
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import TLS

/// Collects the gauges of all components when `/metrics` is scraped.
final class MetricsExporter: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let streams: Streams
    private let waiters: Waiters
    private let outbox: Outbox
    private let auditTrail: AuditTrail
    private let datagrams: Datagrams
    private let http: HTTPTransport
    private let auditFile: AuditFile?
    private let faultControl: FaultControl?
    private let serverSecrets: ServerSecrets?
    private let clocks: ClockService
    private let streamer: StreamManager
    private let watches: WatchManager
    private let resources: ResourceLimitEnforcer
    private let consistency: ConsistencyChecker
    private let backups: BackupCoordinator

    init(
        environment: NodeEnvironment, core: ReplicaCore, metrics: NodeMetrics, streams: Streams,
        waiters: Waiters, outbox: Outbox, auditTrail: AuditTrail, datagrams: Datagrams, http: HTTPTransport,
        auditFile: AuditFile?, faultControl: FaultControl?, serverSecrets: ServerSecrets?,
        clocks: ClockService, streamer: StreamManager, watches: WatchManager,
        resources: ResourceLimitEnforcer, consistency: ConsistencyChecker, backups: BackupCoordinator
    ) {
        self.environment = environment
        self.core = core
        self.metrics = metrics
        self.streams = streams
        self.waiters = waiters
        self.outbox = outbox
        self.auditTrail = auditTrail
        self.datagrams = datagrams
        self.http = http
        self.auditFile = auditFile
        self.faultControl = faultControl
        self.serverSecrets = serverSecrets
        self.clocks = clocks
        self.streamer = streamer
        self.watches = watches
        self.resources = resources
        self.consistency = consistency
        self.backups = backups
    }

    func exposition(of status: NodeStatus, openMetrics: Bool) -> [UInt8] {
        metrics.note(watches.table, streams, streamer.lockStates)
        metrics.note(clocks.wallClock)
        metrics.note(consistency.stats, count: core.node.consistency.comparisons, core.outOfService)
        metrics.note(resources.memoryBreakdown)
        metrics.note(auditTrail, auditFile)
        metrics.note(core.node.replica.keyspace.coordination)
        metrics.note(datagrams.links, datagrams.events, outbox)
        metrics.note(datagrams.status(roster, at: now))
        if let faultControl { metrics.note(faultControl.table) }
        if let serverSecrets { metrics.note(serverSecrets) }
        if let schedule = backups.schedule { metrics.note(schedule, since: environment.startedAt, at: now) }
        let sample = StatusMetrics.Look(
            status: status, server: http.counters, connections: http.openConnections,
            connectionLimit: http.maxConnections, requests: core.pending.count, waiters: waiters.count)
        return metrics.exposition(openMetrics: openMetrics, sample)
    }
}
