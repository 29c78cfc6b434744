import ArgumentParser
import CLISupport
import EtcdMigration
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

struct Export: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export keys and values to a file that import can read, or to an etcd cluster.",
        discussion: """
              parley export backup.ndjson
              parley export --prefix config/ | gzip >config.ndjson.gz
              parley export --at 2026-11-22T10:00:00Z earlier.ndjson
              parley export --to-etcd http://10.0.0.9:2379 --follow

            Writes one line of JSON for each key, all from the same revision. Keys with a lease include \
            its remaining time, which import restores. The file appears once it is complete.

            --to-etcd copies the keys, leases, roles and users of a namespace that has an etcd port into \
            an empty etcd cluster.
            """)

    @Argument(help: "The output file; - or omitted for standard output.") var file = "-"
    @Option(help: ArgumentHelp("Only keys with this prefix.", valueName: "text")) var prefix = ""
    @Option(
        help: ArgumentHelp(
            "Export the keys as they were at this time or revision. Shards have no common revision.",
            valueName: "time|revision"))
    var at: String?
    @Option(help: ArgumentHelp("The client URLs of the etcd cluster to fill.", valueName: "url,…"))
    var toEtcd: String?
    @OptionGroup(title: "Migration") var migration: MigrationOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard toEtcd != nil else { return try migration.requireUnused(without: "--to-etcd") }
        guard file == "-", prefix.isEmpty, at == nil else {
            throw ValidationError("--to-etcd takes no file, no --prefix and no --at")
        }
    }

    func run() throws {
        if let toEtcd { return try migration.run(.toEtcd, toEtcd, connection) }
        var export = ExportRun(
            client: try connection.client(), prefix: prefix, at: at.map { HistoryOption("--at", $0) })
        if OutputFile.isStandardOutput(file) {
            FilePermissions.closeToOthers(descriptor: STDOUT_FILENO)
            return try export.run { Terminal.write($0) }
        }
        let context = "cannot write \(Terminal.printable(file.rawBytes))"
        var output = try withSystemErrors(context) { () throws(SystemError) in try OutputFile(file) }
        try export.run { bytes throws(CommandFailure) in
            try withSystemErrors(context) { () throws(SystemError) in try output.write(bytes) }
        }
        try withSystemErrors(context) { () throws(SystemError) in try output.finish() }
        // The shards of a namespace have no common revision.
        if connection.json {
            let revision = export.revision.map { ",\"revision\":\($0)" } ?? ""
            printResponse(Array("{\"keys\":\(export.count)\(revision)}".utf8))
        } else {
            Terminal.line(
                formatCount(export.count, "key") + (export.revision.map { " as of revision \($0)" } ?? ""))
        }
    }
}

/// Reads all keys page by page, through any available node.
private struct ExportRun {
    private var client: ClusterClient<CurlTransport>
    private let prefix: String
    private let at: HistoryOption?
    private(set) var count = 0
    private(set) var revision: UInt64?
    private var progress = ProgressReporter()

    init(client: ClusterClient<CurlTransport>, prefix: String, at: HistoryOption?) {
        self.client = client
        self.prefix = prefix
        self.at = at
    }

    private var atQuery: [(name: String, value: String?)] {
        at.map { [($0.isRevision ? "rev" : "at", $0.text)] } ?? []
    }

    mutating func run(_ write: ([UInt8]) throws(CommandFailure) -> Void) throws(CommandFailure) {
        var pages: KeyPages = KeyPages("/kv", query: [("prefix", prefix)], start: atQuery, point: at)
        var total: Int?
        defer { progress.finish() }
        while let page = try pages.next(from: &client) {
            revision = page.revision ?? revision
            var lines: [UInt8] = []
            for row in page.items { lines += row.serialized() + [10] }
            count += page.items.count
            try write(lines)
            // Counting all keys costs an extra request, so do it only when the progress line needs the total.
            if total == nil, progress.isDue { total = countAll() }
            progress.show("exported", count, of: total, "keys")
        }
    }

    /// Returns the number of keys, from a stale read; 0 if the request fails.
    private mutating func countAll() -> Int {
        let query: [(name: String, value: String?)] =
            [("prefix", prefix), ("count", nil), ("consistency", "stale")] + atQuery
        let response = try? client.sendChecked(ParleyRequest("GET", "/kv", query: query)).json()
        return Int(response?.number("count") ?? 0)
    }
}
