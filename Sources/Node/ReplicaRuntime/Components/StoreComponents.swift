import NodeServices

/// Wires the operational components that each store has: its status, backups and metrics.
struct StoreComponents {
    let statusReporter: StatusReporter
    let backups: BackupCoordinator
    let downloads: BackupDownloads
    let exporter: MetricsExporter

    init(
        base: BaseComponents, network: NetworkComponents, handlers: RequestHandlers, owned: ReplicaResources,
        resources: ResourceLimitEnforcer, serviceState: OutOfServiceHandler, consistency: ConsistencyChecker
    ) {
        statusReporter = StatusReporter(
            core: base.core, metrics: base.metrics, resources: resources, serviceState: serviceState,
            process: StatusReporter.Process(
                node: base.shared.node, gate: base.gate, clocks: base.clocks, faultControl: owned.faultControl
            ),
            peers: StatusReporter.Peers(
                health: base.health, quorum: base.quorum, formatLevels: network.formatLevels))
        backups = BackupCoordinator(
            core: base.core, submitter: base.submitter, records: base.records, writer: owned.backupWriter,
            uploads: base.shared.workers.uploads(for: base.environment),
            reasonNotCurrent: { [statusReporter] in statusReporter.reasonNotCurrent }, queues: base.queues)
        downloads = BackupDownloads(
            store: backups.store, responder: base.responder, backupQueue: base.queues.backups,
            limits: base.queues.backupLimits, longPolls: handlers.longPolls)
        exporter = MetricsExporter(
            core: base.core, metrics: base.metrics, resources: resources, consistency: consistency,
            backups: backups,
            process: MetricsExporter.Process(
                node: base.shared.node, transport: base.transport, auditFile: base.shared.auditFile,
                serverSecrets: base.shared.serverSecrets, faultControl: owned.faultControl,
                clocks: base.clocks),
            clients: MetricsExporter.Clients(
                admission: base.admission, waiters: base.waiters, streamer: handlers.streamer,
                watches: handlers.watches))
    }
}
