import API
import Admission
import NodeServices
import NodeSettings
import Primitives
import Replication
import Security
import Store

/// Collects the gauges of all components when `/metrics` is scraped.
package final class MetricsExporter: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let admission: AdmissionControl
    private let streams: Streams
    private let waiters: Waiters
    private let node: any ProcessView
    private let transport: any ClientTransport
    private let auditFile: AuditFile?
    private let faultControl: FaultControl?
    private let serverSecrets: TLSCredentials?
    private let clocks: ClockService
    private let streamer: StreamManager
    private let watches: WatchManager
    private let resources: ResourceLimitEnforcer
    private let consistency: ConsistencyChecker
    private let backups: BackupCoordinator
    package var namespaceCounts: () -> NamespaceMetrics.Counts = { .init() }

    init(
        services: RequestServices, replica: HostedReplica, faultControl: FaultControl?,
        resources: ResourceLimitEnforcer, consistency: ConsistencyChecker, backups: BackupCoordinator
    ) {
        environment = services.environment
        core = services.core
        metrics = services.metrics
        admission = services.admission
        streams = services.streams
        waiters = services.waiters
        node = services.shared.node
        transport = services.transport
        auditFile = services.shared.auditFile
        self.faultControl = faultControl
        serverSecrets = services.shared.serverSecrets
        clocks = services.clocks
        streamer = replica.streamer
        watches = replica.watches
        self.resources = resources
        self.consistency = consistency
        self.backups = backups
    }

    package var requests: (pending: Int, waiting: Int) { (core.pending.count, waiters.count) }

    /// Adds the work of a namespace's replica to the node's metrics.
    package func contribute(isClosing: Bool = false) {
        recordReplica()
        metrics.contribute(to: account.ledger.metrics, isClosing: isClosing)
    }

    private func recordReplica() {
        metrics.record(watches.table, streams, streamer.lockStates)
        metrics.record(core.keyspace.coordination)
        metrics.record(core.keyspace.registry.counts)
    }

    func exposition(of status: NodeStatus, openMetrics: Bool) -> [UInt8] {
        recordReplica()
        metrics.record(clocks.wallClock)
        metrics.record(consistency.stats, count: core.node.consistency.comparisons, core.outOfService)
        metrics.record(resources.memoryBreakdown)
        let namespaces: NamespaceMetrics.Counts = namespaceCounts()
        metrics.record(namespaces)
        metrics.record(auditRecords: node.auditRecordCount, auditFile)
        metrics.record(node.messageCounters)
        metrics.record(node.gossip.status(memberList, at: now))
        if let faultControl { metrics.record(faultControl.table) }
        if let serverSecrets { metrics.record(serverSecrets) }
        let lag: Instant.TimeAmount = max(backups.lag.age, namespaces.backupLag)
        metrics.record(backups.schedule, lag: lag, since: environment.startedAt, at: now)
        let sample = StatusMetrics.Sample(
            status: status, server: transport.counters, connections: transport.openConnections,
            connectionLimit: transport.maxConnections,
            requests: core.pending.count + namespaces.pendingRequests,
            waiters: waiters.count + namespaces.waiters)
        let sampled: NodeLoad? = configuration.namespace == nil ? nil : account.ledger.metrics.load
        let load: LoadMetrics = LoadMetrics(
            load: sampled ?? admission.scheduler.node.load,
            namesSource: admission.knowsAuthState && !admission.access.isEnabled)
        return metrics.exposition(
            openMetrics: openMetrics, sample, load: load,
            totals: configuration.namespace == nil ? account.ledger.metrics : nil)
    }
}
