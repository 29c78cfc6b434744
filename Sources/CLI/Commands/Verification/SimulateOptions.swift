package import ArgumentParser
package import CLISupport

/// The options of `parley simulate`.
package struct SimulateOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Simulate whole clusters deterministically, in virtual time and with faults.",
        discussion: """
            Each seed gives the same run on every machine. The production code runs on a simulated \
            network, disks and clocks, while nodes crash, disks misbehave and links fail. Invariants are \
            checked after each step, and the clients' history at the end.

              parley simulate --seeds 1000            1000 seeds, from a random start
              parley simulate --seed 0x2a --trace     one run, with a line for each step
              parley simulate --profile lite --minutes 5

            Profiles: lite (3 nodes, 15 s, crashes), std (5 nodes, 60 s, all faults), members (membership \
            changes), scarce (low bandwidth, little memory), wide (50 voters), long (5 nodes, 24 h, few \
            faults), planner (500 machines with 5,000 modelled groups). These profiles run real parley \
            processes, so their runs depend on the build: node (all APIs, faults and an operator), \
            lifecycle (power failures, recoveries and restores), placement (namespaces that move or fail), \
            fleet (hung disks, broken links and lost hosts), messages (inboxes, broadcasts and topics), \
            shards (moves between Raft groups).

            Exits with 1 if any run fails. Each failure is reported with the command that reproduces it, \
            its last steps, and a smaller run that fails in the same way.
            """)

    @OptionGroup(title: "Runs") package var runs: Runs
    @OptionGroup(title: "Clusters") package var clusters: Clusters
    @OptionGroup(title: "Failures") package var failures: Failures

    package struct Runs: ParsableArguments {
        @Option(help: ArgumentHelp("Run only this seed.", valueName: "number"))
        package var seed: Seed?

        @Option(
            help: ArgumentHelp("How many seeds to run. (default: 100, or no limit)", valueName: "number"))
        package var seeds: Int?

        @Option(help: ArgumentHelp("The first seed. (default: random)", valueName: "number"))
        package var from: Seed?

        @Option(help: ArgumentHelp("The number of parallel processes.", valueName: "number"))
        package var jobs = 2

        @Option(help: ArgumentHelp("Stop after this many minutes.", valueName: "minutes"))
        package var minutes: Int?

        @Flag(help: "Check determinism: rerun 1% of the seeds in another process.")
        package var twice = false

        package init() {}
    }

    package struct Clusters: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                """
                The simulation profile: lite, std, members, scarce, wide, long, lifecycle, placement, \
                planner, node, fleet, identity, damage, proxy, messages or shards.
                """,
                valueName: "name"))
        package var profile = ProfileName.std

        @Option(
            help: ArgumentHelp("How many nodes, from 1 to 64. (default: the profile's)", valueName: "number"))
        package var nodes: Int?

        @Option(
            help: ArgumentHelp(
                "The parts of the simulated run to omit, as printed in the report of a minimized failure.",
                valueName: "what"))
        package var reduce: String?

        @Option(
            help: ArgumentHelp(
                """
                Enable a deliberately planted bug, to test the simulator; needs a build that includes \
                planted bugs.
                """,
                valueName: "name"))
        package var plant: String?

        package init() {}
    }

    package struct Failures: ParsableArguments {
        @Flag(help: "Print a line for each simulation step; use with --seed.")
        package var trace = false

        @Flag(help: "Stop at the first failing run.")
        package var stopAtFirst = false

        @Option(
            help: ArgumentHelp(
                "The maximum number of reruns used to minimize a failing run.", valueName: "number"))
        package var tries = 150

        @Flag(help: "Print how often each coverage mark (an instrumented point in the code) was reached.")
        package var marks = false

        @Flag(help: .hidden)
        package var worker = false

        package init() {}
    }

    package init() {}
}

/// The values of `--profile`.
package enum ProfileName: String, CaseIterable, ExpressibleByArgument {
    case lite, std, members, scarce, wide, long, lifecycle, placement, planner, node, fleet, identity, damage
    case proxy, messages, shards
}
