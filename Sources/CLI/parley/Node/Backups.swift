import ArgumentParser
import Backups
import CLISupport
import Commands
import Glibc
import NodeSettings
import ParleyClient
import Platform
import Primitives

struct Backup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Save a backup to a file, verify one, or list scheduled backups.",
        discussion: """
              parley backup cluster.parley
              parley backup verify cluster.parley
              parley backup list s3://my-bucket/parley
              parley restore cluster.parley --name n1 --data-dir ./n1
              parley backup - | gzip >cluster.parley.gz

            A backup contains all replicated state at one revision: keys with their history, leases, \
            locks, queues, tasks and so on. Any node can provide it; without a quorum, use --stale. \
            If the cluster has namespaces, the file is a tar archive with one backup for each. With --ns, \
            it is the backup of that namespace alone.
            """,
        subcommands: [TakeBackup.self, VerifyBackup.self, ListBackups.self],
        defaultSubcommand: TakeBackup.self)
}

/// Creates a new cluster's data directory from a backup.
struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Create the data directory of a new cluster from backups.",
        discussion: """
            A single node, from the location of --backup-to or from a file:
              parley restore s3://my-bucket/parley --name n1 --data-dir ./n1
              parley restore cluster.parley --name n1 --data-dir ./n1
              parley serve --name n1 --data-dir ./n1

            Several nodes, each with the same source, --at and --cluster:
              parley restore cluster.parley --name n1 --data-dir /data \\
                --cluster-name second \\
                --cluster n1=http://10.0.0.1:7071,n2=http://10.0.0.2:7071
              parley serve with the same options

            The new cluster uses new revisions. A watch or other client that resumes from a revision of \
            the old cluster immediately gets a compaction error and must start over. Earlier leases \
            cannot be renewed, and locks wait until those have expired.
            """)

    @Argument(help: "A directory or bucket with scheduled backups, or a backup file; - for standard input.")
    var file: String
    @Option(
        help: ArgumentHelp(
            """
            Restore to this time, such as 2026-11-22T10:00:00Z, or to 'latest', which is the default for a \
            directory or bucket. With a file, a time after its last change restores all state by replaying \
            incremental files. An earlier time rolls back only the keys; all other state stays as in the file.
            """,
            valueName: "time"))
    var at: String?
    @Option(
        help: ArgumentHelp(
            "The directory with the incremental files that --at replays. (default: the backup's)",
            valueName: "directory"
        ))
    var changes: String?
    @Flag(
        help: """
            With --at, assume that a namespace whose files end before that time had no later writes. \
            Writes in files that are missing from the end are lost; a warning says where the files end.
            """)
    var assumeIdle = false
    @Option(
        name: .customLong("namespace"),
        help: ArgumentHelp(
            "Take a namespace's data from this backup, such as one that --backup-to wrote. Repeatable.",
            valueName: "name=file"))
    var namespaceFiles: [String] = []
    @Option(
        name: .customLong("without-namespace"),
        help: ArgumentHelp("Leave out this namespace. Repeatable.", valueName: "name"))
    var omittedNamespaces: [String] = []
    @Option(
        help: ArgumentHelp(
            "The memory limit of every member. Namespaces that do not fit wait for hosts. (default: the "
                + "limits of the old cluster's nodes)", valueName: "size"))
    var memoryLimit: ByteSize?
    @OptionGroup var readOptions: BackupReadOptions
    @OptionGroup(title: "Identity") var identity: Serve.Identity

    private func namespaceBackups() throws(CommandFailure) -> NamespaceBackups {
        var backups = NamespaceBackups()
        backups.omitted = omittedNamespaces
        for text in namespaceFiles {
            let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, backups.files.updateValue(parts[1], forKey: parts[0]) == nil else {
                throw .usage("--namespace takes NAME=FILE, once for each namespace")
            }
        }
        return backups
    }

    private func options(isLocation: Bool) throws(CommandFailure) -> RestoreOptions {
        var options: RestoreOptions = RestoreOptions()
        options.namespaces = try namespaceBackups()
        options.time = at.flatMap { RestoreTime($0) }
        options.changes = changes
        options.assumesIdle = assumeIdle
        options.identityFiles = readOptions.identityFiles
        options.memoryLimit = memoryLimit?.bytes
        if let at, options.time == nil {
            throw .usage("--at \"\(at)\" is not a time such as 2026-11-22T10:00:00Z, nor 'latest'")
        }
        _ = try readOptions.historyIDs(in: file)
        guard changes == nil || !isLocation else { throw .usage("--changes needs a single backup file") }
        guard changes == nil || at != nil else { throw .usage("--changes needs --at") }
        guard !assumeIdle || at != nil else { throw .usage("--assume-idle needs --at") }
        return options
    }

    func run() throws {
        // A reader that takes only the plan must not end the restore with exit code 0.
        Terminal.continuesOnBrokenPipe = true
        let isLocation: Bool = BackupRepository.isLocation(file)
        let options: RestoreOptions = try options(isLocation: isLocation)
        var configuration: NodeConfiguration = try identity.configuration(.process)
        configuration.memoryLimit = try Serve.memoryLimit(memoryLimit, .process)
        Memory.configureAllocator()
        let repository: BackupRepository? = isLocation ? try readOptions.repository(file) : nil
        var progress: ProgressReporter = ProgressReporter()
        let backup: BackupSummary = try withStartErrors { () throws(StartError) in
            let show: BackupProgressHandler = { progress.show($0, $1, of: $2) }
            guard let repository else {
                return try restoreBackup(file, into: configuration, options, progress: show)
            }
            return try restoreLocation(
                repository, into: configuration, options, onPlan: printPlan, progress: show)
        }
        progress.finish()
        let point: String = (options.time == .latest ? nil : at) ?? "revision \(backup.revision)"
        Terminal.line(
            "\(configuration.dataDirectory) is ready for parley serve: \(formatCount(backup.keys, "key")) "
                + "as of \(point)")
        printDetails(of: backup)
    }

    private func printPlan(_ stores: [PlannedStore]) {
        let titles: [String] = [
            "NAMESPACE", "HISTORY", "COMPLETE UNTIL", "FULL BACKUP", "LATER FILES", "SIZE", "HERE",
        ]
        let rows: [[String]] = stores.map {
            [
                $0.name, "\($0.history)", $0.completeUntil.rfc3339, Terminal.printable(Array($0.backup.utf8)),
                "\($0.incrementalFiles)", ProgressReporter.size($0.bytes), $0.isHosted ? "yes" : "no",
            ]
        }
        Terminal.write(Terminal.table([titles] + rows), to: STDOUT_FILENO)
        guard let end = stores.map(\.completeUntil).min() else { return }
        Terminal.line("the files confirm that no write before \(end.rfc3339) is missing")
    }
}

