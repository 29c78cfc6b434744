import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct Members: ClientCommand, ListedResource {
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

    /// Only the leader knows the members' replication progress, so it is queried for the table even if
    /// another node responded first.
    func perform() throws -> (body: [UInt8], items: [JSONValue]) {
        try withClient { client in
            let members = try client.members()
            let fromLeader: [JSONValue]? =
                connection.json ? nil : client.membersFromLeader(among: members.items)
            return (members.body, fromLeader ?? members.items)
        }
    }

    func show(_ members: (body: [UInt8], items: [JSONValue])) {
        if connection.json { return printResponse(members.body) }
        var rows = [
            [
                "NODE", "ROLE", "STATE", "URL", "MATCHES", "BEHIND", "ROUND TRIP", "HEALTH", "VERSION",
                "WANTED",
            ]
        ]
        for member in members.items {
            let isAlive = member.text("alive") ?? "alive" == "alive"
            let roundTrip =
                isAlive ? member["rtt_ms"]?.double.map { "\(($0 * 100).rounded() / 100) ms" } : nil
            rows.append([
                member.text("name") ?? "?", member.text("role") ?? "-",
                (isAlive ? member.text("state") : member.text("alive")) ?? "-",
                member.text("url") ?? "-", member.number("match_index").map { "\($0)" } ?? "-",
                member.number("lag_entries").map { "\($0)" } ?? "-", roundTrip ?? "-",
                member.text("health") ?? "-", member.text("version") ?? "-", member.text("wanted") ?? "",
            ])
        }
        Terminal.write(Terminal.table(rows), to: STDOUT_FILENO)
    }

    struct Add: MemberChangeCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Add a member manually; parley serve --join does this automatically.")
        @Argument(help: "The member's name.") var name: String
        @Argument(help: "The member's peer URL.") var url: String
        @Flag(help: "Add the member as a non-voting learner.") var learner = false
        @Option(help: ArgumentHelp("The member to remove once the new one is a voter.", valueName: "name"))
        var replace: String?
        @OptionGroup var options: MemberChangeOptions

        func request() -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            json.field("name", name)
            json.field("peer_url", url)
            json.field("role", learner ? "learner" : "voter")
            if let replace { json.field("replaces", replace) }
            json.endObject()
            return .json("POST", "/members", json.take())
        }

        func show(_ response: ParleyResponse) throws { try report(response, acceptsPending: true) }
    }

    struct Remove: MemberChangeCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract:
                "Remove a member. Once this command exits with 0, the member's machine can be switched off.")
        @Argument(help: "The member's name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func request() -> ParleyRequest { ParleyRequest("DELETE", "/members", item: name) }

        func run() throws {
            try DrainMember.beforeRemoval(of: name, options)
            try show(perform())
        }
    }

    struct Promote: MemberChangeCommand {
        static let configuration = CommandConfiguration(
            commandName: "promote", abstract: "Promote a learner to voter.")
        @Argument(help: "The member's name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func request() -> ParleyRequest { ParleyRequest("POST", "/members", item: name, "/promote") }
    }

    struct Demote: MemberChangeCommand {
        static let configuration = CommandConfiguration(
            commandName: "demote", abstract: "Demote a voter to learner.")
        @Argument(help: "The member's name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func request() -> ParleyRequest { ParleyRequest("POST", "/members", item: name, "/demote") }
    }

    struct Move: MemberChangeCommand {
        static let configuration = CommandConfiguration(
            commandName: "move", abstract: "Change a member's peer URL.")
        @Argument(help: "The member's name.") var name: String
        @Argument(help: "The new URL.") var url: String
        @OptionGroup var options: MemberChangeOptions

        func request() -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            json.field("peer_url", url)
            json.endObject()
            return .json("PATCH", ParleyRequest.path("/members", name), json.take())
        }
    }

    struct SetMembers: MemberChangeCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Set the list of members, removing all others.")
        @Argument(help: "The names of the members to keep.") var names: [String]
        @Flag(
            help:
                "Only show the planned changes, and how many node failures the cluster tolerates during them."
        ) var dryRun = false
        @OptionGroup var options: MemberChangeOptions

        func request() -> ParleyRequest {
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
            return .json("PUT", "/members", query: query, json.take())
        }

        func show(_ response: ParleyResponse) throws {
            if dryRun { printWithWarning(response) } else { try report(response, acceptsPending: false) }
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
}

/// A command that changes the membership.
protocol MemberChangeCommand: RequestCommand {
    var options: MemberChangeOptions { get }
}

extension MemberChangeCommand {
    var connection: ClientOptions { options.connection }
    var waiting: Instant.TimeAmount { options.wait?.span ?? .zero }

    func perform() throws -> ParleyResponse {
        var request: ParleyRequest = try request()
        request.query += durationQueryItems(("wait", options.wait))
        return try connection.send(request, waiting: waiting)
    }

    func show(_ response: ParleyResponse) throws { try report(response, acceptsPending: false) }

    /// Prints the response. Throws unless the change is committed, or is pending and that is accepted.
    func report(_ response: ParleyResponse, acceptsPending: Bool) throws {
        printWithWarning(response)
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
            let isExpected = options.wait.map { $0.span == .zero } ?? acceptsPending
            guard isExpected else { throw CommandFailure(.unavailable, line) }
            Terminal.write("parley: \(line)\n", to: STDERR_FILENO)
        case let status: throw CommandFailure(.failure, "the change is \(status ?? "unknown"): \(detail)")
        }
    }
}
