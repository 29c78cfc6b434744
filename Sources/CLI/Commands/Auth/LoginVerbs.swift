// Logging in, and creating a cluster's first user.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// Exchanges a password for a token that expires.
struct LoginVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login",
        abstract: "Log in with a password and get a token.",
        discussion: """
              parley login alice --token-file ~/.parley-token
              export PARLEY_AUTH_TOKEN=$(parley login alice)

            Prompts for the password, or reads it from standard input. Writes the token to the file, which \
            only its owner can read, or prints it.
            """)
    @Argument(help: "The user.") var user: String
    @Option(help: ArgumentHelp("The token's lifetime. (default: 12h)", valueName: "time"))
    var ttl: TimeSpan?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        let environment = Environment.process
        let file = connection.tokenFile ?? environment["PARLEY_TOKEN_FILE"]
        // Logging in needs no credential, and the token file may not exist yet.
        var others = connection
        others.tokenFile = nil
        var client = try others.client(environment.withoutCredentials)
        let password = try Terminal.readSecret("Password for \(user)")
        func logIn(_ password: String) throws(ClientError) -> Answer {
            let json = object { json in
                json.field("user", user)
                json.field("password", password)
                if let ttl { json.field("ttl", "\(ttl.span.milliseconds)ms") }
            }
            return try client.succeed(.json("POST", "/auth/login", json))
        }
        let answer = try calling { () throws(ClientError) in
            do throws(ClientError) {
                return try logIn(password.text)
            } catch {
                guard case .refused(let problem) = error, problem.status == 401, let old = password.verbatim
                else { throw error }
                return try logIn(old)
            }
        }
        try keep(answer, file, connection)
    }
}

struct LogoutVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logout", abstract: "Revoke the current token.")
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var client = try connection.client()
        _ = try calling { () throws(ClientError) in try client.succeed(Call("POST", "/auth/logout", body: []))
        }
    }
}

/// Manages authentication for the whole cluster.
struct AuthVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "auth",
        abstract: "Create the first administrator, and enable or disable authentication.",
        discussion: """
              parley auth bootstrap --token-file ~/.parley-token
              parley auth enable --token-file ~/.parley-token
              parley auth check write kv:app/db
            """,
        subcommands: [
            Show.self, Bootstrap.self, Enable.self, Disable.self, Check.self,
        ], defaultSubcommand: Show.self)

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show whether authentication is enabled, and the current user.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", "/auth/whoami"), connection) }
    }

    struct Bootstrap: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create the first administrator. Its token is shown once and never expires.")
        @Option(help: ArgumentHelp("The administrator's name.", valueName: "name")) var user = "root"
        @Flag(help: "Also set a password, from a prompt or standard input.") var password = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let environment = Environment.process
            var others = connection
            others.tokenFile = nil
            var client = try others.client(environment.withoutCredentials)
            let secret = password ? try Terminal.readSecret("Password for \(user)") : nil
            let json = object { json in
                json.field("user", user)
                if let secret { json.field("password", secret.text) }
            }
            let answer = try calling { () throws(ClientError) in
                try client.succeed(.json("POST", "/auth/bootstrap", json))
            }
            try keep(answer, connection.tokenFile ?? environment["PARLEY_TOKEN_FILE"], connection)
        }
    }

    struct Enable: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Require authentication.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try turn(true, connection) }
    }

    struct Disable: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Disable authentication, except for managing users and permissions.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try turn(false, connection) }
    }

    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Check whether the current user has a permission.")
        @Argument(help: "read, write, watch, acquire or admin.") var action: String
        @Argument(help: "The resource, such as kv:app/db, locks:deploy* or queues.") var resource: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws {
            try show(
                Call("GET", "/auth/check", query: [("action", action), ("resource", resource)]), connection)
        }
    }
}

private func turn(_ isEnabled: Bool, _ connection: ClientOptions) throws(CommandFailure) {
    try show(Call("PUT", "/auth", query: [("enabled", "\(isEnabled)")], body: []), connection)
}

/// Writes the response's token to a file that only its owner can read, or prints it.
func keep(_ answer: Answer, _ file: String?, _ connection: ClientOptions) throws(CommandFailure) {
    if connection.json, file == nil { return printAnswer(answer.body) }
    let json = try calling { () throws(ClientError) in try answer.json() }
    guard let token = json.text("token") else {
        throw CommandFailure(.failure, "\(answer.endpoint) returned no token")
    }
    guard let file else { return Terminal.line(token) }
    try system("can't write \(file)") { () throws(SystemError) in
        try PrivateFile.write(token + "\n", to: file)
    }
}

/// Encodes a JSON object as a request body.
func object(_ members: (inout JSONWriter) -> Void) -> [UInt8] {
    var json = JSONWriter()
    json.beginObject()
    members(&json)
    json.endObject()
    return json.take()
}
