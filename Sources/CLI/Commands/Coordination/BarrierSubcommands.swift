import ArgumentParser
import CLISupport
import ParleyClient
import Primitives

struct BarrierSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "barrier",
        abstract: "Manage barriers, at which clients wait until all parties have arrived.",
        discussion: """
              parley barrier arrive start --member w1 --parties 3 --wait 60s && ./start-work

            arrive and leave exit with 1 if the wait times out before all parties are there. The arrival \
            is then withdrawn. Only with --lease and without --wait does it stay, for as long as the lease.
            """,
        subcommands: [
            Arrive.self, Leave.self, Show.self, Configure.self, Reset.self, Remove.self,
        ])

    struct Arrive: BarrierWaitCommand {
        static let configuration = CommandConfiguration(
            commandName: "arrive", abstract: "Arrive at a barrier, and wait until all parties have arrived.")
        @Argument(help: "The barrier.") var barrier: String
        @Option(help: "The party's name.") var member: String
        @Option(help: "The number of parties; creates the barrier if needed.") var parties: Int?
        @Option(help: ArgumentHelp("How long to wait.", valueName: "time")) var wait: DurationArgument?
        @Option(
            help: ArgumentHelp(
                "When this lease ends, mark the barrier as broken, which fails the waiting parties.",
                valueName: "id"))
        var lease: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            // Only a wait that ends withdraws the arrival, which must not outlive a failed command.
            let milliseconds: Int64 = max(wait?.span.milliseconds ?? 0, lease == nil ? 1 : 0)
            var query: [(String, String)] = [("member", member), ("wait", "\(milliseconds)ms")]
            if let parties { query.append(("parties", "\(parties)")) }
            if let lease { query.append(("lease", lease)) }
            return ParleyRequest("POST", "/barriers", item: barrier, "/arrive", query: query)
        }
    }

    struct Leave: BarrierWaitCommand {
        static let configuration = CommandConfiguration(
            commandName: "leave", abstract: "Leave a barrier, and wait until all parties have left.")
        @Argument(help: "The barrier.") var barrier: String
        @Option(help: "The party's name.") var member: String
        @Option(help: ArgumentHelp("How long to wait.", valueName: "time")) var wait: DurationArgument?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            let query = [("member", member)] + durationQueryItems(("wait", wait))
            return ParleyRequest("POST", "/barriers", item: barrier, "/leave", query: query)
        }
    }

    struct Show: ShowOrListCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show a barrier, or all of them.")
        static let table: Table = Table(
            noun: "barrier",
            columns: [
                ("BARRIER", "name"), ("PARTIES", "parties"), ("ARRIVED", "arrived"),
                ("GENERATION", "generation"), ("BROKEN", "broken"),
            ])
        @Argument(help: "The barrier.") var barrier: String?
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var itemRequest: ParleyRequest? { barrier.map { ParleyRequest("GET", "/barriers", item: $0) } }

        func request() -> ParleyRequest { ParleyRequest("GET", "/barriers") }
    }

    struct Configure: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create or configure a barrier.")
        @Argument(help: "The barrier.") var barrier: String
        @Option(help: "The number of parties.") var parties: Int
        @Option(help: ArgumentHelp("Delete the barrier after this idle time.", valueName: "time")) var ttl:
            DurationArgument?
        @Flag(help: "Keep the barrier open once all parties have arrived.") var once = false
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var name: String { barrier }

        func request() -> ParleyRequest {
            var query = [("parties", "\(parties)")] + durationQueryItems(("ttl", ttl))
            if once { query.append(("generations", "once")) }
            return ParleyRequest("PUT", "/barriers", item: barrier, query: query)
        }
    }

    struct Reset: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "reset",
            abstract: "Reset a barrier for a new round; parties that are waiting get a broken-barrier error.")
        @Argument(help: "The barrier.") var barrier: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("POST", "/barriers", item: barrier, "/reset") }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a barrier.")
        @Argument(help: "The barrier.") var barrier: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("DELETE", "/barriers", item: barrier) }
    }
}

/// A command that blocks at a barrier, and fails if the wait times out.
protocol BarrierWaitCommand: RequestCommand {
    var wait: DurationArgument? { get }
}

extension BarrierWaitCommand {
    var waiting: Instant.TimeAmount { wait?.span ?? .zero }

    func show(_ response: ParleyResponse) throws {
        printResponse(response.body)
        if response.status == 202 {
            throw CommandFailure(.failure, "timed out waiting for the other parties")
        }
    }
}
