import ArgumentParser
import CLISupport
import Commands
import Glibc
import NodeSettings
import NodeStorage
import ParleyClient
import Platform
import Primitives

struct Backup: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Save a backup to a file, or verify one.",
        discussion: """
              parley backup cluster.parley
              parley backup verify cluster.parley
              parley restore cluster.parley --name n1 --data-dir ./n1
              parley backup - | gzip >cluster.parley.gz

            A backup contains all replicated state at one revision: keys with their history, leases, \
            locks, queues, tasks and so on. Any node can provide it; without a quorum, use --stale. \
            If the cluster has namespaces, the file is a tar archive with one backup for each. With --ns, \
            it is the backup of that namespace alone.
            """,
        subcommands: [TakeBackup.self, Verify.self], defaultSubcommand: TakeBackup.self)

    struct Verify: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Verify a backup file and summarize its contents. Needs no cluster.")
        @Argument(help: "The file; - for standard input.") var file: String

        func run() throws {
            var progress = ProgressReporter()
            let backup = try withStartErrors { () throws(StartError) in
                try verifyBackup(file) { progress.show($0, $1, of: $2) }
            }
            progress.finish()
            Terminal.line(
                "valid: \(formatCount(backup.keys, "key")) as of revision \(backup.revision), last changed "
                    + "\(backup.time.rfc3339), \(backup.bytes) bytes")
            printDetails(of: backup)
            for name in backup.absentNamespaces { Terminal.line("namespace \(name): not in this file") }
        }
    }
}

/// Creates a new cluster's data directory from a backup.
struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Create the data directory of a new cluster from a backup.",
        discussion: """
            A single node:
              parley restore cluster.parley --name n1 --data-dir ./n1
              parley serve --name n1 --data-dir ./n1

            Several nodes, each with the same file and the same --cluster:
              parley restore cluster.parley --name n1 --data-dir /data \\
                --cluster-name second \\
                --cluster n1=http://10.0.0.1:7071,n2=http://10.0.0.2:7071
              parley serve with the same options

            The new cluster uses new revisions. A watch or other client that resumes from a revision of \
            the old cluster immediately gets a compaction error and must start over. Leases restart with \
            their full TTL.
            """)

    @Argument(help: "The backup file; - for standard input.") var file: String
    @Option(
        help: ArgumentHelp(
            """
            Restore to this time, such as 2026-11-22T10:00:00Z. A time after the backup's last change \
            restores all state by replaying incremental files. An earlier time rolls back only the keys; all \
            other state stays as in the backup.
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

    func run() throws {
        let namespaces = try namespaceBackups()
        guard changes == nil || at != nil else { throw CommandFailure.usage("--changes needs --at") }
        guard !assumeIdle || at != nil else { throw CommandFailure.usage("--assume-idle needs --at") }
        let configuration = try identity.configuration(.process)
        var progress = ProgressReporter()
        let backup = try withStartErrors { () throws(StartError) in
            try restoreBackup(
                file, into: configuration, at: at, changes: changes, assumesIdle: assumeIdle,
                namespaces: namespaces
            ) {
                progress.show($0, $1, of: $2)
            }
        }
        progress.finish()
        Terminal.line(
            "\(configuration.dataDirectory) is ready for parley serve: \(formatCount(backup.keys, "key")) "
                + "as of " + (at ?? "revision \(backup.revision)"))
        printDetails(of: backup)
    }
}

private func printDetails(of backup: BackupSummary) {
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
