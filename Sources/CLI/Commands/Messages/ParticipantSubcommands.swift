import ArgumentParser
import ParleyClient

struct ParticipantCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "participant",
        abstract: "Manage participants: named client processes that can receive messages.",
        discussion: """
              parley participant register a --ttl 1h
              parley send a hello --from b
              parley inbox a --wait 10s --take
              parley participant state a '{"balance":100}'
              parley participant state a
              parley participant step a --state '{"balance":90}' --send b=10
              parley participant snapshot

            The inbox and the state are replicated. A participant expires unless it registers again, reads \
            its inbox or takes a step in time. Its data then stays for 7 days.
            """,
        subcommands: [
            ParticipantRegister.self, ParticipantList.self, ParticipantShow.self,
            ParticipantStateSubcommand.self,
            ParticipantStepSubcommand.self, ParticipantSnapshot.self, ParticipantRemove.self,
        ])
}

struct ParticipantRegister: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "register", abstract: "Register a participant, or renew its registration.")

    @Argument(help: "The participant's name.") var name: String
    @Option(
        help: ArgumentHelp(
            "How long the registration lasts without renewal. (default: 30s)", valueName: "time"))
    var ttl: String?
    @Flag(
        help:
            """
            If the participant is already registered on another node, move it to the node that receives this \
            request.
            """
    ) var move = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest {
        var request = ParleyRequest("PUT", ParleyRequest.path("/participants", name))
        if let ttl { request.query.append(("ttl", ttl)) }
        if move { request.query.append(("move", nil)) }
        return request
    }
}

struct ParticipantList: PagedListCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the registered participants.")
    static let table: Table = Table(
        noun: "participant",
        columns: [("PARTICIPANT", "participant"), ("HOME", "home"), ("SINCE", "registered_at")])

    @OptionGroup var page: PageOptions
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("GET", "/participants") }
}

struct ParticipantShow: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a participant's lease and its home node, to which links deliver.")

    @Argument(help: "The participant's name.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("GET", "/participants", item: name) }
}

struct ParticipantStateSubcommand: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "state", abstract: "Show or set a participant's state.")

    @Argument(help: "The participant's name.") var name: String
    @Argument(help: "The new state, as JSON of up to 64 KiB; omit it to show the current state.") var state:
        String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest {
        let path: String = ParleyRequest.path("/participants", name, "/state")
        return state.map { .json("PUT", path, $0.rawBytes) } ?? ParleyRequest("GET", path)
    }
}

struct ParticipantRemove: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove a participant, with its inbox and its state.")

    @Argument(help: "The participant's name.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("DELETE", "/participants", item: name) }
}
