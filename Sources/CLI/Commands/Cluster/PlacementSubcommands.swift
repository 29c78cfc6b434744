import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Platform
import Primitives

struct PlacementSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "placement", abstract: "Show or configure where the replicas of namespaces are placed.",
        discussion: """
              parley placement
              parley placement set --repair-after 2m
              parley placement set --pause

            The leader moves replicas to repair, drain, spread and balance them. This command shows each \
            node's zone and replicas, and the moves in flight with their reasons.
            """,
        subcommands: [Show.self, Change.self], defaultSubcommand: Show.self)

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show the settings, the nodes and the moves.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/placement", query: [("pretty", nil)]) }
    }

    struct Change: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "set", abstract: "Change the settings.")
        @Option(
            help: ArgumentHelp(
                "How long a node may be unreachable before its replicas are rebuilt elsewhere.",
                valueName: "time"))
        var repairAfter: DurationArgument?
        @Option(
            help: ArgumentHelp(
                "How long a host may be dead before it is removed, once it has no replicas; 0s to keep it.",
                valueName: "time"))
        var removeAfter: DurationArgument?
        @Flag(help: "Suspend all automatic moves and removals. Drains continue.") var pause = false
        @Flag(help: "Allow automatic moves again.") var resume = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            guard !pause || !resume, pause || resume || repairAfter != nil || removeAfter != nil else {
                throw CommandFailure.usage(
                    "specify --repair-after, --remove-after, or one of --pause and --resume")
            }
            let body = jsonObject { json in
                if let repairAfter { json.field("repair_after", "\(repairAfter.span.milliseconds)ms") }
                if let removeAfter { json.field("remove_after", "\(removeAfter.span.milliseconds)ms") }
                if pause || resume { json.field("paused", pause) }
            }
            var request = ParleyRequest.json("PATCH", "/placement", body)
            request.isIdempotent = true
            return request
        }
    }
}

struct DrainMember: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain",
        abstract: "Move all replicas of namespaces off a member, and give it no new ones.")
    static let defaultWait = Instant.TimeAmount.seconds(600)

    @Argument(help: "The member's name.") var name: String
    @Flag(help: "Let the member host replicas again.") var cancel = false
    @Option(
        help: ArgumentHelp(
            "How long to wait for the last replica to leave. (default: 10m)", valueName: "time"))
    var wait: DurationArgument?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var client = try connection.client()
        let response = try withClientErrors { () throws(ClientError) in
            try Self.set(name, draining: !cancel, &client)
        }
        printResponse(response.body)
        if !cancel, wait?.span != .zero {
            try Self.waitUntilEmpty(name, for: wait?.span ?? Self.defaultWait, &client)
        }
    }

    /// Drains a running member before its removal, so that no namespace has fewer replicas meanwhile. If that
    /// is not possible, the removal itself is still safe, or is rejected.
    static func beforeRemoval(of name: String, _ options: MemberChangeOptions) throws {
        var client = try options.connection.client()
        guard options.wait?.span != .zero, (try? replicaCount(on: name, &client)) ?? 0 > 0,
            let member = try? client.sendChecked(ParleyRequest("GET", ParleyRequest.path("/members", name)))
                .json(),
            member.text("alive") == "alive", (try? set(name, draining: true, &client)) != nil
        else { return }
        try waitUntilEmpty(name, for: options.wait?.span ?? defaultWait, &client)
    }

    private static func set(_ name: String, draining: Bool, _ client: inout ClusterClient<CurlTransport>)
        throws(ClientError) -> ParleyResponse
    {
        var request = ParleyRequest.json(
            "PATCH", ParleyRequest.path("/members", name), jsonObject { $0.field("drain", draining) })
        request.isIdempotent = true
        return try client.sendChecked(request)
    }

    private static func replicaCount(on name: String, _ client: inout ClusterClient<CurlTransport>)
        throws(ClientError) -> UInt64
    {
        let nodes = try client.sendChecked(ParleyRequest("GET", "/placement")).json().items("nodes") ?? []
        return nodes.first { $0.text("name") == name }?.number("replicas") ?? 0
    }

    private static func waitUntilEmpty(
        _ name: String, for timeout: Instant.TimeAmount, _ client: inout ClusterClient<CurlTransport>
    ) throws {
        let deadline = Clock.now() + timeout
        while true {
            let count = try withClientErrors { () throws(ClientError) in try replicaCount(on: name, &client) }
            guard count > 0 else { return }
            guard Clock.now() < deadline else {
                throw CommandFailure(
                    .unavailable,
                    """
                    \(name) still has \(formatCount(Int(count), "replica")). The drain continues; 'parley \
                    placement' shows it
                    """
                )
            }
            CurrentThread.sleep(for: .milliseconds(250))
        }
    }
}
