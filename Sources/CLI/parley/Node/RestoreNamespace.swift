import ArgumentParser
import Backups
import CLISupport
import Commands
import Glibc
import JSON
import Primitives

/// `parley ns`. It is assembled here, because only this target can read backups.
struct NamespaceCommand: ParsableCommand {
    static let configuration: CommandConfiguration = NamespaceSubcommands.configuration(
        restore: RestoreNamespace.self)
}

struct RestoreNamespace: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore a namespace from backups, while the others keep running.",
        discussion: """
              parley ns restore orders --at 2026-12-20T10:00:00Z
              parley ns restore orders --from s3://my-bucket/parley --as orders-copy
              parley ns restore orders --from cluster.parley --confirm orders

            It brings back keys, queues, tasks and all other resources, also of a deleted namespace. \
            Nothing changes until all shards are loaded. Revisions and fencing tokens continue above the old \
            ones, so watchers must read again.
            """)

    @Argument(help: "The namespace in the backups, or one of its shards, such as carts.3.") var name: String
    @Option(
        help: ArgumentHelp(
            "A backup file, a directory or a bucket that this command reads. (default: the nodes read their "
                + "--backup-to)", valueName: "location"))
    var from: String?
    @Option(help: ArgumentHelp("The time to restore, such as 2026-12-20T10:00:00Z.", valueName: "time"))
    var at: String = "latest"
    @Option(
        name: .customLong("as"),
        help: ArgumentHelp("Restore it under this name, which default requires.", valueName: "name"))
    var newName: String?
    @OptionGroup var readOptions: BackupReadOptions
    @OptionGroup var job: RestoreJobOptions

    func run() throws {
        guard let time = RestoreTime(at) else {
            throw CommandFailure.usage("--at must be latest, or a time such as 2026-12-20T10:00:00Z")
        }
        guard newName ?? name != "default" else {
            throw CommandFailure.usage(
                "default can't be replaced in a running cluster: add --as NAME, or use parley revert")
        }
        var session: RestoreSession = try RestoreSession(target: newName ?? name, job)
        if let from { return try upload(from: from, at: time, &session) }
        let histories: [HistoryID] = try readOptions.historyIDs()
        guard histories.count <= 1 else { throw CommandFailure.usage("a second --history needs --from") }
        guard readOptions.identityFiles.isEmpty else {
            throw CommandFailure.usage(
                "--identity needs --from, because private keys are never sent to a node")
        }
        if time != .latest {
            Terminal.write("parley: waiting for the backups of \(time)\n", to: STDERR_FILENO)
        }
        let hasStarted: Bool = try session.start { json in
            json.field("source", name)
            json.field("at", at)
            if let history = histories.first { json.field("history", "\(history)") }
        }
        if hasStarted { try session.finish() }
    }

    private func upload(from source: String, at time: RestoreTime, _ session: inout RestoreSession) throws {
        let repository: BackupRepository = try readOptions.repository(source)
        var backups: RecentBackups = RecentBackups(
            namespace: name, at: time, isDeleted: session.isMissing(name))
        backups.isFlushing = BackupRepository.isLocation(source) && session.flushBackups(of: name)
        let plan: NamespacePlan
        do throws(BackupReadError) {
            plan = try backups.plan(in: repository)
        } catch { throw CommandFailure(error) }
        // The nodes check this only when they receive the data.
        if job.dryRun {
            try plan.checkOrigin(of: source) { () throws(CommandFailure) in try session.liveGroups() }
        }
        let export: NamespaceExport = NamespaceExport(plan, at: time, from: repository)
        let files: [RestoreSession.Backup] = plan.stores.map { ($0.bytes, $0.completeUntil?.rfc3339) }
        let hasStarted: Bool = try session.start(backups: files) { json in
            json.field("source", name)
            json.field("upload", true)
            for (name, value) in export.settings { json.field(name, value) }
        }
        guard hasStarted else { return }
        var warnings: [String] = []
        do {
            for (index, store) in export.stores.enumerated() {
                let shard: Int =
                    export.stores.count > 1 ? index : NamespaceExport.shardIndex(of: newName ?? name)
                warnings += try send(store, of: export, as: shard, &session).map { "\(store.name): \($0)" }
            }
        } catch {
            try session.checkInterrupt()
            session.cancel()
            throw (error as? BackupReadError).map { CommandFailure($0) } ?? error
        }
        try session.finish(warnings: warnings)
    }

    /// Returns the warnings about the store's backups.
    private func send(
        _ store: StorePlan, of export: NamespaceExport, as shard: Int, _ session: inout RestoreSession
    )
        throws -> [String]
    {
        var progress: ProgressReporter = ProgressReporter()
        defer { progress.finish() }
        var backup: NamespaceExport.Backup = try export.load(store) {
            progress.show("\(store.name): read", $0, of: store.bytes)
            return !RestoreInterrupt.isPending
        }
        progress.show("\(store.name): sent", 0)
        try session.upload(
            shard: shard, progress: { progress.show("\(store.name): sent", $0) }, next: { backup.next() })
        return backup.warnings
    }
}
