import ArgumentParser
import CLISupport
import ParleyClient
import Primitives

private let runDiscussion = """
    Acquires the lock, leadership or permits (below: the lock), runs the command, and releases the lock. The \
    command's exit code is passed on (128 plus the signal number if a signal killed it). The lock is held \
    under a lease that is renewed through any available node, so it survives the failure of a node, \
    including the leader. If no renewal succeeds for --ttl, or another client breaks the lock, the command \
    gets SIGTERM, then SIGKILL after --grace. The lease lasts that long and half a second more, so the \
    command has ended before the next one starts. Its background processes end with it. If this program is \
    killed, the command is terminated too. If it is paused, only the fencing token stops the command's \
    writes (PARLEY_FENCING_TOKEN; PARLEY_FENCE is the value of a Parley-Fence header).

    Signals are forwarded to the command. It inherits the endpoints, the TLS files and the credential.

    Exits with 75 if the lock was not acquired within --wait, with 76 if it was lost, with 126 or 127 if \
    the command can't be run, and otherwise with the command's exit code.
    """

/// Read-write locks.
struct LockSubcommand: LockKindSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "lock",
        abstract: "Run a command under a lock, or manage locks.",
        discussion: """
              parley lock deploy -- ./deploy.sh
              parley lock cron --wait 0s -- ./job      # skip if the lock is held
              parley lock data --mode read -- ./backup
              parley lock show deploy ; parley lock watch deploy
              T=$(parley lock acquire deploy --json | jq .token)
              parley lock release deploy --token $T

            If a lock is named like a subcommand, use run: parley lock run show -- ...
            """,
        subcommands: [
            Run.self, Acquire.self, RenewLockSubcommand<Self>.self, ReleaseLockSubcommand<Self>.self,
            Check.self,
            ShowLocksSubcommand<Self>.self, WatchLockSubcommand<Self>.self, Break.self,
        ], defaultSubcommand: Run.self)
    static let kind = LockKind.lock
    static let noun = "lock"
    static let table: Table = Table(
        noun: "lock",
        columns: [
            ("LOCK", "name"), ("HELD", "held"), ("OWNER", "holder.owner"), ("USER", "holder.user"),
            ("LEFT", "holder.remaining_ms"), ("HOLDERS", "holder_count"), ("WAITING", "queue_length"),
        ], state: "held", booleanLabels: ("held", "free"))

    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run", abstract: "Run a command while holding the lock (the default subcommand).",
            discussion: runDiscussion)
        @Argument(help: "The lock.") var name: String
        @Option(help: ArgumentHelp("The owner's name. (default: host:pid:random)", valueName: "text"))
        var owner: String?
        @Option(help: ArgumentHelp("Exclusive (write) or shared (read).", valueName: "write|read"))
        var mode: String?
        @OptionGroup var options: LockedCommandOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws { try options.check() }

        func run() throws {
            let query = queryItems(("owner", owner ?? LockedCommandOptions.defaultOwner), ("mode", mode))
            try LockedCommandRunner.run(.lock, name, query: query, options, connection)
        }
    }

    struct Acquire: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "acquire",
            abstract:
                """
                Acquire a lock and print its fencing token. The lock is held until it is released or expires.
                """
        )
        @Argument(help: "The lock.") var name: String
        @Option(help: ArgumentHelp("The owner's name. (default: host:pid:random)", valueName: "text"))
        var owner: String?
        @Option(help: ArgumentHelp("Exclusive (write) or shared (read).", valueName: "write|read"))
        var mode: String?
        @OptionGroup var options: AcquireOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let query =
                queryItems(("owner", owner ?? LockedCommandOptions.defaultOwner), ("mode", mode))
                + options.query
            try acquireAndPrint(
                ParleyRequest("POST", ParleyRequest.path("/locks", name, "/acquire"), query: query), options,
                connection)
        }
    }

    struct Check: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Check a fencing token: exit with 4 unless it belongs to a current holder of the lock.")
        @OptionGroup var held: HeldLockArguments
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { held.request(LockSubcommand.kind, "/check", method: "GET") }
    }

    struct Break: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "break",
            abstract: "Take a lock from its holders. It passes on when they have stopped, or after their TTL."
        )
        @Argument(help: "The lock.") var name: String
        @OptionGroup var force: ForceOption
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { force.deletion("/locks", name) }
    }
}

