import ArgumentParser
import Backups
import CLISupport
import Commands
import NodeSettings
import ParleyClient
import Platform
import Primitives

/// Recovers data after a permanent loss of quorum, or restores an administrator's access.
struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Recover a cluster's data, or restore an administrator's access.",
        discussion: """
              parley recover /data/n1 /mnt/old/n3
              parley recover /data/n1 /mnt/old/n3 --backup last.parley

            Use this after a permanent loss of quorum. Stop the remaining nodes, copy their data \
            directories to one machine, and start a new cluster from the backup: see parley restore. The \
            directories are not changed.

              parley recover /var/lib/parley --administrator root

            Use this when no administrator has a password or a token. It needs read permission on the data \
            directory of a running node, and prints a new token. The user is created if it is missing.
            """)

    @Argument(help: "The data directories of the surviving nodes.") var folders: [String]
    @Option(
        help: ArgumentHelp(
            "Write the most complete state of each namespace to this backup file.", valueName: "file"))
    var backup: String?
    @Option(
        help: ArgumentHelp(
            "Make this user an administrator of the running cluster, and print a token for it.",
            valueName: "name"))
    var administrator: String?
    @OptionGroup(title: "Connection, for --administrator") var connection: ClientOptions

    func run() throws {
        if let administrator {
            guard folders.count == 1, backup == nil else {
                throw CommandFailure.usage(
                    """
                    --administrator takes one data directory, which must belong to a node that is running on \
                    this machine
                    """
                )
            }
            return try connection.recoverAdministrator(administrator, dataDirectory: folders[0])
        }
        let found = try folders.map { path throws(CommandFailure) in
            try withStartErrors { () throws(StartError) in try RecoveredDirectory(path) }
        }
        let assessment = try withStartErrors { () throws(StartError) in try RecoveryAssessment(found) }
        for (directory, exclusion) in zip(found, assessment.exclusions) {
            printStatus(
                "\(directory.node): entry \(directory.last.index) of term \(directory.last.term), revision "
                    + "\(directory.revision), \(formatCount(directory.keys, "key")), "
                    + "last changed \(directory.time.rfc3339)"
                    + (exclusion.map { "; not counted: \($0)" } ?? ""))
        }
        let best = found[assessment.best]
        printStatus("\(best.node) has the most complete data. \(assessment.verdict)")
        if assessment.isComplete {
            printStatus("This assumes that each directory is as its node left it, and not an earlier copy.")
        }
        let archive: RecoveredArchive = RecoveredArchive(root: best, dataDirectories: folders)
        guard let backup else {
            return try withStartErrors { () throws(StartError) in
                try archive.recover(report: printStatus) { _ in }
            }
        }
        let context = "cannot write \(Terminal.printable(backup.rawBytes))"
        var output = try withSystemErrors(context) { () throws(SystemError) in try OutputFile(backup) }
        try withStartErrors { () throws(StartError) in
            try archive.recover(report: printStatus) { chunk in
                do throws(SystemError) { try output.write(chunk) } catch {
                    throw StartError.failure("\(context): \(error)")
                }
            }
        }
        try withSystemErrors(context) { () throws(SystemError) in try output.finish() }
        printStatus("saved in \(Terminal.printable(backup.rawBytes))")
    }

    private func printStatus(_ line: String) { OutputFile.report(line, beside: backup) }
}
