import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct Members: ParsableCommand, ListedResource {
    static let lookup: ResourceLookup = .listed("/members", field: "name")
    static let configuration = CommandConfiguration(
        commandName: "members", abstract: "Show or change the cluster's membership.",
        discussion: """
              parley members
              parley members check-stop n2 --wait 5m
              parley members remove n1
              parley members set n1 n2 n4 --dry-run

            Start a new node with parley serve --join, which adds it as a member. A new voter gets its \
            vote once it has caught up. The WANTED column shows pending changes.

            A change waits until it is committed. If it is still pending after --timeout or --wait, the \
            command prints what it is waiting for and exits with 5; the change continues. Only add, and \
            any change with --wait 0s, exit with 0 while the change is pending.
            """,
        subcommands: [
            Add.self, ShowListed<Self>.self, Remove.self, DrainMember.self, Promote.self, Demote.self,
            Move.self, SetMembers.self,
            CheckStop.self,
        ])

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try showMembers(connection) }

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Add a member manually; parley serve --join does this automatically.")
        @Argument(help: "The member's name.") var name: String
        @Argument(help: "The member's peer URL.") var url: String
        @Flag(help: "Add the member as a non-voting learner.") var learner = false
        @Option(help: ArgumentHelp("The member to remove once the new one is a voter.", valueName: "name"))
        var replace: String?
        @OptionGroup var options: MemberChangeOptions

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            json.field("name", name)
            json.field("peer_url", url)
            json.field("role", learner ? "learner" : "voter")
            if let replace { json.field("replaces", replace) }
            json.endObject()
            try options.send(ParleyRequest("POST", "/members", body: json.take()), acceptsPending: true)
        }
    }

    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract:
                "Remove a member. Once this command exits with 0, the member's machine can be switched off.")
        @Argument(help: "The member's name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws {
            try DrainMember.beforeRemoval(of: name, options)
            try options.send(ParleyRequest("DELETE", ParleyRequest.path("/members", name)))
        }
    }

    struct Promote: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote", abstract: "Promote a learner to voter.")
        @Argument(help: "The member's name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws {
            try options.send(ParleyRequest("POST", ParleyRequest.path("/members", name, "/promote")))
        }
    }

    struct Demote: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "demote", abstract: "Demote a voter to learner.")
        @Argument(help: "The member's name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws {
            try options.send(ParleyRequest("POST", ParleyRequest.path("/members", name, "/demote")))
        }
    }

    struct Move: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "move", abstract: "Change a member's peer URL.")
        @Argument(help: "The member's name.") var name: String
        @Argument(help: "The new URL.") var url: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            json.field("peer_url", url)
            json.endObject()
            try options.send(ParleyRequest("PATCH", ParleyRequest.path("/members", name), body: json.take()))
        }
    }

    struct SetMembers: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Set the list of members, removing all others.")
        @Argument(help: "The names of the members to keep.") var names: [String]
        @Flag(
            help:
                "Only show the planned changes, and how many node failures the cluster tolerates during them."
        ) var dryRun = false
        @OptionGroup var options: MemberChangeOptions

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            json.name("members")
            json.beginArray()
            for name in names {
                json.beginObject()
                json.field("name", name)
                json.endObject()
            }
            json.endArray()
            json.endObject()
            let query: [(name: String, value: String?)] = dryRun ? [("dry_run", nil)] : []
            try options.send(ParleyRequest("PUT", "/members", query: query, body: json.take()))
        }
    }
}

/// The options of every membership change.
struct MemberChangeOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "How long to wait for the change to be committed, including the time for a new member to "
                + "start. With 0s, the change is submitted without waiting. (default: --timeout)",
            valueName: "time"))
    var wait: DurationArgument?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    /// Sends a membership change and prints the response. Throws unless the change is committed, or is still
    /// pending and `acceptsPending` is true.
    func send(_ request: ParleyRequest, acceptsPending: Bool = false) throws {
        var request = request
        if request.body != nil { request.headers.append(("Content-Type", "application/json")) }
        if let wait { request.query.append(("wait", "\(wait.span.milliseconds)ms")) }
        var client = try connection.client(waiting: wait?.span ?? .zero)
        let response = try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
        printResponse(response.body)
        printWarning(of: response)
        guard !request.query.contains(where: { $0.name == "dry_run" }) else { return }
        let json = try withClientErrors { () throws(ClientError) in try response.json() }
        let detail = json.text("detail") ?? ""
        switch json.text("status") {
        case "committed": break
        case "pending":
            let line =
                """
                the change is pending: \(detail). The cluster continues to apply it; 'parley members' shows \
                the remaining steps
                """
            let isExpected = wait.map { $0.span == .zero } ?? acceptsPending
            guard isExpected else { throw CommandFailure(.unavailable, line) }
            Terminal.write("parley: \(line)\n", to: STDERR_FILENO)
        case let status: throw CommandFailure(.failure, "the change is \(status ?? "unknown"): \(detail)")
        }
    }
}
