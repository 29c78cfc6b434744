import NodeServices
import Platform

/// Wires the operational components: resource limits, consistency checks, status, backups and metrics.
package struct OperationsComponents {
    let diskSpace: DiskSpaceMonitor
    package let resources: ResourceLimitEnforcer
    package let serviceState: OutOfServiceHandler
    package let consistency: ConsistencyChecker
    package let sampler: MetricsSampler
    let store: StoreComponents

    package var statusReporter: StatusReporter { store.statusReporter }
    package var backups: BackupCoordinator { store.backups }
    package var downloads: BackupDownloads { store.downloads }
    package var exporter: MetricsExporter { store.exporter }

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
        sampler = MetricsSampler(
            core: base.core, metrics: base.metrics, transport: base.transport, admission: base.admission)
        store = StoreComponents(
            base: base, network: network, handlers: handlers, owned: owned, resources: resources,
            serviceState: serviceState, consistency: consistency)
        diskSpace.backedUpIndex = { [unowned backups = store.backups] in backups.copiedIndex }
    }

}
