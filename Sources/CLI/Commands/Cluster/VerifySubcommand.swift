import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// Compares the replicas' states.
struct VerifySubcommand: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Check that all members hold the same state.",
        discussion: """
            Every member hashes its state at the same log index. A member that differs from the majority \
            is taken out of service, as it is by the comparisons that run in the background. Needs the \
            admin permission on the cluster.

            Exits with 0 if all members agree, with 1 if one has diverged, and with 5 if one could not be \
            verified. With --json, prints the response of GET /verify.
            """)

    @OptionGroup(title: "Connection") var connection: ClientOptions

    /// Hashing a large state takes a while. Unless `--timeout` is given, wait long enough for the node's own
    /// time limit to apply.
    var waiting: Instant.TimeAmount { connection.timeout == nil ? .seconds(60) : .zero }

    func request() -> ParleyRequest { ParleyRequest("GET", "/verify") }

    func show(_ response: ParleyResponse) throws {
        guard let body = try? JSONValue(parsing: response.body), let result = body["result"]?.string,
            let detail = body["detail"]?.string, let members = body["members"]?.elements
        else { throw CommandFailure(.failure, "the response to GET /verify is malformed") }
        if connection.json { printResponse(response.body) } else { printTable(members) }
        let line = Terminal.printable(detail.rawBytes)
        guard result == "consistent" else {
            throw CommandFailure(result == "incomplete" ? .unavailable : .failure, line)
        }
        if !connection.json { Terminal.line(line) }
    }

    private func printTable(_ members: [JSONValue]) {
        let fields = ["name", "index", "digest", "status"]
        let cells = members.map { member in
            fields.map { field in
                guard let value = member[field] else { return "-" }
                return Terminal.printable(value.string?.rawBytes ?? value.serialized())
            }
        }
        Terminal.write(Terminal.table([fields.map { $0.uppercased() }] + cells).rawBytes)
    }
}
