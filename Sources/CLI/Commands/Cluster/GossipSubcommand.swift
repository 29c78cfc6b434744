import ArgumentParser
import ParleyClient

struct GossipSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gossip",
        abstract: "Show one node's view of which members are alive.",
        discussion: """
              parley gossip show --endpoints http://127.0.0.1:7072
              parley gossip detector

            Shows the view of the first endpoint that responds. Query the other nodes too: a link that \
            fails in one direction looks different from each side.
            """,
        subcommands: [Show.self, Detector.self],
        defaultSubcommand: Show.self)

    struct Show: ListCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show each member's gossip state, the nodes that suspect it, and counters.")
        static let table: Table = Table(
            noun: "node",
            columns: [
                ("NODE", "name"), ("STATE", "state"), ("FOR", "since_ms"), ("SUSPECTED BY", "suspected_by"),
                ("ROUND TRIP", "rtt_ms"),
            ], items: "members", paging: .none)
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/gossip") }
    }

    struct Detector: ListCommand {
        static let configuration = CommandConfiguration(
            commandName: "detector",
            abstract:
                """
                Show the failure detector's diagnosis of each member: healthy, paused, broken link or silent.
                """
        )
        static let table: Table = Table(
            noun: "node",
            columns: [
                ("NODE", "name"), ("DIAGNOSIS", "diagnosis"), ("REACHED", "reach"), ("VERDICT", "verdict"),
                ("HEARD", "heard_ms"), ("MISSED", "missed"),
            ], state: "diagnosis", items: "members", paging: .none)
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/detector") }
    }
}
