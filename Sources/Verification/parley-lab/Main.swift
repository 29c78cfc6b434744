import ArgumentParser
import CLISupport
import Primitives

/// The root command of the verification tools.
struct Laboratory: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "parley-lab",
        abstract:
            "Verifies Parley with simulation, model checking, linearizability checks and fault drills.",
        discussion: "Each command is also available through parley, which runs this program.",
        version: parleyVersion,
        subcommands: [
            SimulateCommand.self, ExploreCommand.self, CheckCommand.self, DrillCommand.self,
        ])
}

@main
enum Main {
    static func main() { Program.main(Laboratory.self, isVerdict: true) }
}
