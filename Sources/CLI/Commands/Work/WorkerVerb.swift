import ArgumentParser
import CLISupport
import ParleyClient
import Primitives

/// A worker that is a command, and the workers that are known.
struct WorkerVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "worker",
        abstract: "Run a command for each task; list the workers.",
        discussion: """
              parley worker --kinds thumb -- ./make-thumb    # the payload is its input
              parley worker --kinds mail --parallel 8 -- sh -c './send "$PARLEY_TASK_ID"'
              parley worker --idle 0 -- ./job               # all that there is, and no more
              parley worker list
            """,
        subcommands: [Run.self, Show.self], defaultSubcommand: Run.self)

    /// Runs a command for each task.
    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Run a command for each task (also without the word run).",
            discussion: """
                The command gets the task's payload, which is JSON, on its standard input, and \
                PARLEY_TASK_ID, _KIND, _ATTEMPT, _MAX_ATTEMPTS and _TOKEN in its environment. If it exits \
                with 0 the task is completed with its output, of which the last 128 KiB are kept; else it \
                failed, for the reason that stands at the end of the error output, and is tried again \
                later.

                The claim is prolonged while the command runs, at any node that answers: the death of a \
                node, also of the leader, does not disturb it. When the claim is lost, since no node heard \
                of it in time or the task was cancelled, the command gets SIGTERM, after --grace SIGKILL. \
                On SIGTERM or SIGINT commands are stopped in the same way and their tasks given back: that \
                does not count as an attempt. When this program is killed its commands end with it, and its \
                tasks go to others after --ttl.

                A second worker under a name that is taken exits with 75. After a crash it waits until the \
                time of the earlier one is over.

                Exits with 126 or 127 if the command can't be run; with --once as the command does, with \
                76 if the task was lost, with 3 if there was none.
                """)
        @Option(help: ArgumentHelp("Tasks of these kinds. (default: all)", valueName: "kind,…"))
        var kinds: String?
        @Option(
            help: ArgumentHelp(
                "The worker's name, of which there is one at a time. (default: host, process and chance)",
                valueName: "text"))
        var name: String?
        @Option(help: ArgumentHelp("What it can: tasks may ask for that.", valueName: "label,…"))
        var labels: String?
        @Option(help: ArgumentHelp("How many tasks it has at a time.", valueName: "count")) var parallel = 1
        @Flag(help: "End after one task.") var once = false
        @Option(help: ArgumentHelp("End after so many tasks.", valueName: "count")) var max: Int?
        @Option(help: ArgumentHelp("End when there was no task for so long.", valueName: "time"))
        var idle: TimeSpan?
        @Option(help: ArgumentHelp("When its tasks go to others after it was killed.", valueName: "time"))
        var ttl = TimeSpan(.seconds(15))
        @Option(help: ArgumentHelp("From SIGTERM to SIGKILL.", valueName: "time"))
        var grace = TimeSpan(.seconds(5))
        @Argument(parsing: .postTerminator, help: "What to run, after --.") var command: [String] = []
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            guard !command.isEmpty else { throw ValidationError("there is no command after --") }
            guard 1...256 ~= parallel else { throw ValidationError("--parallel is 1 to 256") }
            guard max ?? 1 > 0 else { throw ValidationError("--max is at least 1") }
            guard !once || max == nil else { throw ValidationError("--once and --max exclude each other") }
            guard ttl.span >= .seconds(1), ttl.span <= .seconds(86_400) else {
                throw ValidationError("--ttl is 1s to 24h")
            }
            guard grace.span <= .seconds(3_600) else { throw ValidationError("--grace is up to 1h") }
            if let idle, idle.span > .seconds(86_400) { throw ValidationError("--idle is up to 24h") }
        }

        func run() throws {
            let client = try connection.client()
            let settings = WorkerSettings(
                command: command, name: name ?? HeldRunOptions.owner, kinds: Self.list(kinds),
                labels: Self.list(labels), parallel: parallel, timeToLive: ttl.span, grace: grace.span,
                most: once ? 1 : max, isOnce: once, idle: idle?.span, endpoints: client.endpoints)
            let code = try WorkerRun.run(settings, client)
            if code != 0 { throw ExitCode(code) }
        }

        private static func list(_ text: String?) -> [String] {
            text?.split(separator: ",").map(String.init) ?? []
        }
    }

    /// Lists workers.
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the workers that are known, and how many tasks they have.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try list(Call("GET", "/workers"), as: .workers, output, connection, page: page) }
    }
}
