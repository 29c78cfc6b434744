import NodeServices
import Platform

/// Wires the operational components: resource limits, consistency checks, status, backups and metrics.
package struct OperationsComponents {
    let diskSpace: DiskSpaceMonitor
    package let resources: ResourceLimitEnforcer
    package let serviceState: OutOfServiceHandler
    package let consistency: ConsistencyChecker
    package let statusReporter: StatusReporter
    package let backups: BackupCoordinator
    package let downloads: BackupDownloads
    package let exporter: MetricsExporter
    package let sampler: MetricsSampler

    init(
        base: BaseComponents, network: NetworkComponents, handlers: RequestHandlers,
        owned: ReplicaResources
    ) {
        let memory: SharedMemoryGauge? =
            base.environment.policy.sharesBudgets ? base.shared.memory : nil
        diskSpace = DiskSpaceMonitor(
            core: base.core, metrics: base.metrics,
            logWorkers: base.shared.workers.logs(for: base.environment), queues: base.queues)
        resources = ResourceLimitEnforcer(
            core: base.core, doctor: base.doctor, submitter: base.submitter, diskSpace: diskSpace,
            publish: network.peerSender.publishStatus,
            consumers: ResourceLimitEnforcer.Consumers(
                transport: base.transport, node: base.shared.node, buffers: base.buffers,
                checkpointQueue: base.queues.checkpoints),
            heap: ResourceLimitEnforcer.Heap(
                measureMemory: { memory?.used() ?? Memory.used() },
                trimMemory: { [gauge = base.shared.memory] in
                    if let memory { memory.trim() } else if !gauge.isTrimPostponed { Memory.trim() }
                }))
        serviceState = OutOfServiceHandler(
            core: base.core, doctor: base.doctor, streams: base.streams, responder: base.responder,
            logWorkers: base.shared.workers.logs(for: base.environment), validator: network.validator,
            reaper: handlers.reaper)
        consistency = ConsistencyChecker(
            core: base.core, queues: base.queues, responder: base.responder, workers: base.shared.workers,
            serviceState: serviceState)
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
        diskSpace.backedUpIndex = { [unowned backups] in backups.copiedIndex }
        downloads = BackupDownloads(
            core: base.core, responder: base.responder, backupQueue: base.queues.backups,
            longPolls: handlers.longPolls)
        sampler = MetricsSampler(
            core: base.core, metrics: base.metrics, transport: base.transport, admission: base.admission)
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
