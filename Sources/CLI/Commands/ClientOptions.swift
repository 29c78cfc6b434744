import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Primitives
import Synchronization

/// What every command that talks to a cluster takes.
package struct ClientOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The nodes to ask, in this order, until one can. Environment: "
                + "PARLEY_ENDPOINTS. (default: http://127.0.0.1:7071)",
            valueName: "url,…"))
    var endpoints: String?

    @Option(
        help: ArgumentHelp(
            "How long to wait in all. Environment: PARLEY_TIMEOUT. (default: 5s)", valueName: "time"))
    var timeout: TimeSpan?

    @OptionGroup var encryption: TLSOptions

    @Option(
        help: ArgumentHelp(
            "The file with the access token; it is read again when it changes. Environment: "
                + "PARLEY_TOKEN_FILE, or PARLEY_AUTH_TOKEN with the token itself.", valueName: "file"))
    var tokenFile: String?

    @Flag(help: "Print the node's answer as JSON.")
    var json = false

    package init() {}

    /// Warns of credentials that contradict each other.
    package func validate() {
        guard tokenFile == nil, let conflict = Environment.process.credentialConflict,
            !Self.hasWarned.exchange(true, ordering: .relaxed)
        else { return }
        Terminal.write("parley: warning: \(conflict)\n", to: STDERR_FILENO)
    }

    /// The argument parser may validate the same options more than once.
    private static let hasWarned = Atomic(false)

    /// A client as the options and the environment say, whose calls may take longer by what they wait for
    /// others.
    func client(
        _ environment: Environment = .process, waiting: Instant.Span = .zero
    ) throws(CommandFailure) -> ClusterClient<CurlTransport> {
        let nodes = try environment.endpoints(endpoints, tokenFile: tokenFile)
        let limit = try environment.value(timeout, "PARLEY_TIMEOUT")?.span ?? .seconds(5)
        guard limit > .zero else { throw .usage("--timeout must be more than nothing") }
        return ClusterClient(endpoints: nodes, timeout: limit + waiting, carrier: CurlTransport())
    }
}

/// Runs a client's call and turns its error into the program's.
func calling<Result>(_ body: () throws(ClientError) -> Result) throws(CommandFailure) -> Result {
    do throws(ClientError) {
        return try body()
    } catch {
        throw CommandFailure(error)
    }
}

/// A key as the command line gives it.
func keyBytes(_ text: String) throws(CommandFailure) -> [UInt8] {
    guard !text.isEmpty else { throw .usage("the key is empty") }
    return text.rawBytes
}

/// Prints an answer's body with exactly one line feed at its end.
func printAnswer(_ body: [UInt8]) { Terminal.write(withLineEnd(body)) }

/// Bytes with exactly one line feed at their end.
func withLineEnd(_ bytes: [UInt8]) -> [UInt8] {
    var line = bytes
    while line.last == 10 { line.removeLast() }
    return line + [10]
}
