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
    /// The sums of the shards that the replica carries beside this store.
    var carriedCounts: StoreCounts = StoreCounts()

    /// The sources of the node's figures.
    struct Process {
        let node: any ProcessView
        let transport: any ClientTransport
        let auditFile: AuditFile?
        let serverSecrets: TLSCredentials?
        let faultControl: FaultControl?
        let clocks: ClockService
    }

    /// The sources of the figures about requests.
    struct Clients {
        let admission: AdmissionControl
        let waiters: Waiters
        let streamer: StreamManager
        let watches: WatchManager
    }

    init(
        core: ReplicaCore, metrics: NodeMetrics, resources: ResourceLimitEnforcer,
        consistency: ConsistencyChecker, backups: BackupCoordinator, process: Process, clients: Clients
    ) {
        environment = core.environment
        self.core = core
        self.metrics = metrics
        admission = clients.admission
        streams = clients.streamer.streams
        waiters = clients.waiters
        node = process.node
        transport = process.transport
        auditFile = process.auditFile
        faultControl = process.faultControl
        serverSecrets = process.serverSecrets
        clocks = process.clocks
        streamer = clients.streamer
        watches = clients.watches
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

    var counts: StoreCounts {
        var counts: StoreCounts = WatchMetrics.counts(watches.table, streams, streamer.lockStates)
        counts.coordination = StateMetrics.counts(of: core.keyspace.coordination)
        return counts
    }

    /// A group and its shards share their metrics, so each use must set these again.
    private func recordReplica() {
        var all: StoreCounts = counts
        all.add(carriedCounts)
        metrics.record(all)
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