/// Leader elections among clients.
struct ElectSubcommand: LockKindSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "elect",
        abstract: "Run a command as the elected leader, or manage elections.",
        discussion: """
              parley elect scheduler --value http://10.0.0.7:80 -- ./scheduler
              parley elect show scheduler

            If an election is named like a subcommand, use run: parley elect run show -- ...
            """,
        subcommands: [
            Run.self, Campaign.self, Proclaim.self, RenewLockSubcommand<Self>.self,
            ReleaseLockSubcommand<Self>.self,
            ShowLocksSubcommand<Self>.self, WatchLockSubcommand<Self>.self,
        ],
        defaultSubcommand: Run.self)
    static let kind = LockKind.election
    static let noun = "election"
    static let table: Table = Table(
        noun: "election",
        columns: [
            ("ELECTION", "name"), ("LEADER", "leader.candidate"), ("USER", "leader.user"),
            ("VALUE", "leader.value"), ("LEFT", "leader.remaining_ms"), ("WAITING", "queue_length"),
        ])
    static let release = "resign"

    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run", abstract: "Run a command as the leader (the default subcommand).",
            discussion: runDiscussion)
        @Argument(help: "The election.") var name: String
        @OptionGroup var candidacy: CandidateOptions
        @OptionGroup var options: LockedCommandOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws { try options.check() }

        func run() throws {
            try LockedCommandRunner.run(.election, name, query: candidacy.query, options, connection)
        }
    }

    struct Campaign: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "campaign",
            abstract: "Campaign to become the election's leader, and print the fencing token.")
        @Argument(help: "The election.") var name: String
        @OptionGroup var candidacy: CandidateOptions
        @OptionGroup var options: AcquireOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let query = candidacy.query + options.query
            try acquireAndPrint(
                ParleyRequest("POST", ParleyRequest.path("/elections", name, "/campaign"), query: query),
                options, connection)
        }
    }

    struct Proclaim: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "proclaim", abstract: "Publish a new value as the leader.")
        @OptionGroup var held: HeldLockArguments
        @Argument(help: "The value.") var value: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            var request = held.request(ElectSubcommand.kind, "/proclaim")
            request.query.append(("value", value))
            return request
        }
    }
}

/// Counting semaphores.
struct SemaphoreSubcommand: LockKindSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "semaphore",
        abstract: "Run a command with semaphore permits, or manage semaphores.",
        discussion: """
              parley semaphore set gpu --permits 2
              parley semaphore gpu -- ./train
              parley semaphore show gpu

            If a semaphore is named like a subcommand, use run: parley semaphore run show -- ...
            """,
        subcommands: [
            Run.self, Acquire.self, RenewLockSubcommand<Self>.self, ReleaseLockSubcommand<Self>.self,
            ShowLocksSubcommand<Self>.self,
            Configure.self, Remove.self,
        ], defaultSubcommand: Run.self)
    static let kind = LockKind.semaphore
    static let noun = "semaphore"
    static let table: Table = Table(
        noun: "semaphore",
        columns: [
            ("SEMAPHORE", "name"), ("PERMITS", "permits"), ("HELD", "held"), ("FREE", "available"),
            ("HOLDERS", "holder_count"), ("WAITING", "queue_length"),
        ])

    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run", abstract: "Run a command while holding permits (the default subcommand).",
            discussion: runDiscussion)
        @Argument(help: "The semaphore.") var name: String
        @Option(help: ArgumentHelp("The owner's name. (default: host:pid:random)", valueName: "text"))
        var owner: String?
        @Option(help: "The number of permits.") var permits = 1
        @OptionGroup var options: LockedCommandOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws { try options.check() }

        func run() throws {
            let query = queryItems(
                ("owner", owner ?? LockedCommandOptions.defaultOwner), ("permits", "\(permits)"))
            try LockedCommandRunner.run(.semaphore, name, query: query, options, connection)
        }
    }

    struct Acquire: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "acquire", abstract: "Acquire permits and print the fencing token.")
        @Argument(help: "The semaphore.") var name: String
        @Option(help: ArgumentHelp("The owner's name. (default: host:pid:random)", valueName: "text"))
        var owner: String?
        @Option(help: "The number of permits.") var permits = 1
        @OptionGroup var options: AcquireOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let query =
                queryItems(("owner", owner ?? LockedCommandOptions.defaultOwner), ("permits", "\(permits)"))
                + options.query
            try acquireAndPrint(
                ParleyRequest("POST", ParleyRequest.path("/semaphores", name, "/acquire"), query: query),
                options, connection)
        }
    }

    struct Configure: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create a semaphore, or change its number of permits.")
        @Argument(help: "The semaphore.") var name: String
        @Option(help: "The number of permits.") var permits: Int
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest {
            ParleyRequest("PUT", "/semaphores", item: name, query: [("permits", "\(permits)")])
        }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a semaphore; its holders lose their permits.")
        @Argument(help: "The semaphore.") var name: String
        @OptionGroup var force: ForceOption
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { force.deletion("/semaphores", name) }
    }
}

// MARK: Shared subcommands

/// The command for one kind of lock. Elections and semaphores are kinds of lock.
protocol LockKindSubcommand: ParsableCommand {
    static var kind: LockKind { get }
    /// The kind's name in help texts.
    static var noun: String { get }
    /// The table layout for listing locks of this kind.
    static var table: Table { get }
    /// The verb that releases this kind of lock, used as both the subcommand name and the URL path segment.
    static var release: String { get }
}

extension LockKindSubcommand {
    static var release: String { "release" }
}

/// Renews a lock of any kind.
struct RenewLockSubcommand<Parent: LockKindSubcommand>: RequestCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "renew", abstract: "Renew the \(Parent.noun), restarting its TTL.")
    }
    @OptionGroup var held: HeldLockArguments
    @OptionGroup(title: "Connection") var connection: ClientOptions
    func request() -> ParleyRequest { held.request(Parent.kind, "/renew") }
}

