// How much somebody may use of each node, and how much may be stored where.

import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// Limits of users.
struct LimitVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "limit",
        abstract: "How much each user may use of a node.",
        discussion: """
              parley limit set batch --requests 100 --connections 20
              parley limit set '*' --requests 1000 --bytes 50MiB
              parley limit remove batch

            The limits of * count for every user without his own, and for every address from which nobody \
            known comes. What is refused is answered with 429 and Retry-After.
            """,
        subcommands: [List.self, Change.self, Remove.self], defaultSubcommand: List.self)

    /// Lists limits.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the limits.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try list(Call("GET", "/auth/limits"), as: .limits, output, connection, page: page)
        }
    }

    /// Sets somebody's limits.
    struct Change: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Set a user's limits: what is not said is not limited.")
        @Argument(help: "The user; * stands for all others.") var user: String
        @Option(help: ArgumentHelp("Requests a second.", valueName: "number")) var requests: Int?
        @Option(help: ArgumentHelp("Bytes a second, both ways together.", valueName: "size"))
        var bytes: ByteSize?
        @Option(help: ArgumentHelp("Open connections.", valueName: "number")) var connections: Int?
        @Option(help: ArgumentHelp("Streams.", valueName: "number")) var watches: Int?
        @Option(help: ArgumentHelp("Requests that wait for something to happen.", valueName: "number"))
        var waiters: Int?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let limits = [
                ("requests_per_s", requests), ("bytes_per_s", bytes?.bytes), ("connections", connections),
                ("watches", watches), ("waiters", waiters),
            ]
            guard limits.contains(where: { $0.1 != nil }) else {
                throw CommandFailure.usage(
                    "say what is limited, as in --requests 100; remove takes limits away")
            }
            let json = object { json in
                for (name, most) in limits { if let most { json.field(name, most) } }
            }
            try show(.json("PUT", Call.path("/auth/limits", user), json), connection)
        }
    }

    /// Takes limits away.
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Take a user's limits away.")
        @Argument(help: "The user, or *.") var user: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/auth/limits", user)), connection) }
    }
}

/// How much may be stored under a prefix.
struct QuotaVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "quota",
        abstract: "How much may be stored under a prefix.",
        discussion: """
              parley quota set app/ --bytes 100MiB
              parley quota list
              parley quota remove app/

            Keys and values count, history does not. What would store more is refused; deletions always pass.
            """,
        subcommands: [List.self, Change.self, Remove.self], defaultSubcommand: List.self)

    /// Lists quotas.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the quotas, and what is used of them.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try list(Call("GET", "/auth/quotas"), as: .quotas, output, connection, page: page)
        }
    }

    /// Sets a quota.
    struct Change: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Say how much may be stored under a prefix.")
        @Argument(help: "How the keys begin.") var prefix: String
        @Option(help: ArgumentHelp("Keys and values together.", valueName: "size")) var bytes: ByteSize
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            let path = Call.path("/auth/quotas", prefix)
            try show(Call("PUT", path, query: [("max_bytes", "\(bytes.bytes)")]), connection)
        }
    }

    /// Takes a quota away.
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Take a quota away.")
        @Argument(help: "How the keys begin.") var prefix: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/auth/quotas", prefix)), connection) }
    }
}
