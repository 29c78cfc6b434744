import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// The members: who there is, and who is to be.
struct Members: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the members, or change who belongs to the cluster.",
        discussion: """
              parley members
              parley members remove n1
              parley members set n1 n2 n4 --dry-run

            A node that is to join is started with parley serve --join, which admits it. Whoever is to have \
            a vote has it once it holds everything; WANTED shows what is left of a change.

            A change waits until it is committed. If it is still pending after --timeout, or after \
            --wait, the command says what it waits for and exits with 5; the change continues. Only add, \
            and any change with --wait 0s, exit with 0 while the change is pending.
            """,
        subcommands: [Add.self, Remove.self, Promote.self, Demote.self, Move.self, Choose.self])

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try showMembers(connection) }

    /// Admits a member.
    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Admit a member by hand: parley serve --join does it by itself.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "Where the other nodes reach it.") var url: String
        @Flag(help: "It only keeps a copy, and has no vote.") var learner = false
        @Option(help: ArgumentHelp("The member that goes once this one has its vote.", valueName: "name"))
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
            try options.send(Call("POST", "/members", body: json.take()), acceptsPending: true)
        }
    }

    /// Sends a member away.
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a member. After exit code 0 its machine can be switched off.")
        @Argument(help: "Its name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws { try options.send(Call("DELETE", Call.path("/members", name))) }
    }

    /// Gives a learner a vote.
    struct Promote: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Give a learner a vote.")
        @Argument(help: "Its name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws { try options.send(Call("POST", Call.path("/members", name, "/promote"))) }
    }

    /// Takes a voter's vote.
    struct Demote: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Take a voter's vote: it goes on to keep a copy.")
        @Argument(help: "Its name.") var name: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws { try options.send(Call("POST", Call.path("/members", name, "/demote"))) }
    }

    /// Tells the others where a member is.
    struct Move: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Say where the others reach a member from now on.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "The new URL.") var url: String
        @OptionGroup var options: MemberChangeOptions

        func run() throws {
            var json = JSONWriter()
            json.beginObject()
            json.field("peer_url", url)
            json.endObject()
            try options.send(Call("PATCH", Call.path("/members", name), body: json.take()))
        }
    }

    /// Says who belongs to the cluster.
    struct Choose: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Say who belongs to the cluster: all others go.")
        @Argument(help: "The names of those who stay.") var names: [String]
        @Flag(help: "Only show what would change, and how many may fail on the way.") var dryRun = false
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
            try options.send(Call("PUT", "/members", query: query, body: json.take()))
        }
    }
}

/// The options of every membership change.
struct MemberChangeOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "How long to wait until the change is committed, also for a new member to start; 0s only "
                + "records it. (default: --timeout)", valueName: "time"))
    var wait: TimeSpan?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    /// Sends a change and prints the response. A change that is not committed fails, unless it is pending
    /// and the caller expects that.
    func send(_ call: Call, acceptsPending: Bool = false) throws {
        var call = call
        if call.body != nil { call.fields.append(("Content-Type", "application/json")) }
        // Earlier releases reject the parameter, so it is sent only on request.
        if let wait { call.query.append(("wait", "\(wait.span.milliseconds)ms")) }
        var client = try connection.client(waiting: wait?.span ?? .zero)
        let answer = try calling { () throws(ClientError) in try client.succeed(call) }
        printAnswer(answer.body)
        guard !call.query.contains(where: { $0.name == "dry_run" }) else { return }
        let json = try calling { () throws(ClientError) in try answer.json() }
        let detail = json.text("detail") ?? ""
        switch json.text("status") {
        case "committed": break
        case "pending":
            let line = "the change is pending: \(detail). It continues; 'parley members' shows what is left"
            let isExpected = wait.map { $0.span == .zero } ?? acceptsPending
            guard isExpected else { throw CommandFailure(.unavailable, line) }
            Terminal.write("parley: \(line)\n", to: STDERR_FILENO)
        case let status?: throw CommandFailure(.failure, "the change is \(status): \(detail)")
        case nil:
            Terminal.write(
                "parley: the change may be pending: \(answer.endpoint) runs an earlier release, which does "
                    + "not wait. 'parley members' shows what is left\n", to: STDERR_FILENO)
        }
    }
}
