// What a node writes down line by line, as a client reads it and goes on with what comes.

import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// Prints the lines that a call gives, after one of them if `after` names it, and goes on with those that
/// come if `follows` says so. `line` makes text of one; it is given the line's members, ready for a terminal.
func readLog(
    _ call: Call, after: String?, most: Int, follows: Bool, _ connection: ClientOptions,
    line: ((String) -> String) -> String
) throws(CommandFailure) {
    var client = try connection.client(waiting: .seconds(20))
    var poller = try LongPoller(connection)
    var (last, left) = (after, most)
    while left > 0 {
        // What there is; then, if that is nothing, what comes next.
        var found: [JSONValue] = []
        for (most, wait) in [(min(left, 500), "0s"), (1, LongPoller.waitParameter)] where found.isEmpty {
            guard wait == "0s" || follows else { return }
            var part = call
            part.query += given(("max", "\(most)"), ("wait", wait), ("after", last))
            let asked = part
            let body =
                follows
                ? try poller.poll(asked).body
                : try calling { () throws(ClientError) in try client.succeed(asked).body }
            found = body.split(separator: 10).compactMap { try? JSONValue(parsing: Array($0)) }
                .filter { $0["hb"] == nil }
        }
        for record in found {
            show(record, connection, line)
            guard let id = record.text("id") else { continue }
            last = id
            left -= 1
        }
    }
}

/// Prints a line that a node has written down.
func show(_ record: JSONValue, _ connection: ClientOptions, _ line: ((String) -> String) -> String) {
    if connection.json { return Terminal.write(record.serialized(pretty: false) + [10]) }
    guard record["missed"] == nil else {
        let text = "(some were missed: the node has forgotten them, or is a new process)\n"
        return Terminal.write(text, to: STDOUT_FILENO)
    }
    let table = Table(noun: "", columns: [])
    Terminal.write(line { table.cell(record, $0) } + "\n", to: STDOUT_FILENO)
}
