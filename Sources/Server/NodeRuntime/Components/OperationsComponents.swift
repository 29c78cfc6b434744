import Diagnostics
import HTTPServer
import Platform
import Primitives
import Watches

/// Wires the operational components: resource limits, consistency checks, status, backups, diagnostics,
/// faults and metrics.
struct OperationsComponents {
    let diskSpace: DiskSpaceMonitor
    let resources: ResourceLimitEnforcer
    let serviceState: OutOfServiceHandler
    let consistency: ConsistencyChecker
    let statusReporter: StatusReporter
    let backups: BackupCoordinator
    let downloads: BackupDownloads
    let collector: DiagnosticsCollector
    let diagnostics: DiagnosticsEndpoint
    let faultEndpoint: FaultEndpoint
    let exporter: MetricsExporter
    let sampler: MetricsSampler

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        process: ProcessResources, memory: SharedMemoryGauge?
    ) {
        diskSpace = DiskSpaceMonitor(
            environment: services.environment, core: services.core, metrics: services.metrics,
            queues: process.queues)
        resources = ResourceLimitEnforcer(
            environment: services.environment, core: services.core, transport: services.transport,
            doctor: services.doctor, inboxes: services.inboxes, checkpointQueue: process.queues.checkpoints,
            buffers: services.buffers, submitter: services.submitter, diskSpace: diskSpace,
            publish: network.peerSender.publishStatus, measureMemory: { memory?.used() ?? Memory.used() },
            trimMemory: { if let memory { memory.trim() } else { Memory.trim() } })
        serviceState = OutOfServiceHandler(
            environment: services.environment, core: services.core, transport: services.transport,
            inFlight: services.inFlight, doctor: services.doctor, streams: services.streams,
            responder: services.responder, validator: network.validator, reaper: replica.reaper)
        consistency = ConsistencyChecker(
            environment: services.environment, core: services.core, transport: services.transport,
            mailbox: process.queues.mailbox, responder: services.responder,
            formatLevels: network.formatLevels,
            serviceState: serviceState, pool: process.workers.maintenance)
        statusReporter = StatusReporter(
            environment: services.environment, core: services.core, metrics: services.metrics,
            inboxes: services.inboxes, gate: process.gate, faultControl: process.faultControl,
            lagTracker: services.lagTracker, quorum: services.quorum, clocks: services.clocks,
            formatLevels: network.formatLevels, resources: resources, serviceState: serviceState,
            datagrams: process.datagrams)
        backups = BackupCoordinator(
            environment: services.environment, core: services.core, mailbox: process.queues.mailbox,
            diskQueue: process.queues.disk, backupQueue: process.queues.backups, writer: process.backupWriter,
            uploads: process.workers.uploads,
            reasonNotCurrent: { [statusReporter] in statusReporter.reasonNotCurrent })
        diskSpace.backedUpIndex = { [unowned backups] in backups.copiedIndex }
        downloads = BackupDownloads(
            environment: services.environment, core: services.core, transport: services.transport,
            backupQueue: process.queues.backups, responder: services.responder, longPolls: replica.longPolls)
        let sources = DiagnosticsCollector.Sources(
            process: { [resources, backups] in
                resources.stats() + Self.processStats(services, process) + backups.stats
            },
            replica: { [serviceState, consistency] in serviceState.stats + [consistency.stats] },
            watchers: { (replica.watches.table.unsyncedCount, replica.watches.table.count) },
            rejectedConnections: { process.http.counters.rejected },
            peerVersion: { network.formatLevels.levels[$0]?.version })
        collector = DiagnosticsCollector(
            environment: services.environment, core: services.core, doctor: services.doctor,
            trail: services.trail, datagrams: process.datagrams, faultControl: process.faultControl,
            lagTracker: services.lagTracker, sources: sources)
        diagnostics = DiagnosticsEndpoint(
            environment: services.environment, core: services.core, transport: services.transport,
            gate: process.gate, peerChannel: process.peerChannel, faultControl: process.faultControl,
            responder: services.responder, permissions: services.permissions, validator: network.validator,
            collector: collector, memoryBreakdown: { [resources] in resources.memoryBreakdown })
        faultEndpoint = FaultEndpoint(
            environment: services.environment, core: services.core, transport: services.transport,
            peerChannel: process.peerChannel, faultControl: process.faultControl, tracer: services.tracer,
            responder: services.responder, injector: network.injector)
        sampler = MetricsSampler(
            environment: services.environment, core: services.core, metrics: services.metrics,
            http: process.http)
        exporter = MetricsExporter(
            environment: services.environment, core: services.core, metrics: services.metrics,
            streams: services.streams, waiters: services.waiters, outbox: services.outbox,
            auditTrail: services.auditTrail, datagrams: process.datagrams, http: process.http,
            auditFile: process.auditFile, faultControl: process.faultControl,
            serverSecrets: process.serverSecrets, clocks: services.clocks, streamer: replica.streamer,
            watches: replica.watches, resources: resources, consistency: consistency, backups: backups)
    }

    /// Returns the diagnostic checks for file descriptors, the clock and certificates.
    private static func processStats(_ services: RequestServices, _ process: ProcessResources)
        -> [any DiagnosticCheck]
    {
        let (use, clock) = (ProcessUsage.now(), services.clocks.wallClock)
        let stats: [any DiagnosticCheck] = [
            DescriptorStats(
                open: use.descriptors, limit: use.descriptorLimit, connections: process.http.openConnections,
                maxConnections: process.http.maxConnections),
            ClockStats(correction: clock.isWrong ? .microseconds(Int(clock.correction)) : .zero),
        ]
        return stats
            + (process.serverSecrets?.stats(hasPeers: !services.environment.memberList.peers.isEmpty) ?? [])
    }
}
