import ArgumentParser
import CLISupport
import Primitives

/// The root command of the verification tools.
struct Laboratory: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "parley-lab",
        abstract:
            "Verifies Parley with simulation, model checking, linearizability checks and fault drills.",
        discussion:
            "You can also run each command as a subcommand of parley, which starts this program for you.",
        version: parleyVersion,
        subcommands: [
            SimulateCommand.self, ExploreCommand.self, CheckCommand.self, DrillCommand.self,
        ])
}

@main
enum Main {
    static func main() { Program.main(Laboratory.self, isVerdict: true) }
}
