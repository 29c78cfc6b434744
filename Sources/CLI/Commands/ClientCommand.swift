// The forms of the commands that ask the cluster once. Such a command declares its configuration, its
// arguments and its request, and replaces only the steps that are particular to it. One that has
// further modes, such as `--follow`, chooses among them in its own `run()`.

import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// A command that asks the cluster, and prints the response.
///
/// Most commands adopt ``RequestCommand`` or ``ListCommand``, which supply both steps.
protocol ClientCommand: ParsableCommand {
    associatedtype Response

    var connection: ClientOptions { get }
    /// The time for which the request may block on the node. It is added to the timeout.
    var waiting: Instant.TimeAmount { get }

    func perform() throws -> Response
    func show(_ response: Response) throws
}

extension ClientCommand {
    var waiting: Instant.TimeAmount { .zero }

    func run() throws { try show(perform()) }

    /// Runs `body` with a new client, and converts its `ClientError` to a `CommandFailure`.
    func withClient(_ body: (inout ClusterClient<CurlTransport>) throws -> Response) throws -> Response {
        var client: ClusterClient<CurlTransport> = try connection.client(waiting: waiting)
        do { return try body(&client) } catch let error as ClientError { throw CommandFailure(error) }
    }
}

/// A command that sends one request and prints the node's JSON, as `show` and `delete` do.
protocol RequestCommand: ClientCommand where Response == ParleyResponse {
    func request() throws -> ParleyRequest
}

extension RequestCommand {
    func perform() throws -> ParleyResponse { try connection.send(request(), waiting: waiting) }

    func show(_ response: ParleyResponse) { printWithWarning(response) }

    /// Prints one line, or the response with `--json` or if there is no such line.
    func summarize(_ response: ParleyResponse, _ summary: (JSONValue) -> String?) {
        guard !connection.json, let line = (try? response.json()).flatMap(summary) else {
            return printResponse(response.body)
        }
        Terminal.line(line)
    }
}

/// Turns `set` into `create`.
struct CreationOptions: ParsableArguments {
    @Flag(help: "Exit with 4 if it already exists. The verb create implies this.")
    var ifAbsent: Bool = false
}

/// A command whose PUT creates or changes a named resource.
protocol SetCommand: RequestCommand {
    var name: String { get }
    var creation: CreationOptions { get }
}

extension SetCommand {
    func perform() throws -> ParleyResponse {
        var put: ParleyRequest = try request()
        if creation.ifAbsent { put.headers.append(("If-None-Match", "*")) }
        do throws(CommandFailure) { return try connection.send(put, waiting: waiting) } catch {
            guard creation.ifAbsent, error.code == .preconditionFailed else { throw error }
            let shown: String = Terminal.printable(name.rawBytes)
            throw CommandFailure(.preconditionFailed, "'\(shown)' already exists: use set to change it")
        }
    }
}
