import ArgumentParser
import CLISupport
import ParleyClient
import Primitives

/// What can be done with groups.
struct GroupCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group",
        abstract: "Partitions with one owner at a time, shared out among the members of a group.",
        discussion: """
              parley group create g --partitions 64
              parley group join g w1 --hold   a line with each new assignment
              parley group sync g w1 817      I have stopped what is not in generation 817
              parley group show g

            A partition that is to go to another member is first missing from its owner's \
            assignment, and goes on when the owner has said sync, has left, or is gone. Who is no \
            member any more stops all its work.
            """,
        subcommands: [
            GroupCreate.self, GroupList.self, GroupShow.self, GroupJoin.self, GroupAssignmentVerb.self,
            GroupSync.self, GroupLeave.self, GroupDelete.self,
        ])
}

/// Makes or changes a group.
struct GroupCreate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Make a group, or change what is said of it.")

    @Argument(help: "Its name.") var name: String
    @Option(help: ArgumentHelp("How many partitions, 64 if not said.", valueName: "number"))
    var partitions: Int?
    @Option(
        help: ArgumentHelp("sticky (if not said), consistent_hash or round_robin.", valueName: "strategy"))
    var strategy: String?
    @Option(
        help: ArgumentHelp(
            "So long a member has to give partitions up, 30s if not said; then it is put out.",
            valueName: "time"))
    var revocation: String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        let query = given(
            ("partitions", partitions.map { "\($0)" }), ("strategy", strategy), ("revocation", revocation))
        try show(Call("PUT", Call.path("/groups", name), query: query), connection)
    }
}

/// Lists groups.
struct GroupList: ParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List the groups.")

    @OptionGroup var page: PageOptions
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try list(Call("GET", "/groups"), as: .groups, output, connection, page: page) }
}

/// Shows a group.
struct GroupShow: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show a group's members, and who owns which partition.")

    @Argument(help: "Its name.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try show(Call("GET", Call.path("/groups", name)), connection) }
}

/// A member of a group.
struct MemberArguments: ParsableArguments {
    @Argument(help: "The group.") var name: String
    @Argument(help: "The member's name, which no other process has.") var worker: String

    func call(_ method: String, _ rest: String, _ query: [(name: String, value: String?)] = []) -> Call {
        Call(method, Call.path("/groups", name, rest), query: [("worker", worker)] + query)
    }
}

/// Joins a group.
struct GroupJoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Join a group, or begin a member's time anew.",
        discussion: """
            With --hold it leaves the group when it is interrupted or terminated: work on its \
            partitions has to stop before. When it is killed, its time runs out. A partition that \
            a new line has no more is to be stopped, and sync said, within the group's --revocation \
            time. Exits with 3 if it is no member any more, and with 5 if no node answered for the \
            ttl or that time: then all work has to stop.

            While another process holds the membership of that name this exits with 75; after a crash it \
            waits until the time of the earlier one is over.
            """)

    @OptionGroup var member: MemberArguments
    @Option(
        help: ArgumentHelp(
            "How long it is a member without a sign of life, 30s if not said.", valueName: "time"))
    var ttl: TimeSpan?
    @Flag(help: "Stay a member until interrupted, and print a line with each new assignment.") var hold =
        false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var call = member.call("POST", "/join", pairs(("ttl", ttl)))
        call.mayRepeat = true
        guard hold else { return try show(call, connection) }
        try GroupMembership.run(
            call, path: Call.path("/groups", member.name), worker: member.worker, connection)
    }
}

/// Shows what a member owns.
struct GroupAssignmentVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "assignment", abstract: "Show what a member owns.")

    @OptionGroup var member: MemberArguments
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try show(member.call("GET", "/assignment"), connection) }
}

/// Acknowledges an assignment.
struct GroupSync: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sync", abstract: "Say that a member has stopped what is not in an assignment.")

    @OptionGroup var member: MemberArguments
    @Argument(help: "The assignment's generation.") var generation: UInt64
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        try show(member.call("POST", "/sync", [("generation", "\(generation)")]), connection)
    }
}

/// Leaves a group.
struct GroupLeave: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave", abstract: "Leave a group, after all work has stopped.")

    @OptionGroup var member: MemberArguments
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try show(member.call("POST", "/leave"), connection) }
}

/// Deletes a group.
struct GroupDelete: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a group, and put its members out.")

    @Argument(help: "Its name.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try show(Call("DELETE", Call.path("/groups", name)), connection) }
}
