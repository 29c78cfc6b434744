package import ArgumentParser
package import CLISupport

/// The options of `parley explore`.
package struct ExploreOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "explore",
        abstract: "Model-check the consensus core on a small cluster.",
        discussion: """
            Explores every interleaving of events: reordered, duplicated and lost messages, timeouts, \
            proposals, reads, slow disks and crashes. Equivalent states are visited once. Invariants are \
            checked in each state, and a violation is printed with a shortest trace.

              parley explore                              all scopes, two at a time
              parley explore --list                       list the scopes and invariants
              parley explore --scope disks --scope reads
              parley explore --terms 3 --entries 3 --crashes 1 --states 20000000

            A scope defines the initial state and bounds the number of each kind of event. Bound options \
            override those of the selected scopes or, without --scope, of the first one, "all". A complete \
            search has visited every state within its bounds.

            Exits with 1 if an invariant is violated.
            """)

    @OptionGroup(title: "Search") package var search: SearchOptions
    @OptionGroup(title: "Bounds") package var changes: ExploreBounds

    package struct SearchOptions: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The scope (a named initial state with event bounds) to explore; may be repeated.",
                valueName: "name")) package
            var scope: [String] =
                []
        @Option(help: ArgumentHelp("Stop each search after this many states.", valueName: "number"))
        package var states = 2_000_000
        @Option(help: ArgumentHelp("Stop a search that uses more memory than this.", valueName: "size"))
        package var memory = ByteSize(3 << 30)
        @Option(help: ArgumentHelp("Stop after this many minutes.", valueName: "minutes")) package
            var minutes: Int?
        @Option(help: ArgumentHelp("The number of parallel searches, one process each.", valueName: "number"))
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

/// The model checker's bounds from the command line. Each one overrides the same bound in the selected preset
/// (scope).
package struct ExploreBounds: ParsableArguments {
    @Option(help: ArgumentHelp("The number of nodes, from 1 to 5.", valueName: "number")) package var nodes:
        Int?
    @Option(help: ArgumentHelp("The highest Raft term to explore.", valueName: "number")) package var terms:
        Int?
    @Option(help: ArgumentHelp("Proposals.", valueName: "number")) package var entries: Int?
    @Option(help: ArgumentHelp("The maximum number of election timeouts.", valueName: "number")) package
        var timeouts: Int?
    @Option(help: ArgumentHelp("The maximum number of leader heartbeat timeouts.", valueName: "number"))
    package var heartbeats: Int?
    @Option(help: ArgumentHelp("Reads.", valueName: "number")) package var reads: Int?
    @Option(help: ArgumentHelp("The maximum number of leadership transfers.", valueName: "number")) package
        var transfers: Int?
    @Option(help: ArgumentHelp("Checkpoints.", valueName: "number")) package var checkpoints: Int?
    @Option(help: ArgumentHelp("Crashes.", valueName: "number")) package var crashes: Int?
    @Option(help: ArgumentHelp("The maximum number of duplicated messages.", valueName: "number")) package
        var duplicates: Int?
    @Option(
        help: ArgumentHelp(
            "The maximum number of messages that are delayed out of the order set by --order.",
            valueName: "number"))
    package var delays: Int?
    @Option(
        help: ArgumentHelp(
            "The maximum number of append messages that are sent without their last entry.",
            valueName: "number"))
    package var shortened: Int?
    @Option(
        help: ArgumentHelp(
            "The maximum number of times that a node is cut off by a network partition.", valueName: "number")
    )
    package var partitions: Int?
    @Option(
        help: ArgumentHelp(
            "The maximum number of disk writes that are not durable immediately.", valueName: "number"))
    package var slowPersists: Int?
    @Option(
        help: ArgumentHelp(
            "The maximum number of events that a node processes together with its next event.",
            valueName: "number"))
    package var sharedTurns: Int?
    @Option(
        help: ArgumentHelp(
            "The maximum number of times that a node is notified that a peer is unreachable.",
            valueName: "number")) package
        var unreachables: Int?
    @Option(
        help: ArgumentHelp(
            """
            The maximum number of spontaneous node actions, such as timeouts, while messages are still in \
            flight.
            """,
            valueName: "number"))
    package var haste: Int?
    @Option(help: ArgumentHelp("The maximum total number of faults.", valueName: "number")) package
        var faults: Int?
    @Option(help: ArgumentHelp("The maximum number of entries per append.", valueName: "number"))
    package var entriesPerAppend: Int?
    @Option(
        help: ArgumentHelp(
            "The message delivery order: any, link (FIFO on each link) or whole (one global FIFO order).",
            valueName: "order"))
    package var order: OrderName?
    @Option(
        help: ArgumentHelp(
            "The initial state: fresh (no node has run yet) or led (node 1 is already the leader).",
            valueName: "start")) package var start: StartName?
    @Flag(help: "Disable symmetry reduction, which treats states that differ only in node names as equal.")
    package var mirrorImages =
        false

    package init() {}
}

/// The values of `--order`.
package enum OrderName: String, CaseIterable, ExpressibleByArgument {
    case any, link, whole
}

/// The values of `--start`.
package enum StartName: String, CaseIterable, ExpressibleByArgument {
    case fresh, led
}
