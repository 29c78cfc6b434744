import ArgumentParser
import CLISupport
import Primitives

/// The laboratory: what tries Parley instead of running it.
struct Laboratory: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "parley-lab",
        abstract:
            "Tries Parley: simulated clusters, every order of events, judges and drills of live clusters.",
        discussion: "Each command can also be given to parley, which hands over to this program.",
        version: parleyVersion,
        subcommands: [
            SimulateCommand.self, ExploreCommand.self, CheckCommand.self, DrillCommand.self,
        ])
}

@main
enum Main {
    static func main() { Program.main(Laboratory.self, isVerdict: true) }
}
