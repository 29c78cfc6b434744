import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// Shows a node's audit log.
struct AuditSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Show the audit log of changes and rejected requests.",
        discussion: """
              parley audit --user alice
              parley audit --follow --endpoints http://127.0.0.1:9001

            Each node records only the requests that it received, so query every node. It keeps the newest \
            records in memory, and all of them in the file set by parley serve --audit-log.
            """)
    @Option(help: ArgumentHelp("Only this user's requests.", valueName: "name")) var user: String?
    @Option(
        help: ArgumentHelp(
            "The number of newest records to show, up to 1000. (default: 100)", valueName: "number"))
    var max: Int?
    @Flag(help: "Keep printing new records.") var follow = false
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if let max, !(1...1_000 ~= max) { throw ValidationError("--max \(max): it must be from 1 to 1000") }
    }

    func run() throws {
        let request = ParleyRequest("GET", "/audit", query: queryItems(("user", user)))
        var newest = request
        newest.query += queryItems(("max", max.map { "\($0)" }))
        guard follow else {
            return try list(newest, as: .audit, output, connection, maxItems: (max ?? 100, "--max"))
        }
        var client = try connection.client()
        let sentRequest = newest
        let json = try withClientErrors { () throws(ClientError) in try client.sendChecked(sentRequest).json()
        }
        let records = json.items("items") ?? []
        for record in records { show(record, connection, Self.line) }
        try readLog(
            request, after: records.last?.text("id"), limit: .max, follows: true, connection, line: Self.line)
    }

    private static func line(_ text: (String) -> String) -> String {
        let details = ["method", "route", "name", "parameters", "items"].map(text).filter { $0 != "-" }
        return "\(text("time")) \(text("node")) \(text("user")) \(text("address")): "
            + "\(details.joined(separator: " ")): \(text("status")) \(text("problem"))"
    }
}