/// The options of every command that reads backups.
struct BackupReadOptions: ParsableArguments {
    @Option(
        name: .customLong("identity"),
        help: ArgumentHelp("Decrypt backups with the age keys in this file. Repeatable.", valueName: "file"))
    var identityFiles: [String] = []
    @Option(
        name: .customLong("history"),
        help: ArgumentHelp(
            "Use this history if several share the location; 'parley backup list' shows them. Repeatable.",
            valueName: "id"))
    var histories: [String] = []

    func historyIDs() throws(CommandFailure) -> [HistoryID] {
        let ids: [HistoryID] = try histories.map { text throws(CommandFailure) in
            try HistoryID(argument: text, of: "--history")
        }
        return ids
    }

    func historyIDs(in source: String?) throws(CommandFailure) -> [HistoryID] {
        let ids: [HistoryID] = try historyIDs()
        guard ids.isEmpty || source.map(BackupRepository.isLocation) == true else {
            throw .usage("--history needs \(source == nil ? "--from with " : "")a directory or a bucket")
        }
        return ids
    }

    /// Opens a bucket, a directory, a backup file or an archive.
    func repository(_ text: String) throws(CommandFailure) -> BackupRepository {
        let required: [HistoryID] = try historyIDs(in: text)
        do throws(BackupReadError) {
            let repository: BackupRepository = try BackupRepository(text, identityFiles: identityFiles) {
                Environment.process[$0]?.trimmingWhitespace()
            }
            repository.choice.required = required
            return repository
        } catch { throw .usage(error.message) }
    }
}

extension RecentBackups {
    func plan(in repository: BackupRepository) throws(BackupReadError) -> NamespacePlan {
        try plan(in: repository) {
            Terminal.write("parley: waiting for the latest changes to be backed up\n", to: STDERR_FILENO)
        }
    }
}

extension CommandFailure {
    init(_ error: BackupReadError) {
        self.init(error.kind == .notFound ? .notFound : .failure, error.message)
    }
}

func printDetails(of backup: BackupSummary) {
    for (name, keys) in backup.namespaces { Terminal.line("namespace \(name): \(formatCount(keys, "key"))") }
    for warning in backup.warnings { Terminal.write("parley: warning: \(warning)\n", to: STDERR_FILENO) }
}

/// Runs `body` and converts its `StartError` to a `CommandFailure`.
func withStartErrors<Result>(_ body: () throws(StartError) -> Result) throws(CommandFailure) -> Result {
    do throws(StartError) {
        return try body()
    } catch {
        switch error {
        case .usage(let line): throw .usage(line)
        case .failure(let line): throw CommandFailure(.failure, line)
        }
    }
}
