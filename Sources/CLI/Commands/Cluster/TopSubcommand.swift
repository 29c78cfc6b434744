import ArgumentParser
import CLISupport
import ParleyClient
import Primitives

struct TopSubcommand: ListCommand {
    enum Grouping: String, CaseIterable, ExpressibleByArgument { case source, namespace, prefix }

    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "top", abstract: "Show which clients cause a node's load.",
        discussion: """
            Covers the last 5 to 10 seconds on the first node of --endpoints that responds. Administrators \
            of the cluster see all clients, and other users see only themselves. All namespaces are shown, \
            whatever --ns says.
            """)
    static let table: Table = Table(noun: "row", columns: [], paging: .none)

    @Option(help: "What a row stands for. A source is a user or an address.") var by: Grouping = .source
    @Option(help: "The maximum number of rows.") var limit: Int = 20
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    var columns: [(title: String, path: String)] {
        var columns: [(title: String, path: String)] = [("NAMESPACE", "namespace")]
        if by == .source { columns += [("USER", "user"), ("ADDRESS", "address")] }
        columns.append(("CPU%", "cpu_percent"))
        if by != .prefix {
            columns += [
                ("REQUESTS/S", "requests_per_s"), ("REJECTED/S", "rejected_per_s"), ("WAITING", "waiting"),
                ("LONGEST WAIT", "longest_wait_ms"),
            ]
        }
        columns.append(("PREFIX", "prefix"))
        return columns
    }
    var maxItems: (count: Int, option: String)? { (limit, "--limit") }

    func request() throws -> ParleyRequest {
        guard limit > 0 else { throw CommandFailure.usage("--limit must be at least 1") }
        return ParleyRequest("GET", "/top", query: queryItems(("by", by.rawValue), ("limit", String(limit))))
    }
}
