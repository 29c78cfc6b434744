// Users, roles and tokens.

import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// Users.
struct UserVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user",
        abstract: "Who there is, and with which roles.",
        discussion: """
              parley user set alice --role reader --role deployer --password
              parley user set ci --role deployer        # comes in by tokens alone
              parley user list
              parley user remove alice
            """,
        subcommands: [List.self, Show.self, Change.self, Remove.self], defaultSubcommand: List.self)

    /// Lists users.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the users.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try list(Call("GET", "/auth/users"), as: .users, output, connection, page: page) }
    }

    /// Shows a user.
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show a user.")
        @Argument(help: "The name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", Call.path("/auth/users", name)), connection) }
    }

    /// Makes or changes a user.
    struct Change: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Make a user, or change one: what is not said stays.")
        @Argument(help: "The name.") var name: String
        @Option(name: .customLong("role"), help: ArgumentHelp("A role; may come again.", valueName: "name"))
        var roles: [String] = []
        @Flag(help: "Take all roles away.") var noRoles = false
        @Flag(help: "Ask for a new password, or read it from standard input.") var password = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            guard !noRoles || roles.isEmpty else {
                throw CommandFailure.usage("--role and --no-roles exclude each other")
            }
            let secret = password ? try Terminal.readSecret("New password of \(name)") : nil
            let json = object { json in
                if let secret { json.field("password", secret.text) }
                if noRoles || !roles.isEmpty { json.texts("roles", roles) }
            }
            try show(.json("PUT", Call.path("/auth/users", name), json), connection)
        }
    }

    /// Removes a user.
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Remove a user with all tokens.")
        @Argument(help: "The name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/auth/users", name)), connection) }
    }
}

/// Roles.
struct RoleVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role",
        abstract: "Which rights go together under a name.",
        discussion: """
              parley role set app --allow read,write=kv:app/* --allow acquire=locks:app
              parley role set reader --allow read,watch=* --deny read=kv:secret/*
              parley role remove reader

            The rights are read, write, watch, acquire and admin; what is denied counts more than what is \
            allowed. The role admin is always there.
            """,
        subcommands: [List.self, Show.self, Change.self, Remove.self], defaultSubcommand: List.self)

    /// Lists roles.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the roles.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try list(Call("GET", "/auth/roles"), as: .roles, output, connection, page: page) }
    }

    /// Shows a role.
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show a role.")
        @Argument(help: "The name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", Call.path("/auth/roles", name)), connection) }
    }

    /// Makes or replaces a role.
    struct Change: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Make a role, or give one other rights.")
        @Argument(help: "The name.") var name: String
        @Option(help: ArgumentHelp("Rights and what for; may come again.", valueName: "right,…=resource"))
        var allow: [String] = []
        @Option(help: ArgumentHelp("What is denied all the same.", valueName: "right,…=resource"))
        var deny: [String] = []
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            for text in allow + deny where !text.contains("=") {
                throw CommandFailure.usage("'\(text)' is not of the form read,write=kv:app/*")
            }
            let json = object { json in
                json.name("grants")
                json.beginArray()
                for (texts, isDenial) in [(allow, false), (deny, true)] {
                    for text in texts {
                        let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
                        json.beginObject()
                        json.field("resource", parts.last ?? "")
                        json.texts("actions", (parts.first ?? "").split(separator: ",").map(String.init))
                        if isDenial { json.field("deny", true) }
                        json.endObject()
                    }
                }
                json.endArray()
            }
            try show(.json("PUT", Call.path("/auth/roles", name), json), connection)
        }
    }

    /// Removes a role.
    struct Remove: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Remove a role that nobody has.")
        @Argument(help: "The name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/auth/roles", name)), connection) }
    }
}

/// Tokens.
struct TokenVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "By what programs are recognised.",
        discussion: """
              parley token create --name backup --ttl 720h
              parley token create --user ci --prefix kv:app/ > ci-token
              parley token revoke 5d0c2a91b7e46f38
            """,
        subcommands: [List.self, Create.self, Revoke.self, MakeAlias.self, EndAlias.self],
        defaultSubcommand: List.self)

    /// Lists tokens.
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List one's own tokens, or all for who may see users; never their secrets.")
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try list(Call("GET", "/auth/tokens"), as: .tokens, output, connection, page: page)
        }
    }

    struct Create: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create a token and print it. The secret is shown only once.")
        @OptionGroup var options: CreateOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try options.createToken(connection) }
    }

    struct CreateOptions: ParsableArguments {
        @Option(help: ArgumentHelp("What to call it.", valueName: "text")) var name: String?
        @Option(help: ArgumentHelp("Whose it is, if not one's own.", valueName: "name")) var user: String?
        @Option(
            name: .customLong("role"),
            help: ArgumentHelp("The only role it has; may come again.", valueName: "name"))
        var roles: [String] = []
        @Option(help: ArgumentHelp("The only things that it is for, as in kv:app/.", valueName: "resource"))
        var prefix: String?
        @Option(help: ArgumentHelp("How long it is good; for ever if not said.", valueName: "time"))
        var ttl: TimeSpan?

        func createToken(_ connection: ClientOptions) throws {
            let json = object { json in
                for (member, text) in [("name", name), ("user", user), ("prefix", prefix)] {
                    if let text { json.field(member, text) }
                }
                if !roles.isEmpty { json.texts("roles", roles) }
                if let ttl { json.field("ttl", "\(ttl.span.milliseconds)ms") }
            }
            var client = try connection.client()
            let answer = try calling { () throws(ClientError) in
                try client.succeed(.json("POST", "/auth/tokens", json))
            }
            try keep(answer, nil, connection)
        }
    }

    struct Revoke: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Revoke a token immediately.")
        @Argument(help: "Its id, as the list tells.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/auth/tokens", id)), connection) }
    }

    // The earlier names are subcommands, not `aliases`, so that tools which walk the command tree
    // (man pages, the compatibility check) still find them. They do not wrap the primary commands,
    // because nesting `ClientOptions` in another option group doubles the startup time.

    struct MakeAlias: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "make", abstract: "Alias for 'create'.")
        @OptionGroup var options: CreateOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try options.createToken(connection) }
    }

    struct EndAlias: ParsableCommand {
        static let configuration = CommandConfiguration(commandName: "end", abstract: "Alias for 'revoke'.")
        @Argument(help: "Its id, as the list tells.") var id: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("DELETE", Call.path("/auth/tokens", id)), connection) }
    }
}

extension JSONWriter {
    mutating func texts(_ name: String, _ texts: [String]) {
        self.name(name)
        beginArray()
        for text in texts { string(text) }
        endArray()
    }
}
