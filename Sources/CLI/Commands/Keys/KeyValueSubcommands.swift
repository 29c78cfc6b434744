public import ArgumentParser
import CLISupport
import Glibc
import JSON
public import ParleyClient
import Platform
import Primitives

struct Put: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "put", abstract: "Store a value under a key.",
        discussion: """
            The value is an argument, a file's contents (--file) or standard input (-). It is stored byte \
            for byte.

              parley put config/db host=db1
              parley put config/db --if-revision 2 host=db2
              tar c conf | parley put backup/conf - --if-absent
              parley put code --ttl 60s 1234
              parley put report --fence cron:17 done     only with the token of lock cron

            Without a condition or a fence, the write is retried on another node if the first does not \
            respond. An idempotency key ensures that it is applied once.

            Exits with 4 if the condition fails or a fencing token is not current, and with 5 if the \
            cluster is unavailable or the outcome is unknown. In the last case the value may or may not \
            have been stored.
            """)

    @Argument(help: "The key.") var key: String
    @Argument(help: "The value; - for standard input.") var value: String?
    @Option(help: ArgumentHelp("Read the value from this file.", valueName: "path")) var file: String?
    @Option(
        help: ArgumentHelp("Write only if the key was last changed at this revision.", valueName: "revision"))
    var ifRevision: UInt64?
    @Flag(help: "Write only if the key does not exist.") var ifAbsent = false
    @OptionGroup(title: "Lease") var lease: KeyLeaseOptions
    @OptionGroup(title: "Fences") var fences: FenceOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    /// The maximum value size to read; the server's limit is lower.
    private static let limit = 16 << 20

    func validate() throws {
        guard (value == nil) != (file == nil) else {
            throw ValidationError("give the value either as an argument, as - or with --file")
        }
        guard ifRevision == nil || !ifAbsent else {
            throw ValidationError("--if-revision and --if-absent exclude each other")
        }
        try lease.check()
    }

    func run() throws {
        let key = try keyBytes(key)
        var client = try connection.client()
        let value = try bytes()
        let condition = ifAbsent ? Condition.absent : ifRevision.map { .revision(Revision($0)) }
        let result = try withClientErrors { () throws(ClientError) in
            try client.put(key, value, if: condition, under: lease.choice, fences: fences.list)
        }
        if connection.json { return printResponse(result.body) }
        Terminal.line("\(result.created ? "created" : "changed") at revision \(result.revision)")
    }

    private func bytes() throws(CommandFailure) -> [UInt8] {
        if let value, value.hasPrefix("@"), access(String(value.dropFirst()), F_OK) == 0 {
            Terminal.write(
                "parley: warning: the value is stored as typed; to store the file, use --file\n",
                to: STDERR_FILENO)
        }
        if let value, value != "-" { return value.rawBytes }
        let name = file ?? "standard input"
        do throws(SystemError) {
            let bytes: [UInt8]?
            if let file {
                let descriptor = try openInput(file)
                bytes = try Terminal.readAll(descriptor.number, limit: Put.limit)
            } else {
                bytes = try Terminal.readAll(STDIN_FILENO, limit: Put.limit)
            }
            guard let bytes else { throw SystemError(code: EFBIG, call: "read") }
            return bytes
        } catch {
            throw CommandFailure(.failure, "cannot read the value from \(name): \(error.reason)")
        }
    }
}

struct Get: ClientCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "get", abstract: "Print the value of a key.",
        discussion: """
            The value is printed byte for byte; on a terminal a line feed is added if it has \
            none. Exits with 3 if there is no such key.
            """)

    @Argument(help: "The key.") var key: String
    @Option(help: ArgumentHelp("The read consistency: linearizable or stale.", valueName: "level"))
    var consistency = Consistency.linearizable
    @Option(help: ArgumentHelp("Read the value as of this revision.", valueName: "revision"))
    var revision: UInt64?
    @Option(
        help: ArgumentHelp(
            "Read the value as of this time, such as 2026-11-22T10:00:00Z.", valueName: "instant"))
    var at: String?
    @Flag(help: "Print revisions, version, size and lease instead of the value.") var meta = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard revision == nil || at == nil else {
            throw ValidationError("--revision and --at exclude each other")
        }
    }

    func perform() throws -> GetResult? {
        let key = try keyBytes(key)
        return try withClient { client in
            try client.get(
                key, consistency: consistency, at: revision.map(Revision.init), instant: at,
                metadata: meta || connection.json)
        }
    }

    func show(_ found: GetResult?) throws {
        guard let found else {
            throw CommandFailure(.notFound, "no such key: \(Terminal.printable(key.rawBytes))")
        }
        if connection.json { return printResponse(found.body) }
        if meta { return printMetadata(found) }
        Terminal.write(found.value)
        if Terminal.isInteractive && found.value.last != 10 { Terminal.line() }
    }

    private func printMetadata(_ found: GetResult) {
        var rows = [["key", Terminal.printable(key.rawBytes)]]
        for name in ["revision", "create_revision", "version", "size", "remaining_ms"] {
            if let number = found.metadata?.number(name) { rows.append([name, "\(number)"]) }
        }
        if let lease = found.metadata?.text("lease") {
            rows.append(["lease", Terminal.printable(lease.rawBytes)])
        }
        Terminal.write(Terminal.table(rows), to: STDOUT_FILENO)
    }
}

