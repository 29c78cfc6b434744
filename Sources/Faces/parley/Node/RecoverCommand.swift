import ArgumentParser
import Commands
import Console
import NodeRuntime
import ParleyClient
import Platform
import Primitives

/// Saves what is left when most nodes are lost for good, and lets an administrator in again.
struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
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
        let assessment = try working { () throws(StartError) in try RecoveryAssessment(found) }
        for (directory, exclusion) in zip(found, assessment.exclusions) {
            say(
                "\(directory.node): entry \(directory.last.index) of term \(directory.last.term), revision "
                    + "\(directory.revision), \(directory.keys) keys, last changed \(directory.time.rfc3339)"
                    + (exclusion.map { "; not counted: \($0)" } ?? ""))
        }
        let best = found[assessment.best]
        say("\(best.node) has the most. \(assessment.verdict)")
        if assessment.isComplete {
            say("This assumes that each directory is as its node left it, and not an earlier copy.")
        }
        guard let backup else { return }
        let purpose = "cannot write \(Terminal.printable(backup.rawBytes))"
        var output = try system(purpose) { () throws(SystemError) in try OutputFile(backup) }
        try best.backUp { piece throws(CommandFailure) in
            try system(purpose) { () throws(SystemError) in try output.write(piece) }
        }
        try system(purpose) { () throws(SystemError) in try output.finish() }
        say("saved in \(Terminal.printable(backup.rawBytes))")
    }

    private func say(_ line: String) { OutputFile.report(line, beside: backup) }
}
