import ArgumentParser
import CLISupport
import ParleyClient
import Primitives

/// Runs a command as a worker, or lists the registered workers.
struct WorkerSubcommand: ParsableCommand, ListedResource {
    static let lookup: ResourceLookup = .listed("/workers", field: "worker")
    static let configuration = CommandConfiguration(
        commandName: "worker",
        abstract: "Run a command for each task, or list the workers.",
        discussion: """
              parley worker --kinds thumb -- ./make-thumb    # the payload is its input
              parley worker --kinds mail --parallel 8 -- sh -c './send "$PARLEY_TASK_ID"'
              parley worker --idle 0 -- ./job                # exit when no task is ready
              parley worker list
            """,
        subcommands: [Run.self, ShowListed<Self>.self, Show.self], defaultSubcommand: Run.self)

    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run", abstract: "Run a command for each task (the default subcommand).",
            discussion: """
                The command gets the task's JSON payload on standard input, and PARLEY_TASK_ID, _KIND, \
                _ATTEMPT, _MAX_ATTEMPTS and _TOKEN in its environment. If it exits with 0, the task is \
                completed with its output, of at most 128 KiB. Otherwise the task fails, with the end of \
                standard error as the reason, and is retried later.

                While the command runs, the claim is renewed through any available node, so it survives \
                the failure of a node, including the leader. If the claim is lost, because no heartbeat \
                succeeded in time or the task was cancelled, the command gets SIGTERM, then SIGKILL after \
                --grace, or sooner if the claim would end first. Its background processes end with it. \
                On SIGTERM or SIGINT, commands get --grace to finish. The others are then \
                stopped in the same way, and their tasks are \
                released without counting an attempt. If this program is killed, its commands are \
                terminated too, and its tasks are reassigned after --ttl.

                A second worker with a name that is in use exits with 75. After a crash, it waits until \
                the earlier registration has expired.

                Exits with 126 or 127 if the command can't be run. With --once, exits with the command's \
                exit code, with 76 if the task was lost, or with 3 if there was no task.
                """)
        @Option(help: ArgumentHelp("Claim only tasks of these kinds. (default: all)", valueName: "kind,…"))
        var kinds: String?
        @Option(
            help: ArgumentHelp(
                "The worker's name, which must be unique. (default: host:pid:random)",
                valueName: "text"))
        var name: String?
        @Option(help: ArgumentHelp("The worker's labels, which tasks may require.", valueName: "label,…"))
        var labels: String?
        @Option(help: ArgumentHelp("The number of concurrent tasks.", valueName: "count")) var parallel = 1
        @Flag(help: "Exit after one task.") var once = false
        @Option(help: ArgumentHelp("Exit after this many tasks.", valueName: "count")) var max: Int?
        @Option(help: ArgumentHelp("Exit after this long without a task.", valueName: "time"))
        var idle: DurationArgument?
        @Option(
            help: ArgumentHelp("The time until a killed worker's tasks are reassigned.", valueName: "time"))
        var ttl = DurationArgument(.seconds(15))
        @Option(
            help: ArgumentHelp(
                "The time to finish when the worker stops, and then from SIGTERM to SIGKILL.",
                valueName: "time"))
        var grace = DurationArgument(.seconds(5))
        @Option(
            help: ArgumentHelp(
                "An exit code that fails a task without retries; may be repeated.", valueName: "code"))
        var finalExitCode: [UInt8] = []
        @Argument(parsing: .postTerminator, help: "The command to run, after --.") var command: [String] = []
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            guard !command.isEmpty else { throw ValidationError("there is no command after --") }
            guard 1...256 ~= parallel else { throw ValidationError("--parallel must be from 1 to 256") }
            guard !finalExitCode.contains(0) else { throw ValidationError("--final-exit-code can't be 0") }
            guard max ?? 1 > 0 else { throw ValidationError("--max must be at least 1") }
            guard !once || max == nil else { throw ValidationError("--once and --max exclude each other") }
            guard ttl.span >= .seconds(1), ttl.span <= .seconds(86_400) else {
                throw ValidationError("--ttl must be from 1s to 24h")
            }
            guard grace.span <= .seconds(3_600) else { throw ValidationError("--grace must be at most 1h") }
            if let idle, idle.span > .seconds(86_400) { throw ValidationError("--idle must be at most 24h") }
        }

        func run() throws {
            let client = try connection.client()
            let settings = WorkerSettings(
                command: command, name: name ?? LockedCommandOptions.defaultOwner, kinds: Self.list(kinds),
                labels: Self.list(labels), parallel: parallel, timeToLive: ttl.span, grace: grace.span,
                maxTasks: once ? 1 : max, isOnce: once, idleTimeout: idle?.span, endpoints: client.endpoints,
                finalExitCodes: finalExitCode.map { Int32($0) })
            let code = try WorkerRun.run(settings, client)
            if code != 0 { throw ExitCode(code) }
        }

        private static func list(_ text: String?) -> [String] {
            text?.split(separator: ",").map(String.init) ?? []
        }
    }

    struct Show: PagedListCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the registered workers and their task counts.")
        static let table: Table = Table(
            noun: "worker",
            columns: [
                ("WORKER", "worker"), ("TASKS", "claims"), ("AT MOST", "capacity"), ("LABELS", "labels"),
                ("SINCE", "registered_at"),
            ])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/workers") }
    }
}
