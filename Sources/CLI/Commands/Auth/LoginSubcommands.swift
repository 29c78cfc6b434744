// Logging in, and creating a cluster's first user.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// Exchanges a password, a JWT or a single sign-on for a token that expires.
struct LoginSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login",
        abstract: "Log in with a password, a browser, a JWT or the cluster's secret.",
        discussion: """
              parley login alice --token-file ~/.parley-token
              export PARLEY_AUTH_TOKEN=$(parley login alice)

            Prompts for the password, or reads it from standard input. Writes the token to the file, which \
            only its owner can read, or to the context in use. With neither, prints it.

            Instead of a user, give --sso to log in with a browser ($BROWSER or xdg-open), or \
            --identity-file to log in with a JWT.

            With --secret-file, which logs in as root, or with --ca-fingerprint, the command first saves the \
            endpoints and the cluster's CA in a context, and makes that the current one.
            """)
    @Argument(help: "The user.") var user: String?
    @Option(help: ArgumentHelp("The token's lifetime. (default: 12h)", valueName: "time"))
    var ttl: DurationArgument?
    @Option(help: ArgumentHelp("Log in as root, with the cluster's secret in this file.", valueName: "file"))
    var secretFile: String?
    @Option(help: Fingerprint.help) var caFingerprint: Fingerprint?
    @OptionGroup(title: "Single sign-on") var sso: SingleSignOn
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard [user != nil, sso.isRequested, connection.identityFile != nil].count(where: { $0 }) <= 1 else {
            throw ValidationError("give only one of a user, --sso and --identity-file")
        }
        let others: [String?] = [user, connection.identityFile, connection.tokenFile, caFingerprint?.text]
        guard secretFile == nil || others.allSatisfy({ $0 == nil }) && !sso.isRequested else {
            throw ValidationError(
                "--secret-file logs in as root, and saves the login in a context: omit the user, --sso, "
                    + "--identity-file, --token-file and --ca-fingerprint")
        }
        guard connection.encryption.ca == nil || secretFile == nil && caFingerprint == nil else {
            throw ValidationError("--ca can't be combined with --secret-file or --ca-fingerprint")
        }
        guard user != nil || secretFile != nil || ttl == nil else {
            throw ValidationError("--ttl needs a user: the binding sets the lifetime of other logins")
        }
    }

    func run() throws {
        if let secretFile { return try logIn(withSecretIn: secretFile) }
        guard let caFingerprint else {
            return try logIn(savingTo: connection.tokenFile ?? Environment.process["PARLEY_TOKEN_FILE"])
        }
        let context: ClientContext = try prepareContext(pinned: [caFingerprint.text])
        defer { discardDrafts(of: context) }
        try logIn(savingTo: connection.tokenFile ?? context.loginFile)
        try select(context)
    }

    private func logIn(savingTo file: String?) throws {
        let environment = Environment.process
        // Logging in needs no credential, and the token file may not exist yet.
        var client = try connection.client(environment.withoutCredentials, tokenFile: nil)
        if let user { return try saveToken(passwordLogin(as: user, &client), file, connection) }
        client = ClusterClient(
            endpoints: client.endpoints.map { $0.with(namespace: nil) }, timeout: client.timeout,
            transport: CurlTransport())
        let response: ParleyResponse = try sso.isRequested ? sso.logIn(&client) : identityLogin(&client)
        try saveToken(response, file, connection)
    }

    private func identityLogin(_ client: inout ClusterClient<CurlTransport>) throws -> ParleyResponse {
        guard let path = connection.identityFile ?? Environment.process[CredentialVariable.identity] else {
            throw ValidationError("give a user, --sso or --identity-file")
        }
        do {
            return try client.sendChecked(
                IdentityFile(path, binding: Environment.process.binding).loginRequest())
        } catch { throw CommandFailure(ofLogin: error) }
    }

    private func passwordLogin(as user: String, _ client: inout ClusterClient<CurlTransport>) throws
        -> ParleyResponse
    {
        let password = try Terminal.readSecret("Password for \(user)")
        func logIn(_ password: String) throws(ClientError) -> ParleyResponse {
            let json = jsonObject { json in
                json.field("user", user)
                json.field("password", password)
                if let ttl { json.field("ttl", "\(ttl.span.milliseconds)ms") }
            }
            return try client.sendChecked(.json("POST", "/auth/login", json))
        }
        return try withClientErrors { () throws(ClientError) in
            do throws(ClientError) {
                return try logIn(password.text)
            } catch {
                guard case .refused(let problem) = error, problem.status == 401, let old = password.verbatim
                else { throw error }
                return try logIn(old)
            }
        }
    }
}

