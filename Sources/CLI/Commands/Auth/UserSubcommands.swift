import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Platform
import Primitives

struct UserSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Manage users and their roles.",
        discussion: """
              parley user set alice --role reader --role deployer --password
              parley user set ci --role deployer        # authenticates only by token
              parley user set ci --max-token-ttl 720h
              parley user suspend alice
              parley user list
              parley user remove alice
            """,
        subcommands: [
            List.self, Show.self, Change.self, GrantRole.self, RevokeRole.self, Suspend.self, Resume.self,
            Relink.self, Remove.self,
        ],
        defaultSubcommand: List.self)

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the users.")
        static let table: Table = Table(
            noun: "user",
            columns: [
                ("USER", "name"), ("ROLES", "roles"), ("PASSWORD", "has_password"), ("SINCE", "created_at"),
                ("SUSPENDED", "suspended_at"),
            ])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/users") }
    }

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "show", abstract: "Show a user.")
        @Argument(help: "The user's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/users", item: name) }
    }

    struct Change: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create or update a user; omitted settings are unchanged.")
        @Argument(help: "The user's name.") var name: String
        @Option(
            name: .customLong("role"),
            help: ArgumentHelp("A role to give the user; may be repeated.", valueName: "name"))
        var roles: [String] = []
        @Flag(help: "Remove all roles.") var noRoles = false
        @Flag(help: "Set a new password, from a prompt or standard input.") var password = false
        @Option(
            name: .customLong("max-token-ttl"),
            help: ArgumentHelp(
                "Limit the lifetime of its new and existing tokens, and forbid it to set its own password; "
                    + "0 for no limit.", valueName: "time"))
        var maxTokenLifetime: DurationArgument?
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            guard !name.contains(":") else {
                throw CommandFailure.usage("a user name has no colon: to set a password, use --password")
            }
            guard !noRoles || roles.isEmpty else {
                throw CommandFailure.usage("--role and --no-roles exclude each other")
            }
            let secret = password ? try Terminal.readSecret("New password for \(name)") : nil
            let json = jsonObject { json in
                if let secret { json.field("password", secret.text) }
                if noRoles || !roles.isEmpty { json.texts("roles", roles) }
                if let limit = maxTokenLifetime?.span.milliseconds {
                    json.field("max_token_ttl", maxTokenLifetime?.span == .zero ? "0s" : "\(limit)ms")
                }
            }
            return .json("PUT", ParleyRequest.path("/auth/users", name), json)
        }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a user and revoke its tokens.", aliases: ["delete"])
        @Argument(help: "The user's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("DELETE", "/auth/users", item: name) }
    }
}

struct RoleSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role",
        abstract: "Manage roles, which are named sets of permissions.",
        discussion: """
              parley role set app --allow read,write=kv:app/* --allow acquire=locks:app
              parley role set reader --allow read,watch=* --deny read=kv:secret/*
              parley role remove reader

            The permissions are read, write, watch, acquire and admin. A deny rule overrides an allow \
            rule. The role admin is built in. A resource without NAMESPACE/ is in the namespace of --ns.
            """,
        subcommands: [List.self, Show.self, Change.self, GrantPermission.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the roles.")
        static let table: Table = Table(noun: "role", columns: [("ROLE", "name"), ("GRANTS", "grants")])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/roles") }
    }

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "show", abstract: "Show a role.")
        @Argument(help: "The role's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/roles", item: name) }
    }

    struct Change: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create a role, or replace its permissions.")
        @Argument(help: "The role's name.") var name: String
        @Option(help: ArgumentHelp("Permissions to grant; may be repeated.", valueName: "right,…=resource"))
        var allow: [String] = []
        @Option(help: ArgumentHelp("Permissions to deny, overriding --allow.", valueName: "right,…=resource"))
        var deny: [String] = []
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            for text in allow + deny where !text.contains("=") {
                throw CommandFailure.usage("'\(text)' is not of the form read,write=kv:app/*")
            }
            let grants: [JSONValue] =
                try allow.map { try grant($0, isDenial: false) } + deny.map { try grant($0, isDenial: true) }
            let json: [UInt8] = JSONValue.object([.init("grants", .array(grants))]).serialized()
            return .json("PUT", ParleyRequest.path("/auth/roles", name), json)
        }

        private func grant(_ text: String, isDenial: Bool) throws -> JSONValue {
            let parts: [String] = text.split(separator: "=", maxSplits: 1).map(String.init)
            let actions: [JSONValue] = (parts.first ?? "").split(separator: ",").map { .string(String($0)) }
            return .object([
                .init("resource", .string(try connection.qualify(parts.last ?? ""))),
                .init("actions", .array(actions)), .init("deny", .bool(isDenial)),
            ])
        }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a role that is not in use.", aliases: ["delete"])
        @Argument(help: "The role's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("DELETE", "/auth/roles", item: name) }
    }
}

