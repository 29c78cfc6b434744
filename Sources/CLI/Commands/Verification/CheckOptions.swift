package import ArgumentParser
package import CLISupport
import Primitives

/// What `parley check` takes.
package struct CheckOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Judge whether a cluster keeps its promises to its clients.",
        discussion: """
            Many clients put, get, delete, count and list a few keys of their own on a cluster \
            that runs, through all of its endpoints at once. What they ask and are told is \
            written to a file, and then judged by two checkers: is there one order of all \
            operations that explains every answer? Stale reads may be old but must have been \
            true, and what was answered with "applied":"no" must not have happened.

              parley check
              parley check --endpoints http://a:7071,http://b:7071 --duration 5m
              parley check --history parley-check-20261122T105233120Z.jsonl

            Break things while it runs: kill nodes, pause them, cut links, fill disks. Whoever \
            gets no answer notes that nobody knows, and goes on elsewhere. Ctrl-C ends the \
            clients and judges what there is.

            Exit codes: 0 linearizable, 1 violation (the evidence is printed), 2 wrong usage or \
            no history file, 5 no verdict: the cluster gave no answers, the search came to its \
            limit, or it was stopped.
            """)

    @OptionGroup(title: "Cluster") package var target: Target
    @OptionGroup(title: "Clients") package var load: Load
    @OptionGroup(title: "Verdict") package var output: Output

    package struct Target: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The nodes; all are asked. Environment: PARLEY_ENDPOINTS. (default: http://127.0.0.1:7071)",
                valueName: "url,…"))
        package var endpoints: String?
        @Option(
            help: ArgumentHelp(
                "What the keys begin with; nobody else's may. (default: parley-check/ and a random number)",
                valueName: "text"))
        package var prefix: String?
        @Flag(help: "Leave the keys there at the end. They always stay after a violation.") package var keep =
            false
        @Flag(
            help: "Nobody else writes to the cluster meanwhile: each revision must be one of this check's.")
        package var exclusive = false

        package init() {}
    }

    package struct Load: ParsableArguments {
        @Option(
            help: ArgumentHelp("How many clients, each with one operation at a time.", valueName: "number"))
        package var clients = 10
        @Option(help: ArgumentHelp("How long they go on.", valueName: "time"))
        package var duration = TimeSpan(.seconds(20))
        @Option(
            help: ArgumentHelp("End them after so many operations, if that is sooner.", valueName: "number"))
        package var operations = 200_000
        @Option(
            help: ArgumentHelp(
                "Operations a second of all clients; 0: as fast as it goes.", valueName: "number"))
        package var rate = 1000
        @Option(
            help: ArgumentHelp(
                "How many keys at a time; the fewer, the more contention. (default: one for eight clients, "
                    + "but at least 8)", valueName: "number"))
        package var keys: Int?
        @Option(help: ArgumentHelp("Of 100 operations, how many are reads.", valueName: "number"))
        package var reads = 50
        @Option(help: ArgumentHelp("Of 100 reads, how many may be stale.", valueName: "number"))
        package var stale = 20
        @Option(help: ArgumentHelp("How long an operation may take.", valueName: "time"))
        package var timeout = TimeSpan(.seconds(2))
        @Option(help: ArgumentHelp("Where the random choices begin. (default: random)", valueName: "number"))
        package var seed: Seed?

        package init() {}
    }

    package struct Output: ParsableArguments {
        @Option(help: ArgumentHelp("Judge this file instead of a cluster.", valueName: "path"))
        package var history: String?
        @Option(
            help: ArgumentHelp(
                "Where to write the history. (default: parley-check-<time>.jsonl in this folder)",
                valueName: "path"))
        package var out: String?
        @Option(
            help: ArgumentHelp(
                "How many steps the search may take for a key before it gives up.", valueName: "number"))
        package var steps = 12_000_000
        @Flag(help: "Print the verdict as one JSON object; how it goes is told on standard error.")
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

    private func check(_ holds: Bool, _ message: String) throws {
        guard holds else { throw ValidationError(message) }
    }

    package init() {}
}
