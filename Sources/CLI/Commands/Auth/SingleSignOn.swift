import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Security

/// OIDC's authorization code flow with PKCE, for a native application (RFC 8252).
struct SingleSignOn: ParsableArguments {
    /// Providers compare the redirect URI with a registered one, so the port is fixed.
    private static let defaultPort: UInt16 = 8250
    private static let defaultWait: Instant.TimeAmount = .seconds(300)
    /// The extra time for the node to redeem the code at the provider.
    private static let providerTime: Instant.TimeAmount = .seconds(10)
    private static let secretBytes: Int = 32

    @Flag(name: .customLong("sso"), help: "Log in with a browser.") var isRequested: Bool = false
    @Option(help: ArgumentHelp("The issuer, if several offer single sign-on.", valueName: "name"))
    var issuer: String?
    @Option(
        help: ArgumentHelp(
            "The port of the redirect URI, http://127.0.0.1:PORT/callback. (default: 8250)", valueName: "port"
        ))
    var redirectPort: UInt16?
    @Option(help: ArgumentHelp("How long to wait for the browser. (default: 5m)", valueName: "time"))
    var wait: DurationArgument?

    func validate() throws {
        guard isRequested || issuer == nil && redirectPort == nil && wait == nil else {
            throw ValidationError("--issuer, --redirect-port and --wait need --sso")
        }
    }

    func logIn(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> ParleyResponse {
        client.timeout = client.timeout + Self.providerTime
        let provider: JSONValue = try provider(&client)
        let listener: RedirectListener = try RedirectListener(port: redirectPort ?? Self.defaultPort)
        let state: String = Self.makeSecret()
        let nonce: String = Self.makeSecret()
        let verifier: String = Self.makeSecret()
        let url: String = try Self.authorizationURL(
            of: provider,
            [
                ("redirect_uri", listener.uri), ("state", state), ("nonce", nonce),
                ("code_challenge", Base64.text(Crypto.digest(Array(verifier.utf8)), .urlSafe)),
            ])
        Terminal.write("To log in, open this address in a browser:\n\(url)\n", to: STDERR_FILENO)
        Self.openBrowser(at: url)
        let redirect: [String: String] = try listener.receive(within: wait?.span ?? Self.defaultWait)
        guard let code = redirect["code"] else {
            let cause: String = ["error", "error_description"].compactMap { redirect[$0] }.joined(
                separator: ": ")
            throw CommandFailure(
                .failure, "the provider refused the login: \(Terminal.printable(cause.rawBytes))")
        }
        // The node compares the states, so that a mismatch is audited.
        var fields: [(String, String)] = [
            ("issuer", provider.text("issuer") ?? ""), ("code", code), ("code_verifier", verifier),
            ("redirect_uri", listener.uri), ("nonce", nonce), ("state", state),
            ("returned_state", redirect["state"] ?? ""),
        ]
        if let name = redirect["iss"] { fields.append(("returned_issuer", name)) }
        let body: [UInt8] = JSONValue.object(fields.map { JSONValue.Member($0.0, .string($0.1)) })
            .serialized()
        return try withClientErrors { () throws(ClientError) in
            try client.sendChecked(.json("POST", "/auth/sso", body))
        }
    }

    private func provider(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> JSONValue {
        let all: [JSONValue] = try withClientErrors { () throws(ClientError) in
            try client.sendChecked(ParleyRequest("GET", "/auth/sso")).json().items("items") ?? []
        }
        guard !all.isEmpty else {
            throw CommandFailure(
                .failure, "single sign-on needs an issuer that has a client ID and that the nodes can reach")
        }
        let matches: [JSONValue] = all.filter { issuer == nil || $0.text("issuer") == issuer }
        guard matches.count == 1 else {
            let names: String = all.compactMap { $0.text("issuer") }.joined(separator: ", ")
            throw .usage("--issuer must be one of \(Terminal.printable(names.rawBytes))")
        }
        return matches[0]
    }

    private static func authorizationURL(
        of provider: JSONValue, _ parameters: [(String, String)]
    ) throws(CommandFailure) -> String {
        // Any other scheme could make the desktop start an arbitrary program.
        guard let base = provider.text("authorization_endpoint"),
            base.hasPrefix("https://") || base.hasPrefix("http://"),
            base.utf8.allSatisfy({ (33...126).contains($0) })
        else {
            throw CommandFailure(
                .failure, "the provider is unreachable, or has no HTTP authorization endpoint")
        }
        let scopes: [String] = (provider.items("scopes") ?? []).compactMap(\.string).filter { $0 != "openid" }
        let common: [(String, String)] = [
            ("response_type", "code"), ("client_id", provider.text("client_id") ?? ""),
            ("scope", (["openid"] + scopes).joined(separator: " ")), ("code_challenge_method", "S256"),
        ]
        let query: [String] = (common + parameters).map { "\($0.0)=\(percentEncoded($0.1.rawBytes))" }
        return base + (base.contains("?") ? "&" : "?") + query.joined(separator: "&")
    }

    private static func openBrowser(at url: String) {
        let command: String = Environment.process["BROWSER"] ?? "xdg-open"
        let words: [String] =
            access(command, X_OK) == 0 ? [command] : command.split(separator: " ").map(String.init)
        guard let program = words.first else { return }
        let arguments: [String] = words.contains("%s") ? words.map { $0 == "%s" ? url : $0 } : words + [url]
        do throws(SystemError) {
            _ = try Spawn.start(
                program, arguments, environment: Spawn.inheritedEnvironment(), searchesPath: true
            ) { actions in
                // The browser outlives this command, and would keep a shell waiting for its output.
                for number in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] {
                    posix_spawn_file_actions_addopen(&actions, number, "/dev/null", O_RDWR, 0)
                }
            }
        } catch { printWarning("cannot start \(program): \(error.reason)") }
    }

    private static func makeSecret() -> String { Base64.text(Crypto.random(secretBytes), .urlSafe) }
}
