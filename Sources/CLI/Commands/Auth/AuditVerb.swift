// Who changed what, and who was refused.

import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// What a node has written down of who asked it for what.
struct AuditVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Show who changed what, and who was refused.",
        discussion: """
              parley audit --user alice
              parley audit --follow --endpoints http://127.0.0.1:9001

            Each node has the requests that came to it: ask each of them. It keeps the newest in memory, and \
            all in the file of parley serve --audit-log.
            """)
    @Option(help: ArgumentHelp("Only what this user asked for.", valueName: "name")) var user: String?
    @Option(help: ArgumentHelp("The newest so many, up to 1000. (default: 100)", valueName: "number"))
    var max: Int?
    @Flag(help: "Go on with those that come.") var follow = false
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if let max, !(1...1_000 ~= max) { throw ValidationError("--max \(max): it must be from 1 to 1000") }
    }

    func run() throws {
        let call = Call("GET", "/audit", query: given(("user", user)))
        var newest = call
        newest.query += given(("max", max.map { "\($0)" }))
        guard follow else { return try list(newest, as: .audit, output, connection) }
        var client = try connection.client()
        let asked = newest
        let json = try calling { () throws(ClientError) in try client.succeed(asked).json() }
        let known = json.items("items") ?? []
        for record in known { show(record, connection, Self.line) }
        try readLog(
            call, after: known.last?.text("id"), most: .max, follows: true, connection, line: Self.line)
    }

    private static func line(_ text: (String) -> String) -> String {
        let about = ["method", "route", "name", "parameters", "items"].map(text).filter { $0 != "-" }
        return "\(text("time")) \(text("node")) \(text("user")) \(text("address")): "
            + "\(about.joined(separator: " ")): \(text("status")) \(text("problem"))"
    }
}
