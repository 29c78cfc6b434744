import Admission
import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication

/// Passes what a replica's workers report to the components that it concerns.
package final class InputRouter: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let mailbox: Mailbox<ReplicaInput>
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let doctor: Doctor
    private let writes: WriteWindow
    private let waiters: Waiters
    private let explainer: WriteExplainer
    private let resources: ResourceLimitEnforcer
    private let diskSpace: DiskSpaceMonitor
    private let backups: BackupCoordinator
    private let downloads: BackupDownloads
    private let snapshots: SnapshotTransfer
    private let peerRouter: PeerRouter
    private let queries: ReplicaQueryHandler
    private let health: HealthMonitor
    private var inputs: [ReplicaInput] = []

    init(
        services: RequestServices, replica: HostedReplica, operations: OperationsComponents,
        snapshots: SnapshotTransfer, peerRouter: PeerRouter, queries: ReplicaQueryHandler
    ) {
        environment = services.environment
        mailbox = services.queues.mailbox
        core = services.core
        metrics = services.metrics
        doctor = services.doctor
        writes = services.admission.scheduler.writes
        waiters = services.waiters
        explainer = services.explainer
        resources = operations.resources
        diskSpace = operations.diskSpace
        backups = operations.backups
        downloads = operations.downloads
        self.snapshots = snapshots
        self.peerRouter = peerRouter
        self.queries = queries
        health = replica.health
    }

    package func drainMailbox() {
        mailbox.drain(into: &inputs)
        for index in inputs.indices { route(inputs[index]) }
        inputs.removeAll(keepingCapacity: true)
    }

    package func route(_ input: ReplicaInput) {
        switch input {
        case .log(let report, let took): handleLog(report, took)
        case .checkpoint(let report): handleCheckpoint(report)
        case .chunksProcessed(let count): snapshots.adjustQueuedParts(-count)
        case .diskMeasured(let usage): resources.recordDiskUsage(usage)
        case .checkpointFits: diskSpace.beginCheckpoint()
        case .fatal(let reason): environment.failure = reason
        case .peer(let report): peerRouter.route(report)
        case .fetchAllowed(let command): snapshots.beginFetch(command)
        case .backup(let report): downloads.handleReport(report, onDamage: handleCheckpoint)
        case .scheduledBackup(let position, let failure): backups.recordFullBackup(position, failure)
        case .incrementalBackup(let last, let failure): backups.recordIncremental(upTo: last, failure)
        case .probes(let reports): health.probes.finish(reports)
        case .hashed(let round, let digest): core.step(.hashed(round, digest))
        }
    }

    private func handleLog(_ event: LogReport, _ took: Instant.TimeAmount) {
        switch event {
        case .persisted(let sequence, _):
            metrics.recordSync(took)
            writes.syncTime = took
            doctor.recordSync(took, at: now)
            if configuration.namespace != nil { account.ledger.syncs.record(took) }
            explainer.recordDurable(sequence)
        case .inspected(IncrementalScheduler.token, let entries): backups.appendEntries(entries)
        case .inspected(let token, let entries): queries.finishLogRead(token, entries)
        case .size(let bytes): metrics.logBytes = bytes
        case .storage(let isShort):
            resources.recordLogSpace(isShort: isShort)
            return
        case .compact:
            waiters.needsRecheck = true  // Wake requests that wait for the new checkpoint.
            backups.logWasTruncated()
        case .read: break
        }
        core.step(.log(event))
    }

    private func handleCheckpoint(_ event: CheckpointReport) {
        switch event {
        case .written(_, _, let bytes, let took): metrics.recordCheckpoint(bytes: bytes, duration: took)
        case .failed(let reason): report(.warning("cannot write a checkpoint: \(reason)"))
        case .damaged(let position, let reason):
            metrics.recordDamagedCheckpoint()
            report(.warning("checkpoint \(position) is damaged, writing a new one: \(reason)"))
        case .part(let request, let offset, let bytes, let total):
            snapshots.respondWithPart(request, offset, bytes, total)
        case .snapshotFailed(let reference, let reason):
            report(.warning("the leader's snapshot \(reference.position) could not be installed: \(reason)"))
        case .snapshotStored(let reference): return snapshots.replaceState(by: reference)
        case .snapshotLoaded: break
        }
        core.step(.checkpoint(event))
        switch event {
        case .written: resources.checkpointEnded(hasFailed: false)
        case .failed: resources.checkpointEnded(hasFailed: true)
        default: break
        }
    }
}
