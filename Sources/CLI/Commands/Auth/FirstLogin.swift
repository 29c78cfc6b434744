// The logins that also save and select a context, so that a new client needs one command.

import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Security

extension LoginSubcommand {
    /// The nodes may have been started a moment ago.
    private static let startTimeout: Instant.TimeAmount = .seconds(30)
    private static let lifetimes: ClosedRange<Instant.TimeAmount> =
        Instant.TimeAmount.seconds(1)...(.seconds(30 * 86_400))

    /// Logs in with a short-lived certificate from the secret's CA. Unlike a token, it ends with that CA.
    func logIn(withSecretIn path: String) throws(CommandFailure) {
        let secret: ClusterSecret = try readSecret(path)
        let lifetime: Instant.TimeAmount = ttl?.span ?? .seconds(12 * 3_600)
        guard Self.lifetimes.contains(lifetime) else { throw .usage("--ttl must be from 1s to 720h") }
        if Environment.process["PARLEY_TIMEOUT"] == nil, connection.timeout == nil {
            connection.timeout = DurationArgument(Self.startTimeout)
        }
        let context: ClientContext = try prepareContext(pinned: [secret.fingerprints[0]])
        defer { discardDrafts(of: context) }
        let pair: KeyPair = try withTLSErrors { () throws(TLSError) in
            try secret.makeAdministratorKeyPair(validFor: Int(lifetime.milliseconds / 1_000))
        }
        try context.write(pair.certificate + pair.key, to: draft(of: context.certificateFile))
        for variable in ["PARLEY_CLIENT_CERT", "PARLEY_CLIENT_KEY"] {
            setenv(variable, cString(draft(of: context.certificateFile)), 1)
        }
        var client: ClusterClient<CurlTransport> = try connection.client(
            Environment.process.withoutCredentials.without("PARLEY_NS"), tokenFile: nil)
        let response: ParleyResponse
        do throws(ClientError) {
            response = try Self.identify(&client)
        } catch {
            guard case .refused(let problem) = error, problem.status == 401 else {
                throw CommandFailure(error)
            }
            throw CommandFailure(
                .failure,
                "the cluster rejects the first secret in \(path): it has been rotated out, or this machine's "
                    + "clock is wrong")
        }
        try adoptDraft(of: context.certificateFile)
        unlink(cString(context.loginFile))
        try select(context)
        guard !connection.json else { return printResponse(response.body) }
        let user: String = (try? response.json())?.text("user") ?? "root"
        Terminal.line("logged in as \(user); the current context is \(context.name)")
    }

    /// A new cluster is out of service until it has created `root`, which other requests do not wait for.
    private static func identify(_ client: inout ClusterClient<CurlTransport>) throws(ClientError)
        -> ParleyResponse
    {
        let deadline: Instant = Clock.now() + client.timeout
        while true {
            do throws(ClientError) {
                return try client.sendChecked(ParleyRequest("GET", "/auth/whoami"))
            } catch {
                guard case .unavailable = error, Clock.now() < deadline else { throw error }
                CurrentThread.sleep(for: .milliseconds(100))
            }
        }
    }

    /// Fetches the CA into a context, and directs this command's requests to that.
    func prepareContext(pinned: [String]) throws(CommandFailure) -> ClientContext {
        var context: ClientContext = try connection.contextToSave()
        try context.fetchAuthorities(
            pinned: pinned, within: try Environment.process.requestTimeout(connection.timeout),
            to: draft(of: context.authoritiesFile))
        connection.endpoints = context.settings[.endpoints]
        setenv("PARLEY_CA", cString(draft(of: context.authoritiesFile)), 1)
        return context
    }

    /// A context's files are replaced only once the login has succeeded, so that a failure keeps the old one.
    private func draft(of path: String) -> String { "\(path).\(getpid())" }

    private func adoptDraft(of path: String) throws(CommandFailure) {
        try withSystemErrors("cannot write \(path)") { () throws(SystemError) in
            try Files.rename(draft(of: path), to: path)
        }
    }

    func discardDrafts(of context: ClientContext) {
        for path in [context.authoritiesFile, context.certificateFile] { unlink(cString(draft(of: path))) }
    }

    func select(_ context: ClientContext) throws(CommandFailure) {
        try adoptDraft(of: context.authoritiesFile)
        let store: ContextStore = ContextStore(.process)
        try store.save(context)
        try store.setCurrent(context.name)
        if Environment.process["PARLEY_ENDPOINTS"] != nil {
            printWarning("PARLEY_ENDPOINTS is set, and takes precedence over the context \(context.name)")
        }
    }
}
