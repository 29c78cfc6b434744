// The state that all clients of a check share: the history so far and the stop signal.

import CLISupport
import Linearizability
import Platform
import Primitives
import Synchronization

/// Counts of operation outcomes.
struct CheckTally: Sendable {
    var begun = 0
    var responded = 0
    /// Rejected operations by cause.
    var refused: [String: Int] = [:]
    /// Unknown outcomes by cause.
    var unknown: [String: Int] = [:]
    /// The number of responses from each endpoint.
    var byEndpoint: [Int]

    var refusedCount: Int { refused.values.reduce(0, +) }
    var unknownCount: Int { unknown.values.reduce(0, +) }

    init(endpoints: Int) { byEndpoint = [Int](repeating: 0, count: endpoints) }

    mutating func count(_ result: CheckOutcome, at endpoint: Int) {
        switch result.outcome {
        case .ok:
            responded += 1
            byEndpoint[endpoint] += 1
        case .failed: refused[result.cause, default: 0] += 1
        case .unknown: unknown[result.cause, default: 0] += 1
        }
    }

    /// Formats causes with their counts, most frequent first.
    static func format(_ causes: [String: Int]) -> String {
        causes.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map { "\($0.key) \($0.value)" }
            .joined(separator: ", ")
    }
}

/// The operations and outcome counts that all clients of a check record. It is thread-safe.
final class CheckRecord: Sendable {
    /// A started operation.
    struct StartedOperation {
        var id: Int
        var action: HistoryOperation.Action
    }

    private struct Contents: Sendable {
        var recorder: HistoryRecorder
        var tally: CheckTally
        var nextProcess: Int
        var running: Int
        /// Whether clients must stop starting operations.
        var isEnding = false
        /// Whether `take()` has returned the final history. Results that arrive later are ignored.
        var isTaken = false
    }

    /// Signaled when the clients must stop, and stays signaled.
    let ending: EventFD
    /// Signaled when the last client has stopped.
    let ended: EventFD
    private let contents: Mutex<Contents>
    private let names: [String]
    private let limit: Int
    private let origin = Clock.now()

    /// Creates a record for at most `limit` operations. `endpoints` holds the endpoint names.
    init(clients: Int, endpoints: [String], limit: Int, isExclusive: Bool) throws(SystemError) {
        ending = try EventFD()
        ended = try EventFD()
        names = endpoints
        self.limit = limit
        contents = Mutex(
            Contents(
                recorder: HistoryRecorder(isExclusive: isExclusive),
                tally: CheckTally(endpoints: endpoints.count), nextProcess: clients, running: clients))
    }

    /// Generates and records an operation that is about to be sent. Returns nil if the check is ending.
    func begin(
        process: Int, endpoint: Int, _ draw: (_ begun: Int) -> HistoryOperation.Action
    ) -> StartedOperation? {
        contents.withLock { contents in
            guard !contents.isEnding, contents.tally.begun < limit else { return nil }
            return invoke(&contents, process, endpoint, draw(contents.tally.begun))
        }
    }

    /// Records an operation that starts after the clients have stopped.
    func beginFinal(
        process: Int, endpoint: Int, _ action: HistoryOperation.Action
    ) -> StartedOperation {
        contents.withLock { invoke(&$0, process, endpoint, action) }
    }

    private func invoke(
        _ contents: inout Contents, _ process: Int, _ endpoint: Int, _ action: HistoryOperation.Action
    ) -> StartedOperation {
        contents.tally.begun += 1
        let id = contents.recorder.invoke(action, client: process, node: names[endpoint], at: time)
        return StartedOperation(id: id, action: action)
    }

    /// Records an operation's outcome.
    func finish(_ operation: StartedOperation, _ result: CheckOutcome, at endpoint: Int) {
        contents.withLock { contents in
            guard !contents.isTaken else { return }
            contents.recorder.finish(operation.id, result.outcome, at: time)
            contents.tally.count(result, at: endpoint)
        }
    }

    /// Returns an unused process number. After an unknown outcome, a client continues under a new number as
    /// if its process had crashed (Jepsen's convention).
    func newProcess() -> Int {
        contents.withLock { contents in
            contents.nextProcess += 1
            return contents.nextProcess - 1
        }
    }

    /// Whether the clients must stop.
    var isEnding: Bool { contents.withLock { $0.isEnding } }

    /// Stops the clients from starting further operations.
    func end() {
        contents.withLock { $0.isEnding = true }
        ending.signal()
    }

    /// Records that a client has stopped.
    func leave() {
        let isLast = contents.withLock { contents in
            contents.running -= 1
            return contents.running == 0
        }
        if isLast { ended.signal() }
    }

    /// The counts so far.
    var tally: CheckTally { contents.withLock { $0.tally } }

    /// Finalizes and returns the history. Operations still in flight keep an unknown outcome.
    func take() -> History {
        contents.withLock { contents in
            contents.isTaken = true
            return contents.recorder.history
        }
    }

    /// The current time for recording operations: nanoseconds since this record was created.
    var time: Int64 { (Clock.now() - origin).nanoseconds }
}
