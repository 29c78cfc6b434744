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
func validateMaxStates(_ limit: Int?) throws {
    if let limit, limit < 1 { throw ValidationError("--max \(limit): it must be at least 1") }
}

/// Prints the states of a lock or an election as they change.
func watchLockState(
    _ kind: LockKind, _ name: String, _ limit: Int?, _ connection: ClientOptions
) throws {
    let client = try connection.client()
    let stream = ChangeStream(statesOf: kind, name, endpoints: client.endpoints, timeout: client.timeout)
    var remaining = limit ?? .max
    var last: [UInt8] = []
    try withClientErrors { () throws(ClientError) in
        try stream.follow(pause: pauseBeforeReconnecting, reporting: reportConnection) { line in
            // Skip heartbeat lines, which have no `name`. Also skip a repeated state, which a reconnected
            // stream starts with.
            let state: [UInt8] = line.json.replacing("position", with: nil).serialized()
            guard line.json["name"] != nil, state != last else { return true }
            last = state
            Terminal.write(state + [10])
            remaining -= 1
            return remaining > 0
        }
    }
}
