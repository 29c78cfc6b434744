package import ArgumentParser
package import CLISupport

/// What `parley explore` takes.
package struct ExploreOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "explore",
        abstract: "Try every order in which a handful of things can happen to a small cluster.",
        discussion: """
            The consensus core is a value, so all that can follow from a state can be tried: \
            messages that arrive in any order, twice or never, timeouts, proposals, reads, slow \
            disks, crashes. States that behave the same count once; promises are checked in each; \
            what breaks one is printed with a shortest way to it.

              parley explore                              all scopes, two at a time
              parley explore --list                       what they are, and what is checked
              parley explore --scope disks --scope reads
              parley explore --terms 3 --entries 3 --crashes 1 --states 20000000

            A scope says where the search begins and how much of what may happen. Bounds that \
            are given replace those of the scopes; without a scope, those of the first one, "all". \
            A search that is complete has seen every state within its bounds.

            Exit code 1 if a promise is broken.
            """)

    @OptionGroup(title: "Search") package var search: SearchOptions
    @OptionGroup(title: "Bounds") package var changes: ExploreBounds

    package struct SearchOptions: ParsableArguments {
        @Option(help: ArgumentHelp("Which scope; may be repeated.", valueName: "name")) package var scope:
            [String] =
                []
        @Option(help: ArgumentHelp("End each search after so many states.", valueName: "number"))
        package var states = 2_000_000
        @Option(help: ArgumentHelp("End each search that takes more memory than this.", valueName: "size"))
        package var memory = ByteSize(3 << 30)
        @Option(help: ArgumentHelp("End after so long.", valueName: "minutes")) package var minutes: Int?
        @Option(help: ArgumentHelp("How many searches at a time, each in its process.", valueName: "number"))
        package var jobs = 2
        @Flag(help: "Print the scopes and the invariants.") package var list = false
        @Flag(help: .hidden) package var worker = false

        package init() {}
    }

    package func validate() throws {
        guard search.states > 0, search.states < 1 << 32 else {
            throw ValidationError("--states must be from 1 to 4294967295")
        }
        guard (1...64).contains(search.jobs) else { throw ValidationError("--jobs must be from 1 to 64") }
        guard search.minutes ?? 1 > 0 else { throw ValidationError("--minutes must be at least 1") }
    }

    package init() {}
}

/// Bounds on the command line: each replaces the scope's.
package struct ExploreBounds: ParsableArguments {
    @Option(help: ArgumentHelp("Nodes, from 1 to 5.", valueName: "number")) package var nodes: Int?
    @Option(help: ArgumentHelp("The highest term.", valueName: "number")) package var terms: Int?
    @Option(help: ArgumentHelp("Proposals.", valueName: "number")) package var entries: Int?
    @Option(help: ArgumentHelp("Election timeouts.", valueName: "number")) package var timeouts: Int?
    @Option(help: ArgumentHelp("Timeouts of leaders.", valueName: "number")) package var heartbeats: Int?
    @Option(help: ArgumentHelp("Reads.", valueName: "number")) package var reads: Int?
    @Option(help: ArgumentHelp("Transfers of leadership.", valueName: "number")) package var transfers: Int?
    @Option(help: ArgumentHelp("Checkpoints.", valueName: "number")) package var checkpoints: Int?
    @Option(help: ArgumentHelp("Crashes.", valueName: "number")) package var crashes: Int?
    @Option(help: ArgumentHelp("Messages that arrive twice.", valueName: "number")) package var duplicates:
        Int?
    @Option(help: ArgumentHelp("Messages that leave their order, if there is one.", valueName: "number"))
    package var delays: Int?
    @Option(help: ArgumentHelp("Appends whose last entry is cut off.", valueName: "number"))
    package var shortened: Int?
    @Option(help: ArgumentHelp("Nodes that go to the other side of a partition.", valueName: "number"))
    package var partitions: Int?
    @Option(help: ArgumentHelp("Writes that are not durable at once.", valueName: "number"))
    package var slowPersists: Int?
    @Option(help: ArgumentHelp("Events that share a turn with the next.", valueName: "number"))
    package var sharedTurns: Int?
    @Option(help: ArgumentHelp("Peers found unreachable.", valueName: "number")) package var unreachables:
        Int?
    @Option(help: ArgumentHelp("Acts that do not wait for messages in flight.", valueName: "number"))
    package var haste: Int?
    @Option(help: ArgumentHelp("All that goes wrong, together.", valueName: "number")) package var faults:
        Int?
    @Option(help: ArgumentHelp("The most entries in one append.", valueName: "number"))
    package var entriesPerAppend: Int?
    @Option(help: ArgumentHelp("How messages arrive: any, link or whole.", valueName: "order"))
    package var order: OrderName?
    @Option(help: ArgumentHelp("Where to begin: fresh or led.", valueName: "start")) package var start:
        StartName?
    @Flag(help: "Count states apart that differ only in the names of the nodes.") package var mirrorImages =
        false

    package init() {}
}

/// An order of messages, by its name.
package enum OrderName: String, CaseIterable, ExpressibleByArgument {
    case any, link, whole
}

/// The beginning of a search, by its name.
package enum StartName: String, CaseIterable, ExpressibleByArgument {
    case fresh, led
}
