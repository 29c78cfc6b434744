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
    let restoredLocks: LockDelayProposer?

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        owned: ReplicaResources
    ) {
        let memory: SharedMemoryGauge? =
            services.environment.policy.sharesBudgets ? services.shared.memory : nil
        diskSpace = DiskSpaceMonitor(services: services, queues: services.queues)
        resources = ResourceLimitEnforcer(
            services: services, checkpointQueue: services.queues.checkpoints, diskSpace: diskSpace,
            publish: network.peerSender.publishStatus, measureMemory: { memory?.used() ?? Memory.used() },
            trimMemory: { [gauge = services.shared.memory] in
                if let memory { memory.trim() } else if !gauge.isTrimPostponed { Memory.trim() }
            })
        serviceState = OutOfServiceHandler(
            services: services, validator: network.validator, reaper: replica.reaper)
        consistency = ConsistencyChecker(services: services, serviceState: serviceState)
        statusReporter = StatusReporter(
            services: services, faultControl: owned.faultControl, formatLevels: network.formatLevels,
            resources: resources, serviceState: serviceState)
        backups = BackupCoordinator(
            services: services, mailbox: services.queues.mailbox, diskQueue: services.queues.disk,
            backupQueue: services.queues.backups, writer: owned.backupWriter,
            uploads: services.uploads,
            reasonNotCurrent: { [statusReporter] in statusReporter.reasonNotCurrent })
        diskSpace.backedUpIndex = { [unowned backups] in backups.copiedIndex }
        restoredLocks = LockDelayProposer(services: services)
        downloads = BackupDownloads(
            services: services, backupQueue: services.queues.backups, longPolls: replica.longPolls)
        sampler = MetricsSampler(services: services)
        exporter = MetricsExporter(
            services: services, replica: replica, faultControl: owned.faultControl, resources: resources,
            consistency: consistency, backups: backups)
    }

}
