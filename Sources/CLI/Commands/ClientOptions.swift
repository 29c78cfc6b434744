import ArgumentParser
package import CLISupport
import Glibc
package import ParleyClient
package import Primitives

/// The options of every command that connects to a cluster.
///
/// It is a class, because the compiler would generate the code that copies a struct for each command.
package final class ClientOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The nodes to try, in order. Environment: PARLEY_ENDPOINTS. (default: "
                + "http://127.0.0.1:7071)",
            valueName: "url,…"))
    var endpoints: String?

    @Option(
        help: ArgumentHelp(
            """
            The total timeout of a request, across all endpoints. Environment: PARLEY_TIMEOUT. (default: 5s)
            """,
            valueName: "time"))
    var timeout: DurationArgument?

    @Option(
        name: .customLong("ns"),
        help: ArgumentHelp("The namespace. Environment: PARLEY_NS. (default: default)", valueName: "name"))
    var namespace: String?

    /// `Program` applies the context before the command runs.
    @Option(
        help: ArgumentHelp(
            "The saved connection to use: see parley context. Environment: PARLEY_CONTEXT.", valueName: "name"
        ))
    var context: String?

    @OptionGroup var encryption: TLSOptions

    @Option(
        help: ArgumentHelp(
            "The file with the access token; it is read again when it changes. Environment: "
                + "PARLEY_TOKEN_FILE, or PARLEY_AUTH_TOKEN with the token itself.", valueName: "file"))
    var tokenFile: String?

    @Option(
        help: ArgumentHelp(
            "The file with a JWT to log in with. Environment: PARLEY_IDENTITY_FILE, and PARLEY_BINDING to "
                + "choose a binding.", valueName: "file"))
    var identityFile: String?

    @Flag(help: "Print the node's response as JSON.")
    package var json = false

    package init() {}

    /// The value of `--ns`, without regard to the environment and the context.
    package var explicitNamespace: String? { namespace }

    /// Creates a client from the options and the environment. `waiting` is added to the timeout, for requests
    /// that block on the server.
    package func client(
        _ environment: Environment = .process, waiting: Instant.TimeAmount = .zero
    ) throws(CommandFailure) -> ClusterClient<CurlTransport> {
        guard let identityFile else { return try client(environment, tokenFile: tokenFile, waiting: waiting) }
        guard tokenFile == nil else { throw .usage("use either --token-file or --identity-file") }
        return try client(environment.with(identityFile: identityFile), tokenFile: nil, waiting: waiting)
    }

    /// Sends one request with a new client. Throws unless it succeeds.
    func send(
        _ request: ParleyRequest, waiting: Instant.TimeAmount = .zero
    ) throws(CommandFailure) -> ParleyResponse {
        var client: ClusterClient<CurlTransport> = try client(waiting: waiting)
        return try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
    }

    /// Puts the resource of a grant into this command's namespace, unless it names one.
    func qualify(_ resource: String) throws(CommandFailure) -> String {
        guard let name = try client().endpoints[0].namespace, name != "default",
            !GrantPattern.hasNamespace(resource)
        else { return resource }
        if GrantPattern.isClusterWide(resource) {
            if namespace == nil { return resource }
            throw .usage(GrantPattern.clusterWideAdvice)
        }
        if namespace == nil {
            let shown: String = Terminal.printable(resource.rawBytes)
            Terminal.write(
                "parley: warning: '\(shown)' applies to the current namespace, \(name); "
                    + "--ns selects one explicitly\n", to: STDERR_FILENO)
        }
        return "\(name)/\(resource)"
    }

    /// Creates a client that ignores `--token-file`, and uses this file instead.
    func client(
        _ environment: Environment, tokenFile: String?, waiting: Instant.TimeAmount = .zero
    ) throws(CommandFailure) -> ClusterClient<CurlTransport> {
        let nodes = try environment.endpoints(
            endpoints, namespace: namespace, tokenFile: tokenFile, timeout: timeout)
        let limit = try environment.requestTimeout(timeout)
        return ClusterClient(endpoints: nodes, timeout: limit + waiting, transport: CurlTransport())
    }
}

/// Runs `body` and converts its `ClientError` to a `CommandFailure`.
func withClientErrors<Result>(_ body: () throws(ClientError) -> Result) throws(CommandFailure) -> Result {
    do throws(ClientError) {
        return try body()
    } catch {
        throw CommandFailure(error)
    }
}

/// Returns the bytes of a key argument, which must not be empty.
func keyBytes(_ text: String) throws(CommandFailure) -> [UInt8] {
    guard !text.isEmpty else { throw .usage("the key is empty") }
    return text.rawBytes
}

/// Prints a response body with exactly one trailing line feed.
func printResponse(_ body: [UInt8]) { Terminal.write(withTrailingNewline(body)) }

/// Returns the bytes with exactly one trailing line feed.
func withTrailingNewline(_ bytes: [UInt8]) -> [UInt8] {
    var line = bytes
    while line.last == 10 { line.removeLast() }
    return line + [10]
}
