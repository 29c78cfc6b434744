import ArgumentParser
import CLISupport
import Commands

struct Revert: ParsableCommand, AcceptsRawBytes {
    static let configuration: CommandConfiguration = CommandConfiguration(
        abstract: "Return keys to an earlier state, from the history or a backup.",
        discussion: """
              parley revert --prefix config/ --to 2026-11-22T10:00:00Z
              parley revert --prefix config/ --to 42 --dry-run
              parley revert --prefix config/ --from s3://my-bucket/parley --yes

            Lists the keys to add (+), change (~) and delete (-), and asks before it writes. Keys that have \
            or had a lease are skipped (!). A key that another client changes meanwhile is kept and listed \
            as a conflict, and the exit code is 4. The changes are not atomic; repeat an interrupted command.
            """)

    @OptionGroup var options: RevertOptions

    func run() throws { try options.run(backup: nil) }
}
