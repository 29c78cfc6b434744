import NodeServices
import Primitives
import ReplicaRuntime

/// Owns the work on backups that exists once in a node: watching their location, expiring them, and restoring
/// or recovering namespaces. Each replica's `BackupCoordinator` writes them.
final class BackupComponents {
    let handler: RestoreHandler
    let location: LocationMonitor
    private let builder: SeedBuilder
    private let uploads: UploadReceiver
    private let supervisor: RestoreSupervisor
    private let deletedLocks: DeletedLockReporter
    private let fencer: ShardFencer
    private let lateLocks: LateLockSender
    private let expirer: BackupExpirer

    init(
        root: RootReplica, base: BaseComponents, host: NamespaceHost, survey: ReplicaSurvey,
        relay: RelayService
    ) {
        location = LocationMonitor(root: root, workers: base.shared.workers, host: host)
        builder = SeedBuilder(
            root: root, memory: base.shared.memory, workers: base.shared.workers, host: host)
        uploads = UploadReceiver(root: root, workers: base.shared.workers, host: host, builder: builder)
        supervisor = RestoreSupervisor(root: root, host: host)
        deletedLocks = DeletedLockReporter(root: root, workers: base.shared.workers, host: host)
        fencer = ShardFencer(root: root, workers: base.shared.workers, host: host)
        lateLocks = LateLockSender(root: root, host: host)
        expirer = BackupExpirer(root: root, workers: base.shared.workers)
        handler = RestoreHandler(
            root: root, permissions: base.permissions, responder: base.responder,
            workers: base.shared.workers, survey: survey, relay: relay,
            seeds: RestoreHandler.Seeds(builder: builder, uploads: uploads))
    }

    var deadline: Instant {
        let jobs: Instant = min(
            min(handler.deadline, builder.deadline), min(uploads.deadline, supervisor.deadline))
        let locks: Instant = min(deletedLocks.deadline, min(fencer.deadline, lateLocks.deadline))
        return min(jobs, min(locks, expirer.deadline, location.deadline))
    }

    func catalogueChanged() {
        location.catalogueChanged()
        builder.catalogueChanged()
        uploads.catalogueChanged()
        supervisor.catalogueChanged()
        deletedLocks.catalogueChanged()
        fencer.catalogueChanged()
        lateLocks.catalogueChanged()
    }

    func advance() {
        uploads.advance()
        builder.advance()
        handler.advance()
        supervisor.advance()
        deletedLocks.advance()
        fencer.advance()
        lateLocks.advance()
        expirer.advance()
        location.advance()
    }
}
