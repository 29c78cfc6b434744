package import ArgumentParser
package import CLISupport

/// What `parley simulate` takes.
package struct SimulateOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Run whole clusters in virtual time, with every fault we can name.",
        discussion: """
            One seed is one run, the same one on every machine. The very code that serves is \
            run over a simulated network, simulated disks and clocks, while nodes crash, disks \
            lie and links break; promises are checked after each step, and what clients have \
            seen is judged at the end.

              parley simulate --seeds 1000            a thousand seeds from a random one on
              parley simulate --seed 0x2a --trace     one run, with a line for each step
              parley simulate --profile lite --minutes 5

            Profiles: lite (3 nodes, 15 s, crashes), std (5 nodes, 60 s, all faults), members \
            (who come and go), scarce (thin lines, little memory), wide (50 voters), \
            long (5 nodes, 24 h, few faults), lifecycle (bootstraps, joins, replacements, lost \
            disks and restores, so that several histories meet).

            Exit code 1 if any run fails; each is told with the command that runs it again, \
            its last steps, and a smaller run that fails in the same way.
            """)

    @OptionGroup(title: "Runs") package var runs: Runs
    @OptionGroup(title: "Clusters") package var clusters: Clusters
    @OptionGroup(title: "Failures") package var failures: Failures

    package struct Runs: ParsableArguments {
        @Option(help: ArgumentHelp("Run this seed alone.", valueName: "number"))
        package var seed: Seed?

        @Option(
            help: ArgumentHelp("How many seeds to run. (default: 100, or no limit)", valueName: "number"))
        package var seeds: Int?

        @Option(help: ArgumentHelp("The first seed. (default: random)", valueName: "number"))
        package var from: Seed?

        @Option(help: ArgumentHelp("How many processes share the work.", valueName: "number"))
        package var jobs = 2

        @Option(help: ArgumentHelp("Stop after so long.", valueName: "minutes"))
        package var minutes: Int?

        @Flag(help: "Run 1 % of the seeds once more, in another process, and compare.")
        package var twice = false

        package init() {}
    }

    package struct Clusters: ParsableArguments {
        @Option(help: ArgumentHelp("lite, std, members, scarce, wide, long or lifecycle.", valueName: "name"))
        package var profile = ProfileName.std

        @Option(
            help: ArgumentHelp("How many nodes, from 1 to 64. (default: the profile's)", valueName: "number"))
        package var nodes: Int?

        @Option(help: ArgumentHelp("What to leave out, as a failure tells it.", valueName: "what"))
        package var reduce: String?

        @Option(help: ArgumentHelp("Bring a known bug back, in a build for that.", valueName: "name"))
        package var plant: String?

        package init() {}
    }

    package struct Failures: ParsableArguments {
        @Flag(help: "Print a line for each step; with --seed.")
        package var trace = false

        @Flag(help: "End with the first run that fails.")
        package var stopAtFirst = false

        @Option(
            help: ArgumentHelp("How many runs to spend on making a failure smaller.", valueName: "number"))
        package var tries = 150

        @Flag(help: "Print how often which rare state was reached.")
        package var marks = false

        @Flag(help: .hidden)
        package var worker = false

        package init() {}
    }

    package init() {}
}

/// A profile of the simulator, by its name.
package enum ProfileName: String, CaseIterable, ExpressibleByArgument {
    case lite, std, members, scarce, wide, long, lifecycle
}
