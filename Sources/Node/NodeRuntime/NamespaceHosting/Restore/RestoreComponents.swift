import Primitives

/// The components that restore and recover namespaces in a running cluster.
final class RestoreComponents {
    let handler: RestoreHandler
    private let builder: SeedBuilder
    private let uploads: UploadReceiver
    private let supervisor: RestoreSupervisor
    private let deletedLocks: DeletedLockReporter
    private let expirer: BackupExpirer

    init(root: RootReplica, host: NamespaceHost, survey: ReplicaSurvey, relay: RelayService) {
        builder = SeedBuilder(root: root, host: host)
        uploads = UploadReceiver(root: root, host: host, builder: builder)
        supervisor = RestoreSupervisor(root: root, host: host)
        deletedLocks = DeletedLockReporter(root: root, host: host)
        expirer = BackupExpirer(root: root)
        handler = RestoreHandler(root: root, survey: survey, relay: relay, builder: builder, uploads: uploads)
    }

    var deadline: Instant {
        let jobs: Instant = min(
            min(handler.deadline, builder.deadline), min(uploads.deadline, supervisor.deadline))
        return min(jobs, min(deletedLocks.deadline, expirer.deadline))
    }

    func catalogueChanged() {
        builder.catalogueChanged()
        uploads.catalogueChanged()
        supervisor.catalogueChanged()
        deletedLocks.catalogueChanged()
    }

    func advance() {
        uploads.advance()
        builder.advance()
        handler.advance()
        supervisor.advance()
        deletedLocks.advance()
        expirer.advance()
    }
}