/// Releases a lock of any kind.
struct ReleaseLockSubcommand<Parent: LockKindSubcommand>: RequestCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: Parent.release, abstract: "Release the \(Parent.noun) before it expires.")
    }
    @OptionGroup var held: HeldLockArguments
    @OptionGroup(title: "Connection") var connection: ClientOptions
    func request() -> ParleyRequest { held.request(Parent.kind, "/" + Parent.release) }
}

/// Shows one lock, or all locks of a kind.
struct ShowLocksSubcommand<Parent: LockKindSubcommand>: ShowOrListCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: "show", abstract: "Show one \(Parent.noun), or all of them.")
    }
    @Argument(help: "The \(Parent.noun).") var name: String?
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    static var table: Table { Parent.table }
    /// The most that a node lists, which covers every queue.
    private static var maxListed: Int { 10_000 }

    var itemRequest: ParleyRequest? {
        name.map { ParleyRequest("GET", Parent.kind.path, item: $0, query: [("limit", "\(Self.maxListed)")]) }
    }

    func request() -> ParleyRequest { ParleyRequest("GET", Parent.kind.path) }

    func showItem(_ response: ParleyResponse) {
        printResponse(response.body)
        if let count = (try? response.json())?.number("holder_count"), count > Self.maxListed {
            printWarning("only the first \(Self.maxListed) of \(count) holders are listed")
        }
    }
}

/// Watches a lock or an election.
struct WatchLockSubcommand<Parent: LockKindSubcommand>: ParsableCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "watch",
            abstract: "Print the \(Parent.noun)'s state now and after each change, one line each.",
            discussion: watchDiscussion)
    }
    @Argument(help: "The \(Parent.noun).") var name: String
    @Option(help: ArgumentHelp("Exit after printing this many states.", valueName: "number")) var max: Int?
    @OptionGroup(title: "Connection") var connection: ClientOptions
    func validate() throws { try validateMaxStates(max) }
    func run() throws { try watchLockState(Parent.kind, name, max, connection) }
}

/// The options that describe a candidate.
struct CandidateOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The candidate's name. (default: host:pid:random)", valueName: "text"))
    var candidate: String?
    @Option(help: ArgumentHelp("The value to publish as the leader.", valueName: "text"))
    var value: String?
    @Option(help: "Candidates with a higher priority are elected first.") var priority: Int?

    var query: [(name: String, value: String?)] {
        queryItems(
            ("candidate", candidate ?? LockedCommandOptions.defaultOwner), ("value", value),
            ("priority", priority.map { "\($0)" }))
    }
}

/// The options for acquiring a lock of any kind.
struct AcquireOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "How long the lock, leadership or permits are held without renewal.", valueName: "time")) var ttl:
        DurationArgument?
    @Option(
        help: ArgumentHelp("Hold the lock, leadership or permits until this lease ends.", valueName: "id"))
    var lease: String?
    @Option(help: ArgumentHelp("How long to wait for the lock, leadership or permits.", valueName: "time"))
    var wait: DurationArgument?

    var query: [(name: String, value: String?)] {
        durationQueryItems(("ttl", ttl), ("wait", wait)) + queryItems(("lease", lease))
    }

    func validate() throws {
        guard ttl == nil || lease == nil else {
            throw ValidationError("--ttl and --lease exclude each other")
        }
    }
}

/// The option of the commands that take a lock from its holders.
struct ForceOption: ParsableArguments {
    @Flag(help: "Do not wait for the holders to stop.") var force: Bool = false

    func deletion(_ collection: String, _ name: String) -> ParleyRequest {
        ParleyRequest("DELETE", ParleyRequest.path(collection, name), query: force ? [("force", nil)] : [])
    }
}

/// The arguments that identify a held lock.
struct HeldLockArguments: ParsableArguments {
    @Argument(help: "The name of the lock, election or semaphore.") var name: String
    @Option(help: "The fencing token that acquire or campaign printed.") var token: UInt64

    func request(_ kind: LockKind, _ action: String, method: String = "POST") -> ParleyRequest {
        ParleyRequest(method, ParleyRequest.path(kind.path, name, action), query: [("token", "\(token)")])
    }
}

/// Acquires a lock and prints its token or the node's response. Exits with 75 if it was not acquired in time.
private func acquireAndPrint(_ request: ParleyRequest, _ options: AcquireOptions, _ connection: ClientOptions)
    throws(CommandFailure)
{
    var client = try connection.client(waiting: options.wait?.span ?? .zero)
    let response = try withClientErrors { () throws(ClientError) in try client.perform(request) }
    if response.status == 409 { throw CommandFailure(.notAcquired, "\(Problem(response))") }
    guard response.status == 200 else { throw CommandFailure(.refused(Problem(response))) }
    if connection.json { return printResponse(response.body) }
    let json = try withClientErrors { () throws(ClientError) in try response.json() }
    Terminal.line("\(json.number("token") ?? 0)")
}
