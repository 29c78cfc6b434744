package import ArgumentParser
import CLISupport

/// The hidden subcommand that runs the ``ProcessReaper``.
package struct ReaperSubcommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: ProcessReaper.commandName, shouldDisplay: false)

    @Argument var mark: String

    package init() {}

    package func validate() throws {
        guard mark.utf8.count == 16, UInt64(mark, radix: 16) != nil else {
            throw ValidationError("this command is internal to parley")
        }
    }

    package func run() { ProcessReaper.run(marker: mark) }
}
