import ArgumentParser
import CLISupport
import Commands
import NodeRuntime
import ParleyClient
import Platform
import Primitives

/// Backups: taken from a cluster, and looked at without one.
struct Backup: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Save everything in one file, or look at such a file.",
        discussion: """
              parley backup cluster.parley
              parley backup verify cluster.parley
              parley restore cluster.parley --name n1 --data-dir ./n1
              parley backup - | gzip >cluster.parley.gz

            A backup holds keys with their history, leases, locks, queues, tasks and all else that is agreed \
            upon, as it was at one revision. Any node gives it; without a quorum, with --stale.
            """,
        subcommands: [TakeBackup.self, Verify.self], defaultSubcommand: TakeBackup.self)

    /// Reads a backup through.
    struct Verify: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Read a backup through, and tell what it holds. Needs no cluster.")
        @Argument(help: "The file; - for standard input.") var file: String

        func run() throws {
            var progress = Progress()
            let backup = try working { () throws(StartError) in
                try verifyBackup(file) { progress.show($0, $1, of: $2) }
            }
            progress.end()
            Terminal.line(
                "sound: \(backup.keys) keys as of revision \(backup.revision), last changed "
                    + "\(backup.time.rfc3339), \(backup.bytes) bytes")
        }
    }
}

/// Begins a new cluster with what a backup holds.
struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Make a data folder from a backup: a new cluster begins with it.",
        discussion: """
            Alone:
              parley restore cluster.parley --name n1 --data-dir ./n1
              parley serve --name n1 --data-dir ./n1

            As one of several, on each machine with the same file and the same --cluster:
              parley restore cluster.parley --name n1 --data-dir /data \\
                --cluster-name second \\
                --cluster n1=http://10.0.0.1:7071,n2=http://10.0.0.2:7071
              parley serve with the same options

            The new cluster has revisions of its own: watches and other clients that go on from one of \
            the old cluster are told at once that it was compacted, and begin anew. Leases get all of \
            their time again.
            """)

    @Argument(help: "The file that parley backup made; - for standard input.") var file: String
    @Option(
        help: ArgumentHelp(
            "Take the keys as they were then, such as 2026-11-22T10:00:00Z. All else is as in the backup.",
            valueName: "time"))
    var at: String?
    @Option(
        help: ArgumentHelp(
            "Where the incremental files for --at are. (default: beside the backup)", valueName: "directory"))
    var changes: String?
    @OptionGroup(title: "Identity") var identity: Serve.Identity

    func run() throws {
        guard changes == nil || at != nil else { throw CommandFailure.usage("--changes needs --at") }
        let configuration = try identity.configuration(.process)
        var progress = Progress()
        let backup = try working { () throws(StartError) in
            try restoreBackup(file, into: configuration, at: at, changes: changes) {
                progress.show($0, $1, of: $2)
            }
        }
        progress.end()
        Terminal.line(
            "\(configuration.dataDirectory) is ready for parley serve: \(backup.keys) keys as of "
                + (at ?? "revision \(backup.revision)"))
    }
}

/// Turns what goes wrong with a node's files into the program's failure.
func working<Result>(_ body: () throws(StartError) -> Result) throws(CommandFailure) -> Result {
    do throws(StartError) {
        return try body()
    } catch {
        switch error {
        case .usage(let line): throw .usage(line)
        case .failure(let line): throw CommandFailure(.failure, line)
        }
    }
}
