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
    var position: String?
    var hasMissed: Bool = false
    // Fetch the existing records; if there are none, wait for the next one.
    var waits: Bool = false
    while remaining > 0 {
        var page: ParleyRequest = request
        page.query += queryItems(
            ("max", "\(waits ? 1 : min(remaining, 500))"), ("wait", waits ? LongPoller.waitParameter : "0s"),
            position == nil ? ("after", last) : ("from", position))
        let body: [UInt8]
        do throws(CommandFailure) {
            body =
                follows
                ? try poller.poll(page).body
                : try withClientErrors { [page] () throws(ClientError) in try client.sendChecked(page).body }
        } catch {
            // If the position was not the cause, the next request fails as well.
            guard position.take() != nil else { throw error }
            hasMissed = true
            continue
        }
        let lines: [JSONValue] = body.split(separator: 10).compactMap { try? JSONValue(parsing: Array($0)) }
        if lines.first?["missed"] != nil { (hasMissed, last) = (true, nil) }
        if exchange(&hasMissed, with: false) {
            printRecord(.object([.init("missed", .bool(true))]), connection, line)
        }
        let before: Int = remaining
        for record in lines {
            position = record.text("position") ?? position
            guard let id = record.text("id") else { continue }
            printRecord(record, connection, line)
            last = id
            remaining -= 1
        }
        let error: JSONValue? = lines.last?["error"]
        // The next request reports a gap.
        if error?.number("status") == 410 { continue }
        if !follows, error != nil || lines.last?["bye"] != nil {
            throw CommandFailure(.unavailable, error?.text("detail") ?? "the node is stopping")
        }
        waits = remaining == before
        if waits, !follows { return }
    }
}

/// Prints one log record.
func printRecord(_ record: JSONValue, _ connection: ClientOptions, _ line: ((String) -> String) -> String) {
    if connection.json { return Terminal.write(record.serialized(pretty: false) + [10]) }
    guard record["missed"] == nil else {
        let text = "(some records were missed: the node has discarded them or has restarted)\n"
        return Terminal.write(text, to: STDOUT_FILENO)
    }
    let table = Table(noun: "", columns: [])
    Terminal.write(line { table.cell(record, $0) } + "\n", to: STDOUT_FILENO)
}
