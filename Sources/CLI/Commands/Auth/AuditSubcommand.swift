import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// Shows the audit records of all nodes.
struct AuditSubcommand: ListCommand {
    private static let pollMicroseconds: UInt32 = 500_000

    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Show the audit log of changes and rejected requests.",
        discussion: """
              parley audit --user alice
              parley audit --key app/db
              parley audit --follow

            The records of all nodes are listed in time order. Each node keeps its newest records in memory, \
            and all of them in the file set by parley serve --audit-log.
            """)
    static let table: Table = Table(
        noun: "request",
        columns: [
            ("TIME", "time"), ("NODE", "node"), ("USER", "user"), ("FROM", "address"),
            ("NAMESPACE", "namespace"), ("METHOD", "method"), ("ROUTE", "route"), ("NAME", "name"),
            ("PREFIX", "parameters.prefix"), ("REVISION", "revision"), ("STATUS", "status"),
            ("PROBLEM", "problem"), ("UNSURE", "keys_unknown"), ("ITEMS", "items"),
        ], state: "status", paging: .none)
    @Option(help: ArgumentHelp("Only this user's requests.", valueName: "name")) var user: String?
    @Option(help: ArgumentHelp("Only the requests that changed this key.", valueName: "key")) var key: String?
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

    var maxItems: (count: Int, option: String)? { (max ?? 100, "--max") }

    func request() throws -> ParleyRequest {
        var request: ParleyRequest = ParleyRequest("GET", "/audit", query: queryItems(("user", user)))
        if let key {
            let namespace: String = try connection.client().endpoints.first?.namespace ?? "default"
            request.query += queryItems(("key", key), ("ns", namespace))
        }
        request.query += queryItems(("max", max.map { "\($0)" }))
        return request
    }

    func run() throws {
        if follow { return try followRecords() }
        // The key is read first, so that a concurrent write does not look unrecorded.
        let state: ParleyResponse? = try user == nil ? key.flatMap(state(of:)) : nil
        let listing: Listing = try perform()
        show(listing)
        if key != nil, user == nil, let gap = Self.gap(in: listing, state) { printWarning(gap) }
    }

    private func followRecords() throws {
        var page: ParleyRequest = try request()
        let filters: [(name: String, value: String?)] = page.query.filter { $0.name != "max" }
        var poller: LongPoller = try LongPoller(connection)
        var missing: [String] = []
        while true {
            let response: ParleyResponse = try poller.poll(page)
            let json: JSONValue = try withClientErrors { () throws(ClientError) in try response.json() }
            guard let cursor = json.text("cursor") else {
                throw CommandFailure(.unavailable, "the node is too old to merge the audit records of others")
            }
            for text in json.missingNodes where !missing.contains(text) { printWarning(text) }
            missing = json.missingNodes
            if json["missed"] != nil {
                printRecord(.object([.init("missed", .bool(true))]), connection, Self.line)
            }
            for record in json.items("items") ?? [] { printRecord(record, connection, Self.line) }
            page.query = filters + queryItems(("max", "1000"), ("cursor", cursor))
            if json["more"] == nil { usleep(Self.pollMicroseconds) }
        }
    }

    private func state(of key: String) throws -> ParleyResponse? {
        var client: ClusterClient<CurlTransport> = try connection.client()
        return try? client.perform(ParleyRequest("GET", ParleyRequest.keyPath(Array(key.utf8))))
    }

    /// Says so if the records do not account for the key's current state. The console has the same rule.
    private static func gap(in listing: Listing, _ state: ParleyResponse?) -> String? {
        let records: [JSONValue] = listing.items
        let isRestored: Bool = records.last?.text("route")?.hasPrefix("/ns/{namespace}/") == true
        if state?.status == 404 {
            guard let last = records.last, last.text("method") != "DELETE",
                last.text("route")?.hasPrefix("/ns/") != true
            else { return nil }
            return "the key is gone: unless the last request deleted it, it has expired, or the list lacks "
                + "its deletion"
        }
        guard let revision = state?.header("etag").flatMap({ UInt64($0.filter(\.isNumber)) }) else {
            return "the list may lack the last change: the key can't be read to check that"
        }
        let revisions: [UInt64] = records.map { $0["revision"]?.unsigned ?? 0 }
        guard isRestored ? !revisions.contains(revision) : revisions.last ?? 0 < revision else { return nil }
        let removed: [String] = listing["removed"]?.elements?.compactMap(\.string) ?? []
        return "the list is incomplete: no record has the key's last change, at revision \(revision); "
            + "a node loses its records when it restarts or is removed"
            + (removed.isEmpty ? "" : " (removed: \(removed.suffix(5).joined(separator: ", ")))")
    }

    /// Says how far back the records of every node reach.
    func footer(of listing: Listing) -> String {
        let nodes: [JSONValue] = listing["nodes"]?.elements ?? []
        guard let node = nodes.max(by: { $0.text("since") ?? "" < $1.text("since") ?? "" }),
            let since = node.text("since"), let name = node.text("name")
        else { return "" }
        let cause: String =
            switch node.text("cause") {
            case "start": "started then"
            case "overflow": "has discarded older ones"
            default: "has more than fit in one list"
            }
        return Terminal.printable("records before \(since) may be missing: \(name) \(cause)".rawBytes) + "\n"
    }

    private static func line(_ text: (String) -> String) -> String {
        let details = ["namespace", "method", "route", "name", "parameters", "items"].map(text).filter {
            $0 != "-"
        }
        return "\(text("time")) \(text("node")) \(text("user")) \(text("address")): "
            + "\(details.joined(separator: " ")): \(text("status")) \(text("problem"))"
    }
}
