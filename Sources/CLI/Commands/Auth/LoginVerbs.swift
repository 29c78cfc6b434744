// How a person comes to a token, and how a cluster comes to its first user.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// Shows a password once, for a token that is good for a time.
struct LoginVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login",
        abstract: "Get a token for a user and a password.",
        discussion: """
              parley login alice --token-file ~/.parley-token
              export PARLEY_AUTH_TOKEN=$(parley login alice)

            Asks for the password, or reads it from standard input. The token is written to the file, which \
            nobody else can read, or printed.
            """)
    @Argument(help: "The user.") var user: String
    @Option(help: ArgumentHelp("How long the token is good. (default: 12h)", valueName: "time"))
    var ttl: TimeSpan?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        let environment = Environment.process
        let file = connection.tokenFile ?? environment["PARLEY_TOKEN_FILE"]
        // Neither is needed for this, nor has there to be a file.
        var others = connection
        others.tokenFile = nil
        var client = try others.client(environment.withoutCredentials)
        let password = try Terminal.readSecret("Password of \(user)")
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

/// Ends the token that is in use.
struct LogoutVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logout", abstract: "End the token that is in use.")
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var client = try connection.client()
        _ = try calling { () throws(ClientError) in try client.succeed(Call("POST", "/auth/logout", body: []))
        }
    }
}

/// Whether users count at all.
struct AuthVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "auth",
        abstract: "Make the first administrator, and let only users in.",
        discussion: """
              parley auth bootstrap --token-file ~/.parley-token
              parley auth enable --token-file ~/.parley-token
              parley auth check write kv:app/db
            """,
        subcommands: [
            Show.self, Bootstrap.self, Enable.self, Disable.self, Check.self,
        ], defaultSubcommand: Show.self)

    /// Tells who asks.
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show whether users count, and who is asking.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try show(Call("GET", "/auth/whoami"), connection) }
    }

    /// Makes the first user.
    struct Bootstrap: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Make the first administrator: its token is told once, and never ends.")
        @Option(help: ArgumentHelp("What to call it.", valueName: "name")) var user = "root"
        @Flag(help: "Ask for a password, too, or read it from standard input.") var password = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let environment = Environment.process
            var others = connection
            others.tokenFile = nil
            var client = try others.client(environment.withoutCredentials)
            let secret = password ? try Terminal.readSecret("Password of \(user)") : nil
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

    /// Lets only users in.
    struct Enable: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "From now on only users are let in.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try turn(true, connection) }
    }

    /// Lets everybody in.
    struct Disable: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "From now on everybody may do everything, but for users and rights.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func run() throws { try turn(false, connection) }
    }

    /// Asks whether something is allowed.
    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Tell whether who asks may do something.")
        @Argument(help: "read, write, watch, acquire or admin.") var action: String
        @Argument(help: "As in kv:app/db, locks:deploy* or queues.") var resource: String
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

/// Writes a token into a file that only its owner can read, or prints it.
func keep(_ answer: Answer, _ file: String?, _ connection: ClientOptions) throws(CommandFailure) {
    if connection.json, file == nil { return printAnswer(answer.body) }
    let json = try calling { () throws(ClientError) in try answer.json() }
    guard let token = json.text("token") else {
        throw CommandFailure(.failure, "\(answer.endpoint) told no token")
    }
    guard let file else { return Terminal.line(token) }
    try system("can't write \(file)") { () throws(SystemError) in
        try PrivateFile.write(token + "\n", to: file)
    }
}

/// A JSON object as a body.
func object(_ members: (inout JSONWriter) -> Void) -> [UInt8] {
    var json = JSONWriter()
    json.beginObject()
    members(&json)
    json.endObject()
    return json.take()
}
