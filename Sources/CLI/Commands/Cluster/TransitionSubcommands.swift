import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct SpecSubcommand: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "spec",
        abstract: "Show the states, transitions and messages of the distributed algorithms that Parley uses.",
        discussion: """
              parley spec
              parley spec raft

            The specification is generated from the types that the running code uses. With --json, prints \
            the response of GET /spec.
            """)
    @Argument(help: "Show only this algorithm, such as raft.") var algorithm: String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest {
        ParleyRequest("GET", algorithm.map { "/spec/\(percentEncoded($0.rawBytes))" } ?? "/spec")
    }

    func show(_ response: ParleyResponse) {
        if connection.json { return printWithWarning(response) }
        guard let json = try? JSONValue(parsing: response.body) else { return Terminal.write(response.body) }
        let texts = (json["items"]?.elements ?? [json]).map(Self.text)
        Terminal.write(texts.joined(separator: "\n"), to: STDOUT_FILENO)
    }

    private static func text(_ algorithm: JSONValue) -> String {
        var text = "\(algorithm.text("name") ?? ""): \(algorithm.text("title") ?? "")\n"
        text += "  state of \(algorithm.text("subject") ?? "") (\(algorithm.text("source") ?? ""))\n"
        let states = algorithm["states"]?.elements ?? []
        let steps = algorithm["transitions"]?.elements ?? []
        let messages = algorithm["messages"]?.elements ?? []
        func width(_ rows: [JSONValue], _ name: String) -> Int {
            rows.map { ($0.text(name) ?? "").utf8.count }.max() ?? 0
        }
        func cell(_ row: JSONValue, _ name: String, _ width: Int) -> String {
            let text = row.text(name) ?? ""
            return text + String(repeating: " ", count: max(0, width - text.utf8.count))
        }
        for state in states {
            let mark = state["initial"] == .bool(true) ? "*" : " "
            text +=
                "  \(mark) \(cell(state, "name", width(states, "name")))  \(state.text("meaning") ?? "")\n"
        }
        for step in steps {
            let (from, to) = (cell(step, "from", width(steps, "from")), cell(step, "to", width(steps, "to")))
            let cause = cell(step, "cause", width(steps, "cause"))
            text += "    \(from) -> \(to)  \(cause)  \(step.text("guard") ?? "")\n"
        }
        for message in messages {
            let name = cell(message, "name", width(messages, "name"))
            text += "  > \(name)  \(message.text("meaning") ?? "")\n"
        }
        return text
    }
}

struct TransitionsSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transitions",
        abstract: "Show a node's state transitions and their causes.",
        discussion: """
              parley transitions --algorithm raft
              parley transitions --follow --endpoints http://127.0.0.1:9001

            Covers roles, terms, suspicions, links, clocks, leases, locks, elections, semaphores and tasks; \
            parley spec explains them. Each node keeps its own log. With --json, prints the lines of GET \
            /transitions unchanged.
            """)
    @Option(help: "Only transitions of this algorithm, such as raft.") var algorithm: String?
    @Option(help: "Only transitions of this node, lease, lock or task.") var subject: String?
    @Option(help: ArgumentHelp("Only transitions after the one with this id.", valueName: "id")) var after:
        String?
    @Option(help: ArgumentHelp("Exit after this many transitions.", valueName: "number")) var max: Int?
    @Flag(help: "Keep printing new transitions.") var follow = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if let max, max < 1 { throw ValidationError("--max \(max): it must be at least 1") }
    }

    func run() throws {
        let request = ParleyRequest(
            "GET", "/transitions", query: queryItems(("algorithm", algorithm), ("subject", subject)))
        try readLog(request, after: after, limit: max ?? .max, follows: follow, connection) { text in
            "\(text("time")) \(text("node")) \(text("algorithm")) \(text("subject")): "
                + "\(text("from")) -> \(text("to")), \(text("reason"))"
        }
    }
}
