import ArgumentParser
import Commands
import Console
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

/// Saves what is left when most nodes are lost for good, and lets an administrator in again.
struct Recover: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Save what is left of a cluster, or let an administrator in again.",
        discussion: """
              parley recover /data/n1 /mnt/old/n3
              parley recover /data/n1 /mnt/old/n3 --backup last.parley

            For when most nodes are lost for good, and the others can do nothing without them. Stop what \
            is left, bring the folders to one machine, and begin a new cluster with the backup: see \
            parley restore. The folders stay as they are.

              parley recover /var/lib/parley --administrator root

            For when no administrator has a password or a token any more: on a machine where a node runs, \
            whoever may read its data folder gets a new token, for a user that is made if there is none.
            """)

    @Argument(help: "The data folders that are left.") var folders: [String]
    @Option(help: ArgumentHelp("Save what the best of them holds in this file.", valueName: "file"))
    var backup: String?
    @Option(
        help: ArgumentHelp(
            "Make this user an administrator of the cluster that runs, and tell a token for it.",
            valueName: "name"))
    var administrator: String?
    @OptionGroup(title: "Connection, for --administrator") var connection: ClientOptions

    func run() throws {
        if let administrator {
            guard folders.count == 1, backup == nil else {
                throw CommandFailure.usage("--administrator takes one folder, of a node that runs here")
            }
            return try connection.makeAdministrator(administrator, by: folders[0])
        }
        let found = try folders.map { path throws(CommandFailure) in
            try working { () throws(StartError) in try SavedFolder(path) }
        }
        guard let first = found.first else { throw CommandFailure.usage("which folders?") }
        guard found.allSatisfy({ $0.cluster == first.cluster }) else {
            throw CommandFailure.usage("the folders are of different clusters")
        }
        for folder in found {
            say(
                "\(folder.node): entry \(folder.last.index) of term \(folder.last.term), revision "
                    + "\(folder.revision), \(folder.keys) keys, last changed \(folder.time.rfc3339)"
                    + (folder.isWhole ? "" : "; its disk was replaced, and it did not have everything yet"))
        }
        let best = found.dropFirst().reduce(first) { $1.isAhead(of: $0) ? $1 : $0 }
        say("\(best.node) has the most. \(Self.missing(found))")
        guard let backup else { return }
        try TakeBackup.rejectTerminal(backup)
        let purpose = "cannot write \(Terminal.printable(backup.rawBytes))"
        var output = try system(purpose) { () throws(SystemError) in try OutputFile(backup) }
        try best.backUp { piece throws(CommandFailure) in
            try system(purpose) { () throws(SystemError) in try output.write(piece) }
        }
        try system(purpose) { () throws(SystemError) in try output.finish() }
        say("saved in \(Terminal.printable(backup.rawBytes))")
    }

    private func say(_ line: String) { OutputFile.report(line, beside: backup) }

    /// What these folders can't tell.
    private static func missing(_ found: [SavedFolder]) -> String {
        let sound = Set(found.filter(\.isWhole).map(\.node)).count
        guard let members = found.compactMap(\.members).max() else {
            return "How many members the cluster had is not known: what only the others had is missing."
        }
        // Every majority has a member among so many.
        guard sound < members - members / 2 else {
            return "Of \(members) members \(sound) are here: everything that was acknowledged is there."
        }
        return
            "Of \(members) members \(sound) are here: the last writes may have been on the others alone, and "
            + "nobody can say whether any are missing."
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