extension Consistency: ExpressibleByArgument {}

struct Delete: RequestCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete a key, or all keys with a prefix.",
        discussion: """
            Exits with 3 if there was no such key, and with 4 if the condition fails or a fencing token is \
            not current. With --prefix, prints the number of deleted keys, and exits with 0 even for none.
            """)

    @Argument(help: "The key.") var key: String?
    @Option(help: ArgumentHelp("Delete all keys with this prefix.", valueName: "text")) var prefix: String?
    @Flag(help: "With --prefix, only count the keys that you may read.") var dryRun: Bool = false
    @Option(
        help: ArgumentHelp("Delete only if the key was last changed at this revision.", valueName: "revision")
    )
    var ifRevision: UInt64?
    @OptionGroup(title: "Fences") var fences: FenceOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard (key == nil) != (prefix == nil) else {
            throw ValidationError("specify either a <key> or --prefix")
        }
        if dryRun, prefix == nil { throw ValidationError("--dry-run needs --prefix") }
        if prefix != nil, ifRevision != nil {
            throw ValidationError("--if-revision needs a key, not --prefix")
        }
    }

    func run() throws {
        if let key { try delete(try keyBytes(key)) } else { try show(perform()) }
    }

    /// The request for `--prefix`.
    func request() -> ParleyRequest {
        dryRun
            ? CountSubcommand.request(prefix: prefix ?? "")
            : ParleyRequest("DELETE", "/kv", query: queryItems(("prefix", prefix), ("fence", fences.list)))
    }

    func show(_ response: ParleyResponse) {
        summarize(response) { json in
            json.number(dryRun ? "count" : "deleted").map {
                (dryRun ? "would delete " : "deleted ") + formatCount(Int($0), "key")
            }
        }
    }

    private func delete(_ key: [UInt8]) throws {
        var client = try connection.client()
        let condition = ifRevision.map { Condition.revision(Revision($0)) }
        let result = try withClientErrors { () throws(ClientError) in
            try client.delete(key, if: condition, fences: fences.list)
        }
        if connection.json { printResponse(result.body) }
        guard result.count > 0 else {
            throw CommandFailure(.notFound, "no such key: \(Terminal.printable(key))")
        }
        if !connection.json { Terminal.line("deleted") }
    }
}

struct List: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List keys and their values.",
        discussion: """
            Prints one line for each key: the key, a tab and the value. Control characters and invalid \
            UTF-8 are escaped. With --json, prints one JSON object for each page. All pages show the same \
            revision.
            """)

    @Option(help: ArgumentHelp("Only keys with this prefix.", valueName: "text")) var prefix = ""
    @Flag(help: "Print only the keys.") var keys = false
    @Option(help: ArgumentHelp("The maximum number of keys.", valueName: "number")) var limit: Int?
    @Option(help: ArgumentHelp("The read consistency: linearizable or stale.", valueName: "level"))
    var consistency = Consistency.linearizable
    @OptionGroup(title: "Connection") var connection: ClientOptions

    private static let pageSize = 1000

    func validate() throws {
        if let limit, limit < 1 { throw ValidationError("--limit \(limit): it must be at least 1") }
    }

    func run() throws {
        var client = try connection.client()
        var remaining = limit ?? .max
        var cursor: String?
        repeat {
            let page = try withClientErrors { () throws(ClientError) in
                try client.list(
                    prefix: prefix.rawBytes, keysOnly: keys, limit: min(remaining, List.pageSize),
                    consistency: consistency, cursor: cursor)
            }
            remaining -= page.items.count
            cursor = page.next
            if connection.json { printResponse(page.body) } else { show(page.items) }
        } while cursor != nil && remaining > 0
        if cursor != nil { printWarning("more keys exist: raise or omit --limit") }
    }

    private func show(_ items: [ListedItem]) {
        var text = ""
        for item in items {
            text += Terminal.printable(item.key)
            if let value = item.value { text += "\t" + Terminal.printable(value) }
            text += "\n"
        }
        Terminal.write(text, to: STDOUT_FILENO)
    }
}
