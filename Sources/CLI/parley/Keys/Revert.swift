import ArgumentParser
import Backups
import CLISupport
import Commands
import Glibc
import ParleyClient
import Primitives
import Store

struct Revert: ParsableCommand, AcceptsRawBytes {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "revert", abstract: "Return keys to an earlier state, from the history or a backup.",
        discussion: """
              parley revert --prefix config/ --to 2026-11-22T10:00:00Z
              parley revert --prefix config/ --to 42 --dry-run
              parley revert --prefix config/ --from s3://my-bucket/parley --yes

            Lists the keys to add (+), change (~) and delete (-), and asks before it writes. Keys that have \
            or had a lease are skipped (!). A key that another client changes meanwhile is kept and listed \
            as a conflict, and the exit code is 4. The changes are not atomic. Repeat an interrupted command \
            on the same machine; it keeps what was written since its first run began.
            """)

    private typealias Keys = [(key: [UInt8], version: KeyVersion)]

    @Option(
        help: ArgumentHelp(
            "Take the keys from this backup file, directory or bucket instead of the history.",
            valueName: "backup"))
    var from: String?
    @OptionGroup var readOptions: BackupReadOptions
    @OptionGroup var options: RevertOptions

    /// A revision is read from the history in the backup's latest state.
    private var revision: Revision? { options.to.flatMap { UInt64($0) }.map { Revision($0) } }

    func run() throws {
        guard let from else {
            guard readOptions.identityFiles.isEmpty else {
                throw CommandFailure.usage("--identity needs --from")
            }
            _ = try readOptions.historyIDs(in: nil)
            return try options.run(from: nil, backup: nil)
        }
        guard let time = revision == nil ? RestoreTime(options.to ?? "latest") : .latest else {
            throw CommandFailure.usage(
                "--to takes a revision, latest, or a time such as 2026-11-22T10:00:00Z")
        }
        let repository: BackupRepository = try readOptions.repository(from)
        try options.run(from: from) { namespace, spansShards throws(CommandFailure) in
            var backups: RecentBackups = RecentBackups(namespace: namespace, at: time)
            // Without --to, a flush would back up the very mistake that is to be undone.
            let hasTarget: Bool = time != .latest || revision != nil
            backups.isFlushing =
                hasTarget && BackupRepository.isLocation(from) && options.flushBackups(of: namespace)
            let plan: NamespacePlan = try reading { () throws(BackupReadError) in
                try backups.plan(in: repository)
            }
            // The keys of all other shards would be deleted.
            if spansShards, plan.settings == nil {
                throw .usage("\(from) has only one shard's keys: select that shard with --ns NAME.INDEX")
            }
            if revision != nil, plan.stores.count > 1 {
                throw .usage(
                    "the backup's shards have no common revision: specify a time, or --ns NAME.INDEX")
            }
            // With another namespace's file, a revert would delete every key.
            try plan.checkOrigin(of: from) { () throws(CommandFailure) in try options.liveGroups() }
            try checkSharding(of: namespace, in: plan)
            var found: Keys = []
            for store in plan.stores { found += try read(store, at: time, from: repository) }
            return found
        }
    }

    /// A shard of another layout has other keys, so the current ones would be deleted.
    private func checkSharding(of name: String, in plan: NamespacePlan) throws(CommandFailure) {
        let (namespace, shard) = Namespace.split(name)
        guard shard != nil, let old = plan.settings?.sharding else { return }
        guard let live = options.sharding(of: namespace) else {
            return Terminal.write(
                "parley: warning: cannot check that '\(namespace)' has the backup's shards\n",
                to: STDERR_FILENO)
        }
        guard live != (old.count, old.depth) else { return }
        throw .usage("the backup divides its keys differently: revert all shards, with --ns \(namespace)")
    }

    private func read(
        _ store: StorePlan, at time: RestoreTime, from repository: BackupRepository
    ) throws(CommandFailure) -> Keys {
        var progress: ProgressReporter = ProgressReporter()
        defer { progress.finish() }
        let backup: LoadedBackup = try reading { () throws(BackupReadError) in
            try repository.load(store, at: time) { bytes in
                progress.show("\(store.name): read", bytes, of: store.bytes)
                return true
            }
        }
        for warning in backup.summary.warnings {
            Terminal.write("parley: warning: \(store.name): \(warning)\n", to: STDERR_FILENO)
        }
        var found: Keys = []
        let range: KeyRange = .prefix(options.prefix?.rawBytes ?? [])
        let result: Result<Void, ReadError> = backup.keyspace.forEach(in: range, at: revision) { row in
            let version: KeyVersion = KeyVersion(
                value: row.value, contentType: row.type, hasLease: row.lease != nil,
                flags: row.attributes.flags)
            found.append((row.key, version))
            return true
        }
        guard case .success = result else {
            throw CommandFailure(
                .failure,
                "the backup has only the revisions \(max(backup.keyspace.compactRevision, Revision(1))) to "
                    + "\(backup.keyspace.revision): specify one of them, or a time")
        }
        return found
    }

    private func reading<Value>(_ body: () throws(BackupReadError) -> Value) throws(CommandFailure) -> Value {
        do throws(BackupReadError) { return try body() } catch {
            // The messages name the option of the restore commands.
            throw CommandFailure(BackupReadError(error.kind, error.message.replacing("--at ", with: "--to ")))
        }
    }
}