struct LogoutSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logout", abstract: "Revoke the current token.")
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        let loginFile: String? = Environment.process[ContextSelection.loginVariable]
        if let loginFile {
            // A login with the secret can't be revoked, and must not come back when a later one ends.
            let certificate: String = ClientContext.certificateFile(beside: loginFile)
            if unlink(cString(certificate)) == 0, access(cString(loginFile), F_OK) != 0 { return }
        }
        var client = try connection.client()
        do throws(ClientError) {
            _ = try client.sendChecked(ParleyRequest("POST", "/auth/logout", body: []))
        } catch {
            // An expired login must not stay in its context.
            guard loginFile != nil, case .refused(let problem) = error, problem.status == 401 else {
                throw CommandFailure(error)
            }
        }
        guard let loginFile else { return }
        try withSystemErrors("cannot remove \(loginFile)") { () throws(SystemError) in
            try Files.remove(loginFile)
        }
    }
}

/// Manages authentication for the whole cluster.
struct AuthSubcommand: ParsableCommand {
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

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show whether authentication is enabled, and the current user.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/auth/whoami") }
    }

    struct Bootstrap: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bootstrap",
            abstract: "Create the first administrator. Its token is shown once and never expires.")
        @Option(help: ArgumentHelp("The administrator's name.", valueName: "name")) var user = "root"
        @Flag(help: "Also set a password, from a prompt or standard input.") var password = false
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func run() throws {
            let environment = Environment.process
            var client = try connection.client(environment.withoutCredentials, tokenFile: nil)
            let secret = password ? try Terminal.readSecret("Password for \(user)") : nil
            let json = jsonObject { json in
                json.field("user", user)
                if let secret { json.field("password", secret.text) }
            }
            let response = try withClientErrors { () throws(ClientError) in
                try client.sendChecked(.json("POST", "/auth/bootstrap", json))
            }
            try saveToken(response, connection.tokenFile ?? environment["PARLEY_TOKEN_FILE"], connection)
        }
    }

    struct Enable: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "enable", abstract: "Require authentication.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { authRequest(isEnabled: true) }
    }

    struct Disable: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "disable",
            abstract: "Disable authentication, except for managing users and permissions.",
            discussion: "A node without --allow-insecure then serves only its own machine.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { authRequest(isEnabled: false) }
    }

    struct Check: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "check", abstract: "Check whether the current user has a permission.")
        @Argument(help: "read, write, watch, acquire or admin.") var action: String
        @Argument(help: "The resource, such as kv:app/db, locks:deploy* or queues.") var resource: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        /// Also selects the namespace that the resource names.
        func request() -> ParleyRequest {
            var resource: String = resource
            if let slash = resource.prefix(while: { $0 != ":" }).firstIndex(of: "/") {
                connection.namespace = String(resource[..<slash])
                resource.removeSubrange(...slash)
            }
            return ParleyRequest("GET", "/auth/check", query: [("action", action), ("resource", resource)])
        }
    }
}

private func authRequest(isEnabled: Bool) -> ParleyRequest {
    ParleyRequest("PUT", "/auth", query: [("enabled", "\(isEnabled)")], body: [])
}

/// Writes the response's token to a file that only its owner can read, or prints it.
func saveToken(_ response: ParleyResponse, _ file: String?, _ connection: ClientOptions)
    throws(CommandFailure)
{
    if connection.json, file == nil { return printResponse(response.body) }
    let json = try withClientErrors { () throws(ClientError) in try response.json() }
    guard let token = json.text("token") else {
        throw CommandFailure(.failure, "\(response.endpoint) returned no token")
    }
    guard let file else { return Terminal.line(token) }
    guard !PrivateFile.isRecoveryToken(file) else {
        printWarning("\(file) belongs to a node and is unchanged: put the new token in PARLEY_AUTH_TOKEN")
        return Terminal.line(token)
    }
    try withSystemErrors("can't write \(file)") { () throws(SystemError) in
        try PrivateFile.replaceToken(with: token, in: file)
    }
    if isatty(STDERR_FILENO) == 1 {
        Terminal.write("the token is in \(Terminal.printable(file.rawBytes))\n", to: STDERR_FILENO)
    }
}
