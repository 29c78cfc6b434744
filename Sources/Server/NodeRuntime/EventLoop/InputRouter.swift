import Consensus
import Diagnostics
import Links
import NodeCore
import Platform
import Primitives
import Replication
import TLS

/// Passes what the other threads report to the components that it concerns.
final class InputRouter: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let doctor: Doctor
    private let waiters: Waiters
    private let gate: ConnectionAdmission
    private let datagrams: DatagramTransport
    private let serverSecrets: TLSCredentials?
    private let explainer: WriteExplainer
    private let reads: ReadHandler
    private let issuer: CredentialIssuer
    private let resources: ResourceLimitEnforcer
    private let backups: BackupCoordinator
    private let downloads: BackupDownloads
    private let snapshots: SnapshotTransfer
    private let discovery: DiscoveryHandler
    private let peerRouter: PeerRouter
    private let queries: NodeQueryHandler
    private let health: HealthMonitor
    var onAddresses: (RootReplica.Addresses, NodeID) -> Void = { _, _ in }

    init(
        environment: NodeEnvironment, core: ReplicaCore, metrics: NodeMetrics, doctor: Doctor,
        waiters: Waiters, gate: ConnectionAdmission, datagrams: DatagramTransport,
        serverSecrets: TLSCredentials?,
        explainer: WriteExplainer, reads: ReadHandler, issuer: CredentialIssuer,
        resources: ResourceLimitEnforcer, backups: BackupCoordinator, downloads: BackupDownloads,
        snapshots: SnapshotTransfer, discovery: DiscoveryHandler, peerRouter: PeerRouter,
        queries: NodeQueryHandler, health: HealthMonitor
    ) {
        self.environment = environment
        self.core = core
        self.metrics = metrics
        self.doctor = doctor
        self.waiters = waiters
        self.gate = gate
        self.datagrams = datagrams
        self.serverSecrets = serverSecrets
        self.explainer = explainer
        self.reads = reads
        self.issuer = issuer
        self.resources = resources
        self.backups = backups
        self.downloads = downloads
        self.snapshots = snapshots
        self.discovery = discovery
        self.peerRouter = peerRouter
        self.queries = queries
        self.health = health
    }

    func route(_ input: NodeInput) {
        switch input {
        case .log(let report, let took): handleLog(report, took)
        case .checkpoint(let report): handleCheckpoint(report)
        case .chunksProcessed(let count): snapshots.adjustQueuedParts(-count)
        case .fatal(let reason): environment.failure = reason
        case .clusterFound: discovery.recordClusterFound()
        case .peer(let report): peerRouter.route(report)
        case .addresses(let peer, let authority, let addresses):
            if let first = addresses.first { datagrams.setAddress(first, of: peer) }
            onAddresses(RootReplica.Addresses(authority: authority, all: addresses), peer)
        case .lookup(let peer, let host, let took, let isFound):
            let name = DNSStats(of: name(of: peer), authority: host, elapsed: took, isResolved: isFound)
            doctor.record(name, of: peer)
        case .password(let result): issuer.finishHashing(result)
        case .read(let result): reads.finishBackgroundRead(result)
        case .backup(let report): downloads.handleReport(report, onDamage: handleCheckpoint)
        case .scheduledBackup(let position, let failure): backups.recordFullBackup(position, failure)
        case .secrets(let event): handleSecrets(event)
        case .incrementalBackup(let last, let failure): backups.recordIncremental(upTo: last, failure)
        case .probes(let reports, let epoch): health.finishProbes(reports, epoch: epoch)
        case .audit(let event): report(event)
        case .hashed(let round, let digest): core.step(.hashed(round, digest))
        }
    }

    private func handleSecrets(_ event: SecretReloader.Event) {
        switch event {
        case .certificates:
            report(.notice("the TLS files have changed: new connections use them"))
            for warning in serverSecrets?.warnings(hasPeers: !memberList.peers.isEmpty) ?? [] {
                report(.warning(warning))
            }
        case .failure(let reason): report(.warning("keys and certificates stay as they were: \(reason)"))
        case .reloaded(let line, let hasFailed): report(hasFailed ? .warning(line) : .notice(line))
        case .keys(let keys):
            gate.keyring.update(keys)
            report(.notice("the cluster keys have changed: \(keys.count) keys are accepted"))
        }
    }

    private func handleLog(_ event: LogReport, _ took: Instant.TimeAmount) {
        switch event {
        case .persisted(let sequence, _):
            metrics.recordSync(took)
            doctor.recordSync(took, at: now)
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
