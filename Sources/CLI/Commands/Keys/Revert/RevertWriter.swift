import CLISupport
import JSON
import ParleyClient
import Platform
import Primitives
import Synchronization

/// Sends the batches of a revert, several at a time, so that their commits share disk syncs.
final class RevertWriter: Sendable {
    struct Outcome {
        var revertedCount: Int = 0
        /// The keys that another client changed after the plan was made.
        var conflicts: [[UInt8]] = []
        /// The error that stopped the revert.
        var failure: CommandFailure?
    }

    private struct State {
        var nextBatch: Int = 0
        var outcome: Outcome = Outcome()
        var progress: ProgressReporter = ProgressReporter()
    }

    private typealias Client = ClusterClient<CurlTransport>

    private static let maxConnections: Int = 8
    /// How long to retry a request while the cluster is unavailable.
    private static let retryTimeout: Instant.TimeAmount = .seconds(30)

    private let batches: [RevertBatch]
    private let total: Int
    private let endpoints: [Endpoint]
    private let timeout: Instant.TimeAmount
    private let state: Mutex<State> = Mutex(State())

    init(_ batches: [RevertBatch], client: ClusterClient<CurlTransport>) {
        self.batches = batches
        total = batches.reduce(0) { $0 + $1.changes.count }
        endpoints = client.endpoints
        timeout = client.timeout
    }

    func run() -> Outcome {
        work(onThreads: min(Self.maxConnections, batches.count))
        return state.withLock { state in
            state.progress.finish()
            return state.outcome
        }
    }

    private func work(onThreads count: Int) {
        guard count > 1 else { return work() }
        // If a thread cannot start, the others take its share.
        let thread: OwnedThread? = try? startThread(named: "revert", owning: self) { $0.work() }
        work(onThreads: count - 1)
        thread?.join()
    }

    private func work() {
        let transport: CurlTransport = CurlTransport()
        // A client remembers which node responds.
        var clients: [String?: Client] = [:]
        while let batch = takeBatch() {
            var client: Client =
                clients[batch.store]
                ?? Client(
                    endpoints: endpoints.map { $0.with(namespace: batch.store) }, timeout: timeout,
                    transport: transport)
            do throws(CommandFailure) {
                try apply(batch, &client)
            } catch {
                let failure: CommandFailure = error
                state.withLock { $0.outcome.failure = $0.outcome.failure ?? failure }
            }
            clients[batch.store] = client
        }
    }

    private func takeBatch() -> RevertBatch? {
        state.withLock { state in
            guard state.outcome.failure == nil, state.nextBatch < batches.count else { return nil }
            state.progress.show("reverted", state.outcome.revertedCount, of: total, "keys")
            state.nextBatch += 1
            return batches[state.nextBatch - 1]
        }
    }

    private func apply(_ whole: RevertBatch, _ client: inout Client) throws(CommandFailure) {
        var batch: RevertBatch = whole
        // Each round ends the batch, or removes at least one change from it.
        while !batch.changes.isEmpty {
            let failed: Set<Int> = try retryingOutage(for: Self.retryTimeout) { () throws(ClientError) in
                try send(batch, &client)
            }
            var rest: [KeyChange] = []
            for (index, change) in batch.changes.enumerated() {
                guard failed.contains(index) else {
                    rest.append(change)
                    continue
                }
                let isReverted: Bool = try retryingOutage(for: Self.retryTimeout) { () throws(ClientError) in
                    try value(of: change.key, &client) == change.target?.value
                }
                // The write may be that of an earlier attempt whose response was lost.
                state.withLock { state in
                    if isReverted {
                        state.outcome.revertedCount += 1
                    } else {
                        state.outcome.conflicts.append(change.key)
                    }
                }
            }
            // One failed guard rejects a whole transaction.
            guard batch.route == .transaction, !failed.isEmpty else {
                return state.withLock { $0.outcome.revertedCount += rest.count }
            }
            batch.changes = rest
        }
    }

    /// Returns the indexes of the changes whose condition failed.
    private func send(_ batch: RevertBatch, _ client: inout Client) throws(ClientError) -> Set<Int> {
        let response: ParleyResponse = try client.perform(batch.request)
        if (200..<300).contains(response.status) {
            return batch.route == .creation || batch.route == .line ? try conflicts(in: response) : []
        }
        let problem: Problem = Problem(response)
        if problem.code == "precondition_failed" { return [0] }
        guard problem.code == "txn_failed" else { throw .refused(problem) }
        let guards: [JSONValue] = try response.json().items("failed_guards") ?? []
        let failed: Set<Int> = Set(guards.compactMap { $0.number("index").map { Int(clamping: $0) } })
        guard !failed.isEmpty, failed.isSubset(of: batch.changes.indices) else { throw .refused(problem) }
        return failed
    }

    /// Returns the indexes of an import's lines whose condition failed, and throws for any other error.
    private func conflicts(in response: ParleyResponse) throws(ClientError) -> Set<Int> {
        let lines: [ArraySlice<UInt8>] = response.body.split(separator: UInt8(ascii: "\n"))
        guard let failedCount = lines.last.flatMap({ try? JSONValue(parsing: $0) })?.number("failed") else {
            throw .malformed("the import summary is missing", response.endpoint)
        }
        var existing: Set<Int> = []
        for line in lines where existing.count < failedCount {
            guard let result = try? JSONValue(parsing: line), let code = result.text("error") else {
                continue
            }
            guard code == "already_exists" || code == "precondition_failed",
                let number = result.number("line")
            else {
                var problem: Problem = Problem(response)
                problem.code = code
                problem.detail = result.text("detail") ?? ""
                throw ImportAttempts.transientErrors.contains(code)
                    ? .unavailable(code, problem) : .refused(problem)
            }
            existing.insert(Int(clamping: number) - 1)
        }
        return existing
    }

    /// Reads a key with a transaction, because not every key fits in a path.
    private func value(of key: [UInt8], _ client: inout Client) throws(ClientError) -> [UInt8]? {
        var body: [UInt8] = Array(#"{"then":[{"get":{"key_b64":""#.utf8)
        Base64.encode(key, into: &body)
        body += #""}}]}"#.utf8
        return try client.transact(body).json()["results"]?[0]?["get"]?.bytes("value")
    }
}
