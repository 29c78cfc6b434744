import ArgumentParser
import CLISupport
import ParleyClient
import Primitives

struct GroupCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group",
        abstract: "Distribute partitions among the members of a group, with one owner each.",
        discussion: """
              parley group create g --partitions 64
              parley group join g w1 --hold   print each new assignment
              parley group sync g w1 817      acknowledge generation 817
              parley group show g

            A partition that is moving is first removed from its owner's assignment. It is reassigned once \
            the owner has run sync, has left, or has expired. A process that is no longer a member must \
            stop all its work.
            """,
        subcommands: [
            GroupCreate.self, GroupList.self, GroupShow.self, GroupJoin.self, GroupAssignmentSubcommand.self,
            GroupSync.self, GroupLeave.self, GroupDelete.self,
        ])
}

struct GroupCreate: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a group, or update the given settings.")

    @Argument(help: "The group's name.") var name: String
    @Option(help: ArgumentHelp("The number of partitions. (default: 64)", valueName: "number"))
    var partitions: Int?
    @Option(
        help: ArgumentHelp(
            "How partitions are assigned: sticky (the default), consistent_hash or round_robin.",
            valueName: "strategy"))
    var strategy: String?
    @Option(
        help: ArgumentHelp(
            "How long a member has to release revoked partitions before it is evicted. (default: 30s)",
            valueName: "time"))
    var revocation: String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest {
        let query = queryItems(
            ("partitions", partitions.map { "\($0)" }), ("strategy", strategy), ("revocation", revocation))
        return ParleyRequest("PUT", "/groups", item: name, query: query)
    }
}

struct GroupList: PagedListCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List the groups.")
    static let table: Table = Table(
        noun: "group",
        columns: [
            ("GROUP", "name"), ("PARTITIONS", "partitions"), ("STRATEGY", "strategy"),
            ("GENERATION", "generation"), ("SETTLED", "settled"), ("MOVING", "moving"),
        ], state: "settled", booleanLabels: ("settled", "moving"))

    @OptionGroup var page: PageOptions
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("GET", "/groups") }
}

struct GroupShow: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show a group's members and partition owners.")

    @Argument(help: "The group's name.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("GET", "/groups", item: name) }
}

/// The arguments that identify a group member.
struct MemberArguments: ParsableArguments {
    @Argument(help: "The group.") var name: String
    @Argument(help: "The member's name, which must be unique to this process.") var worker: String

    func request(_ method: String, _ rest: String, _ query: [(name: String, value: String?)] = [])
        -> ParleyRequest
    {
        ParleyRequest(method, ParleyRequest.path("/groups", name, rest), query: [("worker", worker)] + query)
    }
}

/// The option that identifies a member's process.
struct MemberLeaseOption: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The lease from the first join. Fails if another process has replaced this one.", valueName: "id")
    )
    var lease: String?

    var query: [(name: String, value: String?)] { queryItems(("lease", lease)) }
}

struct GroupJoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Join a group, or renew a membership.",
        discussion: """
            A join without --lease replaces a member of that name, and gets partitions of that member \
            only after its TTL. Renew a membership with --lease.

            With --hold, the command closes its output when it is interrupted or terminated, and leaves \
            the group once the reader of that pipe has ended. If that takes more than 5 s, or the command \
            is killed, the membership expires instead. When a new line no \
            longer lists a partition, stop working on it and run sync within the group's --revocation \
            time. Exits with 3 if the membership has ended, and with 5 if no node responded until shortly \
            before the end of the TTL or the revocation time. In both cases all work must stop.

            Exits with 75 while another process holds a membership with that name. After a crash, it waits \
            until the earlier membership has expired.
            """)

    @OptionGroup var member: MemberArguments
    @Option(
        help: ArgumentHelp(
            "How long the membership lasts without renewal. (default: 30s)", valueName: "time"))
    var ttl: DurationArgument?
    @Flag(help: "Stay a member until interrupted, and print each new assignment.") var hold =
        false
    @OptionGroup var process: MemberLeaseOption
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if hold, process.lease != nil { throw ValidationError("--hold and --lease exclude each other") }
    }

    func run() throws {
        var request = member.request("POST", "/join", durationQueryItems(("ttl", ttl)) + process.query)
        request.isIdempotent = true
        if process.lease == nil {
            // A retry without the key would replace the member that the first attempt has added.
            let key: String = "join-" + hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
            request.headers.append(("Idempotency-Key", key))
        }
        guard hold else { return printWithWarning(try connection.send(request)) }
        try GroupMembership.run(
            request, path: ParleyRequest.path("/groups", member.name), worker: member.worker, connection)
    }
}

struct GroupAssignmentSubcommand: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "assignment", abstract: "Show a member's assigned partitions.")

    @OptionGroup var member: MemberArguments
    @OptionGroup var process: MemberLeaseOption
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { member.request("GET", "/assignment", process.query) }
}

struct GroupSync: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync", abstract: "Acknowledge an assignment, after stopping work on revoked partitions."
    )

    @OptionGroup var member: MemberArguments
    @Argument(help: "The generation number of the assignment to acknowledge.") var generation: UInt64
    @OptionGroup var process: MemberLeaseOption
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest {
        let query: [(name: String, value: String?)] = [("generation", "\(generation)")] + process.query
        return member.request("POST", "/sync", query)
    }
}

struct GroupLeave: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave", abstract: "Leave a group, after all work has stopped.")

    @OptionGroup var member: MemberArguments
    @Option(help: ArgumentHelp("The lease from the first join.", valueName: "id")) var lease: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { member.request("POST", "/leave", [("lease", lease)]) }
}

struct GroupDelete: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a group and evict its members.")

    @Argument(help: "The group's name.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("DELETE", "/groups", item: name) }
}
