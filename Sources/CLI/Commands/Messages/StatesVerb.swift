// Code shared by `parley lock watch` and `parley elect watch`.

import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

let watchDiscussion = """
    Each line is the current state as JSON. If a node fails, the watch resumes at the next endpoint with \
    the state at that time: intermediate states may be skipped, but the latest is always printed. It \
    reconnects until it is stopped, and exits with 5 only if no node responds at the start.
    """

/// Rejects a `--max` below 1.
func checkStates(_ most: Int?) throws {
    if let most, most < 1 { throw ValidationError("--max \(most): it must be at least 1") }
}

/// Prints the states of a lock or an election as they change.
func followStates(
    _ kind: SeatKind, _ name: String, _ most: Int?, _ connection: ClientOptions
) throws {
    let client = try connection.client()
    let stream = ChangeStream(statesOf: kind, name, endpoints: client.endpoints, timeout: client.timeout)
    var left = most ?? .max
    var last: [UInt8] = []
    try calling { () throws(ClientError) in
        try stream.follow(pause: pauseBeforeReconnecting, reporting: reportConnection) { line in
            // Skip heartbeats, and an unchanged state at the start of a new stream.
            guard line.json["name"] != nil, line.bytes != last else { return true }
            last = line.bytes
            Terminal.write(line.bytes + [10])
            left -= 1
            return left > 0
        }
    }
}
