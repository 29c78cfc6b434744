import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// Writes keys and values into a file.
struct Export: ParsableCommand, TakesBytes {
    static let configuration = CommandConfiguration(
        abstract: "Write keys and values into a file, as import takes them.",
        discussion: """
              parley export backup.ndjson
              parley export --prefix config/ | gzip >config.ndjson.gz

            One line of JSON for each key, all as they were at one revision. Keys that end with a lease have \
            its time, and get it again from import. The file gets its name when it is whole.
            """)

    @Argument(help: "The file; - or nothing for standard output.") var file = "-"
    @Option(help: ArgumentHelp("Only keys that begin with this.", valueName: "text")) var prefix = ""
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var export = ExportRun(client: try connection.client(), prefix: prefix.rawBytes)
        if OutputFile.isStandardOutput(file) {
            FilePermissions.closeToOthers(descriptor: STDOUT_FILENO)
            return try export.run { Terminal.write($0) }
        }
        let purpose = "cannot write \(Terminal.printable(file.rawBytes))"
        var output = try system(purpose) { () throws(SystemError) in try OutputFile(file) }
        try export.run { bytes throws(CommandFailure) in
            try system(purpose) { () throws(SystemError) in try output.write(bytes) }
        }
        try system(purpose) { () throws(SystemError) in try output.finish() }
        if connection.json {
            printAnswer(Array("{\"keys\":\(export.count),\"revision\":\(export.revision)}".utf8))
        } else {
            Terminal.line("\(export.count) keys as of revision \(export.revision)")
        }
    }
}

/// Goes through all keys, page by page, at whichever node answers.
private struct ExportRun {
    /// About so many bytes are asked for at a time.
    private static let pageBytes = 4 << 20

    var client: ClusterClient<CurlTransport>
    let prefix: [UInt8]
    private(set) var count = 0
    private(set) var revision: Revision = .zero
    private var progress = Progress()

    init(client: ClusterClient<CurlTransport>, prefix: [UInt8]) {
        self.client = client
        self.prefix = prefix
    }

    mutating func run(_ write: ([UInt8]) throws(CommandFailure) -> Void) throws(CommandFailure) {
        var (cursor, limit): (String?, Int) = (nil, 100)
        var total: Int?
        defer { progress.end() }
        repeat {
            let page = try calling { () throws(ClientError) in
                try client.list(prefix: prefix, limit: limit, cursor: cursor)
            }
            revision = page.revision ?? revision
            var lines: [UInt8] = []
            for row in page.rows { lines += row.serialized() + [10] }
            count += page.rows.count
            try write(lines)
            // Only if somebody is to see it.
            if total == nil, progress.isDue { total = countAll() }
            progress.show("exported", count, of: total, "keys")
            cursor = page.items.isEmpty ? nil : page.next
            limit = min(10_000, max(1, Self.pageBytes / max(1, page.body.count / max(1, page.rows.count))))
        } while cursor != nil
    }

    /// How many keys there are by now, on any node; 0 if that can't be learnt.
    private mutating func countAll() -> Int {
        let query = "?prefix=\(percentEncoded(prefix))&count&consistency=stale"
        let answer = try? client.succeed(Call("GET", "/kv" + query)).json()
        return Int(answer?.number("count") ?? 0)
    }
}
