package import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

package enum NamespaceSubcommands {
    /// The configuration of `parley ns`.
    package static func configuration(restore: any ParsableCommand.Type) -> CommandConfiguration {
        CommandConfiguration(
            commandName: "ns",
            abstract: "Manage namespaces: separate stores, each replicated on some of the nodes.",
            discussion: """
                  parley ns create orders
                  parley ns create carts --shards 64 --depth 1
                  parley put --ns orders cart/7 full
                  parley ns set orders --nodes n4,n5,n6
                  parley ns set orders --max-bytes 512MiB
                  parley ns set orders --shards 16
                  parley ns delete orders --confirm orders
                  parley ns restore orders

                Namespaces on different nodes add up in capacity and throughput. One with shards spreads \
                over more nodes as they join. Other commands use a namespace with --ns or PARLEY_NS.
                """,
            subcommands: [
                List.self, Show.self, Create.self, Change.self, Delete.self, restore, Recover.self,
            ],
            defaultSubcommand: List.self)
    }

    struct Settings: ParsableArguments {
        @Option(help: ArgumentHelp("The number of replicas: 1, 3 or 5.", valueName: "number"))
        var replicas: Int?
        @Option(
            help: ArgumentHelp(
                "Pin the replicas to these nodes. (default: automatic placement)", valueName: "name,…"))
        var nodes: String?
        @Option(
            help: ArgumentHelp(
                "Limit the size of everything that it stores, such as 512MiB; 0 for no limit.",
                valueName: "size"))
        var maxBytes: ByteSize?
        @Option(
            help: ArgumentHelp("Keep the leaders in this --zone of the nodes; '' for any.", valueName: "zone")
        )
        var leaderZone: String?

        func write(to json: inout JSONWriter) {
            if let replicas { json.field("replicas", replicas) }
            if let maxBytes { json.field("max_bytes", maxBytes.bytes) }
            if let leaderZone { json.field("leader_zone", leaderZone) }
            guard let nodes else { return }
            json.name("nodes")
            json.value(.array(nodes.split(separator: ",").map { .string($0.trimmingWhitespace()) }))
        }
    }

    private static func withHealth(_ path: String) -> ParleyRequest {
        ParleyRequest("GET", path, query: [("health", nil)])
    }

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the namespaces with their health and nodes.")
        static let table: Table = Table(
            noun: "namespace",
            columns: [
                ("NAME", "name"), ("STATE", "state"), ("SHARDS", "shards"), ("REPLICAS", "replicas"),
                ("NODES", "nodes"), ("JOINING", "joining"), ("LEAVING", "leaving"),
                ("AVAILABILITY", "availability"), ("LEADER", "leader"), ("BYTES", "size_bytes"),
                ("REQUESTS/S", "requests_per_second"),
            ], children: "groups")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { withHealth("/ns") }
    }

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show each shard's availability, leader, size, request rate and nodes.")
        @Argument(help: "The namespace.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { withHealth(ParleyRequest.path("/ns", name)) }
    }

    struct Create: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Create a namespace, by default with three replicas.")
        @Argument(help: "The name: lowercase letters, digits, - and _.") var name: String
        @OptionGroup var settings: Settings
        @Option(
            help: ArgumentHelp(
                "The number of shards; choose 64 if it may outgrow a node. (default: 1)", valueName: "number")
        )
        var shards: Int?
        @Option(
            help: ArgumentHelp(
                "Keep names in one shard if this many of their leading /-separated segments are equal.",
                valueName: "number"))
        var depth: Int?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest {
            let body = jsonObject { json in
                settings.write(to: &json)
                if let shards { json.field("shards", shards) }
                if let depth { json.field("depth", depth) }
            }
            var request = ParleyRequest.json("PUT", ParleyRequest.path("/ns", name), body)
            request.isIdempotent = true
            return request
        }
    }

    struct Change: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Change a namespace's replicas, nodes, size limit, leader zone or shards.")
        @Argument(help: "The namespace.") var name: String
        @OptionGroup var settings: Settings
        @Option(
            help: ArgumentHelp(
                "Divide it into this many shards while it serves: a multiple of its current number.",
                valueName: "number"))
        var shards: Int?
        @Option(
            help: ArgumentHelp(
                "Keep names in one shard if this many of their leading /-separated segments are equal.",
                valueName: "number"))
        var depth: Int?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var waiting: Instant.TimeAmount { shards == nil ? .zero : .seconds(30) }

        func request() throws -> ParleyRequest {
            guard depth == nil || shards != nil else { throw CommandFailure.usage("--depth needs --shards") }
            let isZoneOnly: Bool =
                settings.replicas == nil && settings.nodes == nil && settings.maxBytes == nil && shards == nil
            guard !isZoneOnly || settings.leaderZone != nil else {
                throw CommandFailure.usage(
                    "specify --replicas, --nodes, --max-bytes, --leader-zone or --shards")
            }
            let path: String =
                isZoneOnly && name == "default" ? "/placement" : ParleyRequest.path("/ns", name)
            let body: [UInt8] = jsonObject { json in
                settings.write(to: &json)
                if let shards { json.field("shards", shards) }
                if let depth { json.field("depth", depth) }
            }
            var request: ParleyRequest = .json("PATCH", path, body)
            // A repetition waits for the same division.
            request.isIdempotent = shards != nil
            return request
        }
    }

    struct Recover: ParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "recover",
            abstract: "Continue a namespace that has lost its quorum for good, from its best replica.",
            discussion: """
                  parley ns recover orders --dry-run
                  parley ns recover orders --confirm orders

                Writes that reached only the lost replicas are lost. If their nodes can be started again, do \
                that instead. Afterwards, remove the dead nodes with parley members remove.
                """)
        @Argument(help: "The namespace, or one of its shards.") var name: String
        @OptionGroup var job: RestoreJobOptions
        func run() throws {
            var session: RestoreSession = try RestoreSession(target: name, job)
            if try session.startRecovery() { try session.finish() }
        }
    }

    struct Delete: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete a namespace and all of its data.")
        @Argument(help: "The namespace.") var name: String
        @Option(help: ArgumentHelp("The namespace's name again.", valueName: "name")) var confirm: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() throws -> ParleyRequest {
            guard confirm == name else {
                throw CommandFailure.usage(
                    """
                    this deletes all data of the namespace, even if it is in use: repeat its name with \
                    --confirm
                    """
                )
            }
            return ParleyRequest("DELETE", "/ns", item: name, query: [("confirm", name)])
        }
    }
}
