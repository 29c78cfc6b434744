package import ArgumentParser
package import CLISupport
import Primitives

/// The options of `parley check`.
package struct CheckOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check that a running cluster is linearizable.",
        discussion: """
            Concurrent clients put, get, delete, increment and list a few dedicated keys through all \
            endpoints. Their requests and responses are written to a history file. Two checkers then \
            verify that one order of all operations explains every response. Stale reads may return old \
            values, but only ones that were once current, and a write that got "applied":"no" must not \
            have taken effect.

              parley check
              parley check --endpoints http://a:7071,http://b:7071 --duration 5m
              parley check --history parley-check-20261122T105233120Z.jsonl

            Inject failures while it runs: kill or pause nodes, cut links, fill disks. A client that gets \
            no response records an unknown outcome and continues at another node. Ctrl-C stops the clients \
            and checks the history so far.

            Exit codes: 0 linearizable, 1 violation (the evidence is printed), 2 invalid usage or no \
            history file, 5 no verdict: the cluster did not respond, the search reached its limit, or it \
            was interrupted.
            """)

    @OptionGroup(title: "Cluster") package var target: Target
    @OptionGroup(title: "Clients") package var load: Load
    @OptionGroup(title: "Verdict") package var output: Output

    package struct Target: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                """
                The node URLs; requests are spread over all of them. Environment: PARLEY_ENDPOINTS. \
                (default: http://127.0.0.1:7071)
                """,
                valueName: "url,…"))
        package var endpoints: String?
        @Option(
            help: ArgumentHelp(
                "The key prefix, which no other client may use. (default: parley-check/ and a random number)",
                valueName: "text"))
        package var prefix: String?
        @Flag(
            help:
                """
                Do not delete the test keys at the end. They are always kept after a linearizability \
                violation.
                """
        ) package var keep =
            false
        @Flag(
            help:
                """
                Assume that no other client writes to the cluster, so every new revision must come from this \
                check.
                """
        )
        package var exclusive = false

        package init() {}
    }

    package struct Load: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The number of clients, each with one operation at a time.", valueName: "number"))
        package var clients = 10
        @Option(help: ArgumentHelp("How long the clients run.", valueName: "time"))
        package var duration = DurationArgument(.seconds(20))
        @Option(
            help: ArgumentHelp("Stop early after this many operations.", valueName: "number"))
        package var operations = 200_000
        @Option(
            help: ArgumentHelp(
                "Total operations per second; 0 for no limit.", valueName: "number"))
        package var rate = 1000
        @Option(
            help: ArgumentHelp(
                "The number of keys in use at a time; fewer keys mean more contention. (default: one "
                    + "per eight clients, but at least 8)", valueName: "number"))
        package var keys: Int?
        @Option(help: ArgumentHelp("The percentage of operations that are reads.", valueName: "number"))
        package var reads = 50
        @Option(help: ArgumentHelp("The percentage of reads that may be stale.", valueName: "number"))
        package var stale = 20
        @Option(help: ArgumentHelp("The timeout of each operation.", valueName: "time"))
        package var timeout = DurationArgument(.seconds(2))
        @Option(help: ArgumentHelp("The random seed. (default: random)", valueName: "number"))
        package var seed: Seed?

        package init() {}
    }

    package struct Output: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "Check the operations recorded in this history file instead of a running cluster.",
                valueName: "path"))
        package var history: String?
        @Option(
            help: ArgumentHelp(
                """
                The file in which to record all operations. (default: parley-check-<time>.jsonl in the \
                current directory)
                """,
                valueName: "path"))
        package var out: String?
        @Option(
            help: ArgumentHelp(
                "The maximum number of steps per key in the search for a linearizable order.",
                valueName: "number"))
        package var steps = 12_000_000
        @Flag(help: "Print the verdict as one JSON object, and progress on standard error.")
        package var json = false

        package init() {}
    }

    package func validate() throws {
        try check((1...1000).contains(load.clients), "--clients must be from 1 to 1000")
        try check(load.duration.span >= .milliseconds(100), "--duration must be at least 100ms")
        try check((1...1_000_000).contains(load.operations), "--operations must be from 1 to 1000000")
        try check(
            load.rate == 0 || (1...1_000_000).contains(load.rate), "--rate must be 0, or from 1 to 1000000")
        try check((1...1000).contains(load.keys ?? 8), "--keys must be from 1 to 1000")
        try check((0...100).contains(load.reads), "--reads must be from 0 to 100")
        try check((0...100).contains(load.stale), "--stale must be from 0 to 100")
        try check(
            (.milliseconds(10)...(.seconds(60))).contains(load.timeout.span),
            "--timeout must be from 10ms to 60s")
        try check(output.steps >= 1000, "--steps must be at least 1000")
        let length = target.prefix?.utf8.count ?? 1
        try check((1...1000).contains(length), "--prefix must have from 1 to 1000 bytes")
        try check(
            output.history == nil || output.out == nil, "--history and --out exclude each other")
    }

    private func check(_ condition: Bool, _ message: String) throws {
        guard condition else { throw ValidationError(message) }
    }

    package init() {}
}
