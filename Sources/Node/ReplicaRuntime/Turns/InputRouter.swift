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
    private let serviceChecks: ServiceCheckMonitor
    private var inputs: [ReplicaInput] = []

    /// The components that record the disk's progress.
    struct Observers {
        let metrics: NodeMetrics
        let doctor: Doctor
        let explainer: WriteExplainer
    }

    /// The components that write or read files.
    struct Files {
        let resources: ResourceLimitEnforcer
        let diskSpace: DiskSpaceMonitor
        let backups: BackupCoordinator
        let downloads: BackupDownloads
        let snapshots: SnapshotTransfer
    }

    /// The components whose clients wait for a worker.
    struct Clients {
        let admission: AdmissionControl
        let waiters: Waiters
        let serviceChecks: ServiceCheckMonitor
        let queries: ReplicaQueryHandler
    }

    init(
        core: ReplicaCore, queues: ReplicaQueues, peerRouter: PeerRouter, observers: Observers, files: Files,
        clients: Clients
    ) {
        environment = core.environment
        mailbox = queues.mailbox
        self.core = core
        metrics = observers.metrics
        doctor = observers.doctor
        writes = clients.admission.scheduler.writes
        waiters = clients.waiters
        explainer = observers.explainer
        resources = files.resources
        diskSpace = files.diskSpace
        backups = files.backups
        downloads = files.downloads
        snapshots = files.snapshots
        self.peerRouter = peerRouter
        queries = clients.queries
        serviceChecks = clients.serviceChecks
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
        case .backup(let report):
            // Only the store that has the request knows its handle.
            backups.carrier?.wakeDownloads(report.handle)?.handleReport(report, onDamage: handleCheckpoint)
            downloads.handleReport(report, onDamage: handleCheckpoint)
        case .inShard(let stay, let input): backups.carrier?.route(input, to: stay)
        case .finalBackup: preconditionFailure("only a carried shard ends while its replica runs")
        case .scheduledBackup(let position, let failure): backups.recordFullBackup(position, failure)
        case .incrementalBackup(let last, let failure): backups.recordIncremental(upTo: last, failure)
        case .probes(let reports): serviceChecks.probes.finish(reports)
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
        case .inspected(CarrierBackups.token, let entries): backups.carrier?.refillJournals(with: entries)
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
