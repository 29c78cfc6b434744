// Reads and follows a node's line-oriented logs.

import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// Prints the log records after the ID `after`, and keeps polling for more if `follows` is set. `line`
/// formats one record; its argument looks up a field by name and escapes the value.
func readLog(
    _ request: ParleyRequest, after: String?, limit: Int, follows: Bool, _ connection: ClientOptions,
    line: ((String) -> String) -> String
) throws(CommandFailure) {
    var client = try connection.client(waiting: .seconds(20))
    var poller = try LongPoller(connection)
    var (last, remaining) = (after, limit)
    while remaining > 0 {
        // Fetch the existing records; if there are none, wait for the next one.
        var records: [JSONValue] = []
        for (limit, wait) in [(min(remaining, 500), "0s"), (1, LongPoller.waitParameter)]
        where records.isEmpty {
            guard wait == "0s" || follows else { return }
            var page = request
            page.query += queryItems(("max", "\(limit)"), ("wait", wait), ("after", last))
            let sentRequest = page
            let body =
                follows
                ? try poller.poll(sentRequest).body
                : try withClientErrors { () throws(ClientError) in try client.sendChecked(sentRequest).body }
            records = body.split(separator: 10).compactMap { try? JSONValue(parsing: Array($0)) }
                .filter { $0["hb"] == nil }
        }
        for record in records {
            show(record, connection, line)
            guard let id = record.text("id") else { continue }
            last = id
            remaining -= 1
        }
    }
}

/// Prints one log record.
func show(_ record: JSONValue, _ connection: ClientOptions, _ line: ((String) -> String) -> String) {
    if connection.json { return Terminal.write(record.serialized(pretty: false) + [10]) }
    guard record["missed"] == nil else {
        let text = "(some records were missed: the node has discarded them or has restarted)\n"
        return Terminal.write(text, to: STDOUT_FILENO)
    }
    let table = Table(noun: "", columns: [])
    Terminal.write(line { table.cell(record, $0) } + "\n", to: STDOUT_FILENO)
}
