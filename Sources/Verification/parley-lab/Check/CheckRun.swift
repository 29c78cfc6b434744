// Runs a check against a live cluster. Each client has its own thread and one operation in flight. At the
// end, all keys are read from every endpoint.

import CLISupport
import Glibc
import Linearizability
import ParleyClient
import Platform
import Primitives

/// The workload and settings of a check.
struct CheckPlan: Sendable {
    var endpoints: [Endpoint]
    var clients: Int
    var keys: CheckKeys
    var mix: CheckMix
    var seed: UInt64
    /// How long the clients run.
    var duration: Instant.TimeAmount
    /// The maximum number of operations.
    var operations: Int
    /// Operations per second, or nil for no limit.
    var rate: Double?
    /// The timeout of each operation.
    var timeout: Instant.TimeAmount
    /// Whether the check is the only writer to the store.
    var isExclusive: Bool
    /// If not empty, each client is dedicated to one endpoint and one of these operation mixes. That way a
    /// client blocked on a write, for example, does not delay the measured reads.
    var dedicatedMixes: [CheckMix] = []
    /// The approximate delay after an operation fails or has an unknown outcome.
    var backoff = Instant.TimeAmount.milliseconds(60)

    /// Returns the operation mix of a client.
    func mix(of client: Int) -> CheckMix {
        dedicatedMixes.isEmpty ? mix : dedicatedMixes[client / endpoints.count % dedicatedMixes.count]
    }

    /// The endpoint names used in the recorded operations: their URLs without `http://`.
    var names: [String] {
        endpoints.map { $0.url.hasPrefix("http://") ? String($0.url.dropFirst(7)) : $0.url }
    }
}

/// Sends requests one at a time and records their outcomes. Confined to one thread.
private struct CheckSender {
    let plan: CheckPlan
    let record: CheckRecord
    private let transport = CurlTransport()

    init(_ plan: CheckPlan, _ record: CheckRecord) {
        self.plan = plan
        self.record = record
    }

    /// Performs an operation. The server-side timeout is shorter than the client's, so that the node can
    /// still report the outcome before the client gives up.
    func send(_ operation: CheckRecord.StartedOperation, to endpoint: Int) -> HistoryOperation.Outcome {
        let attempt = transport.perform(
            operation.action.call(timeout: plan.timeout), at: plan.endpoints[endpoint],
            timeout: plan.timeout + .milliseconds(500), connectTimeout: min(plan.timeout, .seconds(1)))
        let result = CheckOutcome.classify(attempt, operation.action)
        record.finish(operation, result, at: endpoint)
        return result.outcome
    }
}

/// The thread of one client.
private struct CheckThread: Sendable {
    let plan: CheckPlan
    let record: CheckRecord
    var client: CheckClient

    mutating func run() {
        let sender = CheckSender(plan, record)
        let interval = plan.rate.map { rate in
            Instant.TimeAmount(nanoseconds: Int64(Double(plan.clients) * 1e9 / rate))
        }
        var process = client.number
        // With a rate limit, start after a random delay, so that the clients do not all send at once.
        var due = Clock.now() + (interval.map { client.pause(about: $0) } ?? .zero)
        while true {
            while Clock.now() < due, !record.isEnding { record.ending.wait(until: due) }
            let count = plan.endpoints.count
            let endpoint = plan.dedicatedMixes.isEmpty ? client.endpoint(of: count) : client.number % count
            guard
                let operation = record.begin(
                    process: process, endpoint: endpoint, { client.next(at: $0) })
            else { break }
            let outcome = sender.send(operation, to: endpoint)
            client.learn(operation.action, outcome)
            let now = Clock.now()
            due = max(now, due + (interval.map { client.pause(about: $0) } ?? .zero))
            switch outcome {
            case .ok: continue
            case .failed: break
            case .unknown: process = record.newProcess()
            }
            // Back off after a failure. Otherwise the recorded operations would consist mostly of fast
            // rejections, which say nothing about consistency.
            due = max(due, now + client.pause(about: plan.backoff))
        }
        record.leave()
    }
}

/// Runs the clients of one check.
struct CheckRun: ~Copyable {
    /// Why the clients stopped.
    enum Ending { case time, operations, signal }

