public import ArgumentParser
import CLISupport
import Glibc
import JSON
public import ParleyClient
import Primitives

struct Watch: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "watch", abstract: "Show changes as they happen, or run a command for each.",
        discussion: """
            Prints one tab-separated line for each change: the revision, put or delete, the key and the \
            value. Control characters and invalid UTF-8 are escaped. With --json, prints the lines of GET \
            /watch unchanged.

              parley watch --prefix config/
              parley watch --key config/db --from 42 --max 1
              parley watch --prefix config/ -- sh -c 'echo "$PARLEY_KEY" && ./reload'

            A command is run for one change at a time. It gets the value on standard input, and \
            PARLEY_EVENT (put, delete or item), PARLEY_KEY and PARLEY_REVISION in its environment. If it \
            fails, the failure is reported and the watch continues.

            If a node fails, the watch resumes at the next endpoint. No change is skipped, and only the \
            changes of an interrupted revision are repeated. It reconnects until it is stopped, and \
            reports that on standard error. Exits with 1 if the next revision has been compacted or the data \
            has been replaced, and with 5 if no node responds at the start.
            """)

    @Option(help: "Watch this key.") var key: String?
    @Option(help: ArgumentHelp("Only keys with this prefix.", valueName: "text")) var prefix: String?
    @Option(
        help: ArgumentHelp(
            "Start at this revision, or at a position that --json has printed.", valueName: "revision"))
    var from: WatchPosition?
    @Flag(help: "Start with the current keys and values.") var snapshot = false
    @Option(help: ArgumentHelp("Only puts, or only deletions.", valueName: "put|delete")) var only: String?
    @Flag(help: "Omit the values.") var keys = false
    @Flag(help: "Also show the previous value.") var prev = false
    @Option(help: ArgumentHelp("Exit after this many revisions.", valueName: "number")) var max: Int?
    @Argument(parsing: .postTerminator, help: "The command to run for each change, after --.")
    var command: [String] = []
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard key == nil || prefix == nil else {
            throw ValidationError("--key and --prefix exclude each other")
        }
        guard from == nil || !snapshot else {
            throw ValidationError("--from and --snapshot exclude each other")
        }
        if from == .revision(0) { throw ValidationError("--from 0: revisions begin with 1") }
        if let max, max < 1 { throw ValidationError("--max \(max): it must be at least 1") }
        if let only, only != "put", only != "delete" {
            throw ValidationError("--only \(only): it must be put or delete")
        }
    }

    func run() throws {
        let client = try connection.client()
        let stream = ChangeStream(
            query, at: snapshot ? nil : from ?? .now, endpoints: client.endpoints, timeout: client.timeout)
        let runner = command.isEmpty ? nil : try ChangeRunner(command, endpoints: client.endpoints)
        var remaining = max ?? .max
        try withClientErrors { () throws(ClientError) in
            try stream.follow(pause: pauseBeforeReconnecting, reporting: reportConnection) { line in
                if let runner { runner.run(line.json) } else { show(line) }
                if line.json["events"] != nil, line.json["more"] == nil { remaining -= 1 }
                return remaining > 0
            }
        }
    }

    private var query: [(name: String, value: String?)] {
        var query: [(name: String, value: String?)] = []
        if let key { query.append(("key", key)) } else { query.append(("prefix", prefix ?? "")) }
        if let only { query.append(("only", only)) }
        if keys { query.append(("keys", nil)) }
        if prev { query.append(("prev", nil)) }
        return query
    }

    private func show(_ line: ChangeStream.Line) {
        if connection.json { return Terminal.write(line.bytes + [10]) }
        var text = ""
        let revision = line.json.number("revision") ?? 0
        for item in line.json["items"]?.elements ?? [] {
            text += "\(item.number("revision") ?? 0)\titem\(row(item))\n"
        }
        for event in line.json["events"]?.elements ?? [] {
            text += "\(revision)\t\(event.text("type") ?? "?")\(row(event))"
            if prev, let before = event["prev"] { text += "\tbefore: \(value(before) ?? "")" }
            text += "\n"
        }
        if !text.isEmpty { Terminal.write(text, to: STDOUT_FILENO) }
    }

    private func row(_ item: JSONValue) -> String {
        let key = item.bytes("key").map { Terminal.printable($0) } ?? "?"
        return "\t" + key + (value(item).map { "\t" + $0 } ?? "")
    }

    private func value(_ item: JSONValue) -> String? { item.bytes("value").map { Terminal.printable($0) } }
}

extension WatchPosition: ExpressibleByArgument {
    /// Parses a revision or a position.
    public init?(argument: String) {
        let isPosition: Bool = argument.hasPrefix("p") || argument.hasPrefix("0") && UInt64(argument) ?? 0 > 0
        guard let position = isPosition ? .shards(argument) : UInt64(argument).map(Self.revision) else {
            return nil
        }
        self = position
    }
}
