import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct RateLimitSubcommand: ParsableCommand, ListedResource {
    static let lookup: ResourceLookup = .listed("/auth/limits", field: "user")
    static let configuration = CommandConfiguration(
        commandName: "limit",
        abstract: "Manage per-user rate limits on each node.",
        discussion: """
              parley limit set batch --requests 100 --connections 20
              parley limit set '*' --requests 1000 --bytes 50MiB
              parley limit remove batch

            The limits of * apply to each user that has none of its own, and to each unauthenticated \
            address. A request over a limit gets 429 with Retry-After.
            """,
        subcommands: [List.self, ShowListed<Self>.self, Change.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the limits.")
        static let table: Table = Table(
            noun: "limit",
            columns: [
                ("USER", "user"), ("REQUESTS/S", "requests_per_s"), ("BYTES/S", "bytes_per_s"),
                ("CONNECTIONS", "connections"), ("WATCHES", "watches"), ("WAITERS", "waiters"),
            ])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/limits") }
    }

    struct Change: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Set a user's limits. Any limit that is omitted becomes unlimited.")
        @Argument(help: "The user, or * for the default limits.") var user: String
        @Option(help: ArgumentHelp("The maximum number of requests per second.", valueName: "number"))
        var requests: Int?
        @Option(
            help: ArgumentHelp(
                "The maximum number of bytes per second, sent plus received.", valueName: "size"))
        var bytes: ByteSize?
        @Option(help: ArgumentHelp("The maximum number of open connections.", valueName: "number"))
        var connections: Int?
        @Option(help: ArgumentHelp("Streams.", valueName: "number")) var watches: Int?
        @Option(
            help: ArgumentHelp(
                "The maximum number of blocked requests, such as long polls.", valueName: "number"))
        var waiters: Int?
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var name: String { user }

        func request() throws -> ParleyRequest {
            let limits = [
                ("requests_per_s", requests), ("bytes_per_s", bytes?.bytes), ("connections", connections),
                ("watches", watches), ("waiters", waiters),
            ]
            guard limits.contains(where: { $0.1 != nil }) else {
                throw CommandFailure.usage(
                    "specify a limit, such as --requests 100; to clear the limits, use remove")
            }
            let json = jsonObject { json in
                for (name, limit) in limits { if let limit { json.field(name, limit) } }
            }
            return .json("PUT", ParleyRequest.path("/auth/limits", user), json)
        }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a user's limits.")
        @Argument(help: "The user, or *.") var user: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("DELETE", "/auth/limits", item: user) }
    }
}

struct QuotaSubcommand: ParsableCommand, ListedResource {
    static let lookup: ResourceLookup = .item("/auth/quotas")
    static let configuration = CommandConfiguration(
        commandName: "quota",
        abstract: "Manage storage quotas for key prefixes.",
        discussion: """
              parley quota set app/ --bytes 100MiB
              parley quota list
              parley quota remove app/

            Keys and values count towards a quota; history does not. Writes that would exceed it are \
            rejected. Deletions are always allowed.
            """,
        subcommands: [List.self, ShowListed<Self>.self, Change.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the quotas and their usage.")
        static let table: Table = Table(
            noun: "quota", columns: [("PREFIX", "prefix"), ("BYTES", "bytes"), ("AT MOST", "max_bytes")])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/quotas") }
    }

    struct Change: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Set the storage quota of a key prefix.")
        @Argument(help: "The key prefix.") var prefix: String
        @Option(help: ArgumentHelp("The total size of keys and values.", valueName: "size")) var bytes:
            ByteSize
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        var name: String { prefix }

        func request() -> ParleyRequest {
            ParleyRequest("PUT", "/auth/quotas", item: prefix, query: [("max_bytes", "\(bytes.bytes)")])
        }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove a quota.")
        @Argument(help: "The key prefix.") var prefix: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("DELETE", "/auth/quotas", item: prefix) }
    }
}