    private static let signalToken: UInt64 = 0
    private static let endedToken: UInt64 = 1
    /// The interval between progress lines.
    private static let progressInterval = Instant.TimeAmount.seconds(5)
    /// How long to wait for endpoints during the final read.
    private static let settlingTime = Instant.TimeAmount.seconds(10)

    private let plan: CheckPlan
    /// The state that the clients share.
    let record: CheckRecord
    private var poller: Poller

    init(_ plan: CheckPlan) throws(SystemError) {
        let record = try CheckRecord(
            clients: plan.clients, endpoints: plan.names, limit: plan.operations,
            isExclusive: plan.isExclusive)
        let poller = try Poller()
        self.plan = plan
        self.record = record
        self.poller = poller
    }

    /// The counts so far.
    var tally: CheckTally { record.tally }

    /// Finalizes and returns the history.
    func history(from start: Revision) -> History {
        var history = record.take()
        history.startRevision = start
        return history
    }

    /// Runs the clients until the time or operation limit is reached or a signal arrives, and waits for them
    /// to stop. `log` receives a progress line about every five seconds.
    mutating func runClients(
        signals: borrowing SignalSource, log: (String) -> Void
    ) throws(SystemError) -> Ending {
        try poller.add(signals.descriptor, token: Self.signalToken, for: .read)
        try poller.add(record.ended.descriptor, token: Self.endedToken, for: .read)
        let start = Clock.now()
        for number in 0..<plan.clients {
            let client = CheckClient(
                number: number, keys: plan.keys, mix: plan.mix(of: number), seed: plan.seed)
            let thread = CheckThread(plan: plan, record: record, client: client)
            _ = try startThread(named: "client-\(number)", owning: thread) { thread in
                var thread = thread
                thread.run()
            }
        }
        var nextLine = start + Self.progressInterval
        var deadline = start + plan.duration
        var ending: Ending?
        var ready: [Poller.Ready] = []
        while true {
            poller.wait(until: min(deadline, nextLine), into: &ready)
            let now = Clock.now()
            let isSignalled =
                ready.contains { $0.token == Self.signalToken } && signals.next() != nil
            if ready.contains(where: { $0.token == Self.endedToken }) { return ending ?? .operations }
            if isSignalled || now >= deadline {
                if let ending { return ending }
                ending = isSignalled ? .signal : .time
                record.end()
                // Limit the wait for the clients to stop. Their requests time out by themselves, but a DNS
                // lookup may hang.
                deadline = now + plan.timeout + .seconds(5)
            }
            if now >= nextLine {
                log(progress(now - start))
                nextLine = nextLine + Self.progressInterval
            }
        }
    }

    private func progress(_ elapsed: Instant.TimeAmount) -> String {
        let tally = tally
        let seconds = (elapsed.milliseconds + 500) / 1000
        let counts = zip(plan.names, tally.byEndpoint).map { "\($0) \($1)" }.joined(separator: ", ")
        return "\(seconds) s: \(tally.begun) operations, \(tally.responded) answered, "
            + "\(tally.refusedCount) refused, \(tally.unknownCount) unknown; responses per endpoint: "
            + "\(counts)"
    }

    /// Reads all keys from every endpoint, so that the final state is observed. Returns the endpoints that
    /// did not respond in time.
    func readEverything() -> [String] {
        let sender = CheckSender(plan, record)
        let process = record.newProcess()
        let last = plan.keys.generation(at: max(0, tally.begun - 1))
        var silent: [String] = []
        var deadline = Clock.now() + Self.settlingTime
        for endpoint in plan.endpoints.indices {
            var generation = 0
            while generation <= last {
                let action = HistoryOperation.Action.list(.prefix(plan.keys.generationPrefix(generation)))
                let operation = record.beginFinal(process: process, endpoint: endpoint, action)
                if case .ok = sender.send(operation, to: endpoint) {
                    generation += 1
                    continue
                }
                if Clock.now() >= deadline { break }
                usleep(200_000)
            }
            if generation <= last { silent.append(plan.names[endpoint]) }
            // All endpoints share one deadline, so that several that are down do not multiply the wait. The
            // next endpoint still gets at least a second.
            deadline = max(deadline, Clock.now() + .seconds(1))
        }
        return silent
    }
}