struct TokenSubcommand: ParsableCommand, ListedResource {
    static let lookup: ResourceLookup = .listed("/auth/tokens", field: "id")
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Manage access tokens.",
        discussion: """
              parley token create --name backup --ttl 720h
              parley token create --user ci --prefix kv:app/ > ci-token
              parley token create --join > join-token
              parley token revoke 5d0c2a91b7e46f38
            """,
        subcommands: [
            List.self, ShowListed<Self>.self, Create.self, Revoke.self, MakeAlias.self, EndAlias.self,
        ],
        defaultSubcommand: List.self)

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List your tokens, or all tokens if you may read users. Secrets are never shown.")
        static let table: Table = Table(
            noun: "token",
            columns: [
                ("TOKEN", "id"), ("USER", "user"), ("NAME", "name"), ("ROLES", "roles"), ("PREFIX", "prefix"),
                ("ENDS", "expires_at"), ("LAST USED", "last_used_at"),
            ])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/tokens") }
    }

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Create a token and print it. The secret is shown only once.")
        @OptionGroup var options: CreateOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try options.createToken(connection) }
    }

    struct CreateOptions: ParsableArguments {
        private static let clockSkewMilliseconds: Int64 = 60_000

        @Option(help: ArgumentHelp("The token's name.", valueName: "text")) var name: String?
        @Option(help: ArgumentHelp("The token's user. (default: you)", valueName: "name")) var user: String?
        @Option(
            name: .customLong("role"),
            help: ArgumentHelp("Restrict the token to this role; may be repeated.", valueName: "name"))
        var roles: [String] = []
        @Option(help: ArgumentHelp("Restrict the token to a prefix, such as kv:app/.", valueName: "resource"))
        var prefix: String?
        @Option(
            help: ArgumentHelp(
                "The token's lifetime. (default: unlimited; 1h with --join)", valueName: "time"))
        var ttl: DurationArgument?
        @Flag(help: "Create a token with which nodes can join the cluster, and do nothing else.")
        var join: Bool = false
        @Option(help: ArgumentHelp("With --join, the token replaces this member, once.", valueName: "name"))
        var replace: String?

        private func createJoinToken(_ connection: ClientOptions) throws {
            guard user == nil, roles.isEmpty, prefix == nil else {
                throw ValidationError("a join token has no --user, --role or --prefix")
            }
            let json = jsonObject { json in
                if let name { json.field("name", name) }
                if let replace { json.field("replaces", replace) }
                if let ttl { json.field("ttl", "\(ttl.span.milliseconds)ms") }
            }
            try saveToken(connection.send(.json("POST", "/auth/join-tokens", json)), nil, connection)
        }

        func createToken(_ connection: ClientOptions) throws {
            if join { return try createJoinToken(connection) }
            guard replace == nil else { throw ValidationError("--replace needs --join") }
            let prefix: String? = try prefix.map(connection.qualify)
            let json = jsonObject { json in
                for (member, text) in [("name", name), ("user", user), ("prefix", prefix)] {
                    if let text { json.field(member, text) }
                }
                if !roles.isEmpty { json.texts("roles", roles) }
                if let ttl { json.field("ttl", "\(ttl.span.milliseconds)ms") }
            }
            var client = try connection.client()
            if prefix == nil, connection.namespace == nil, let current = client.endpoints[0].namespace,
                current != "default"
            {
                printWarning("the current namespace restricts a token only with --prefix '\(current)/*'")
            }
            let start: WallTime = Clock.wallTime()
            let response: ParleyResponse
            do throws(ClientError) {
                response = try client.sendChecked(.json("POST", "/auth/tokens", json))
            } catch {
                let failure: CommandFailure = CommandFailure(error)
                guard case .refused(let problem) = error, problem.status == 403, user == nil else {
                    throw failure
                }
                throw CommandFailure(
                    failure.code,
                    "\(failure.message); without it, your token must be unrestricted and outlast --ttl")
            }
            if let text = (try? response.json())?.text("expires_at"),
                let end = parseTimestamp(Array(text.utf8)),
                end.milliseconds - start.milliseconds + Self.clockSkewMilliseconds < ttl.map({
                    Int64($0.span.milliseconds)
                }) ?? .max
            {
                printWarning(
                    "the token expires at \(text), because of max_token_ttl or your own token's expiry")
            }
            try saveToken(response, nil, connection)
        }
    }

    struct Revoke: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "revoke", abstract: "Revoke a token immediately.")
        @Argument(help: "The token's id: 16 hexadecimal digits, as shown by list.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() throws -> ParleyRequest { try revocation(of: id) }
    }

    // The old names of `create` and `revoke` are separate subcommands rather than `aliases`, so that tools
    // that walk the command tree (man pages, the compatibility check) find them.
    // They redeclare their options, because nesting `ClientOptions` in another option group doubles the
    // startup time.

    struct MakeAlias: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "make", abstract: "Alias for 'create'.")
        @OptionGroup var options: CreateOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try options.createToken(connection) }
    }

    struct EndAlias: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "end", abstract: "Alias for 'revoke'.")
        @Argument(help: "The token's id: 16 hexadecimal digits, as shown by list.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() throws -> ParleyRequest { try revocation(of: id) }
    }
}

/// Rejects an argument that looks like a secret, because a request's path may be logged.
private func revocation(of id: String) throws(CommandFailure) -> ParleyRequest {
    let hexadecimalRuns = id.split(whereSeparator: { !$0.isHexDigit })
    guard hexadecimalRuns.allSatisfy({ $0.count < 32 }) else {
        throw CommandFailure(
            .notFound,
            "token_not_found: expected a token id (16 hexadecimal digits), not a secret; a token has the "
                + "form parley-ID-SECRET, and parley token list shows the ids")
    }
    return ParleyRequest("DELETE", "/auth/tokens", item: id)
}

extension JSONWriter {
    mutating func texts(_ name: String, _ texts: [String]) {
        self.name(name)
        beginArray()
        for text in texts { string(text) }
        endArray()
    }
}
