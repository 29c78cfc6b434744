import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Synchronization
import Telemetry

/// Benchmarks messaging between two participants (named clients with an inbox), using only the HTTP API.
struct MessagesBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "messages",
        abstract: "Measure the throughput and latency of messages between two participants.",
        discussion: """
            Registers one participant at the first endpoint and one at the last, and sends reliable \
            messages between them. Messages that are due together are batched in one request, and the \
            receiver long-polls its inbox. Latency is measured from a message's scheduled time until the \
            receiver has read it.

              parley bench messages --endpoints http://127.0.0.1:7071,http://127.0.0.1:7072
              parley bench messages --rate 10000 --pids $(pgrep -d, parley)
            """)

    @Option(
        help: ArgumentHelp(
            "The node URLs: the sender uses the first, and the receiver the last. Environment: "
                + "PARLEY_ENDPOINTS. (default: http://127.0.0.1:7071)",
            valueName: "url,…"))
    var endpoints: String?
    @Option(
        help: ArgumentHelp("Messages per second. (default: as fast as possible)", valueName: "number"))
    var rate: Double?
    @Option(help: ArgumentHelp("The size of each message.", valueName: "size")) var size = ByteSize(100)
    @Option(help: ArgumentHelp("The maximum number of messages per request.", valueName: "number"))
    var batch = 200
    @Option(help: ArgumentHelp("How long to send.", valueName: "time")) var duration = DurationArgument(
        .seconds(5))
    @Option(
        help: ArgumentHelp(
            "The process IDs of local servers whose CPU time is measured.", valueName: "pid,…"))
    var pids: String?
    @Flag(help: "Print one JSON object.") var json = false

    func validate() throws {
        let checks = [
            ((20...60_000).contains(size.bytes), "--size must be from 20 to 60000"),
            ((1...1_000).contains(batch), "--batch must be from 1 to 1000"),
            (rate.map { $0 >= 1 && $0 <= 1_000_000 } ?? true, "--rate must be from 1 to 1000000"),
            (
                (.milliseconds(10)...(.seconds(600))).contains(duration.span),
                "--duration must be from 10ms to 10m"
            ),
        ]
        if let failed = checks.first(where: { !$0.0 }) { throw ValidationError(failed.1) }
    }

    func run() throws {
        let nodes = try Environment.process.endpoints(endpoints)
        var client = ClusterClient(endpoints: nodes, timeout: .seconds(5), transport: CurlTransport())
        let (senderNode, receiverNode) = (nodes[0], nodes[nodes.count - 1])
        let receiver = "bench-\(getpid())"
        for (name, node) in [("\(receiver)-sender", senderNode), (receiver, receiverNode)] {
            let request = ParleyRequest("PUT", "/participants/\(name)", query: [("ttl", "11m")])
            guard case .answered(let response) = client.send(request, to: node), response.status < 300 else {
                throw CommandFailure(.unavailable, "cannot register a participant at \(node)")
            }
        }
        defer {
            _ = client.send(ParleyRequest("DELETE", "/participants/\(receiver)-sender"), to: senderNode)
            _ = client.send(ParleyRequest("DELETE", "/participants/\(receiver)"), to: senderNode)
        }
        let servers = try BenchCommand.parsePIDs(pids)
        let before = ProcessTimes.used(by: servers)
        let box = ReceiverStats()
        let reader = InboxReader(name: receiver, endpoint: receiverNode, box: box)
        let thread: OwnedThread
        do throws(SystemError) {
            thread = try startThread(named: "inbox", owning: reader) { $0.run() }
        } catch {
            throw CommandFailure(.unavailable, "cannot start a thread: \(error)")
        }
        let sent = send(to: receiver, at: senderNode, with: &client)
        box.stats.withLock { $0.expected = sent.messages }
        thread.join()
        printResults(sent, box.stats.withLock { $0 }, ProcessTimes.used(by: servers) - before)
    }

    private struct Sent {
        var messages = 0, rejected = 0, requests = 0
        var firstError: String?
    }

    /// Sends messages on schedule until the duration has elapsed.
    private func send(
        to receiver: String, at node: Endpoint, with client: inout ClusterClient<CurlTransport>
    ) -> Sent {
        let start = Clock.now()
        var schedule = RequestSchedule(rate: rate, start: start, end: start + duration.span)
        var sent = Sent()
        var progress = ProgressReporter()
        defer { progress.finish() }
        while let next = schedule.next(Clock.now()) {
            progress.show("sent", sent.messages, "messages", until: start + duration.span)
            let now = Clock.now()
            var due: [Instant] = []
            while due.count < batch, let since = schedule.take(now) { due.append(since) }
            guard !due.isEmpty else {
                // Sleep for at least a millisecond, so that the messages that become due meanwhile are sent
                // together.
                usleep(UInt32(max(1_000, (next - now).nanoseconds / 1_000)))
                continue
            }
            let request = ParleyRequest(
                "POST", "/messages", query: [("from", "\(receiver)-sender")],
                headers: [("Content-Type", "application/json")], body: encodeBatch(due, to: receiver))
            sent.requests += 1
            guard case .answered(let response) = client.send(request, to: node) else {
                sent.firstError = sent.firstError ?? "no response"
                continue
            }
            let rejected = response.status < 300 ? count("\"refused\"", in: response.body) : due.count
            if response.status >= 300, response.status != 429 {
                sent.firstError =
                    sent.firstError ?? String(decoding: response.body.prefix(200), as: UTF8.self)
            }
            sent.rejected += rejected
            sent.messages += due.count - rejected
            // Some messages were rejected because the send buffer between the nodes is full, so back off
            // briefly.
            if rejected > 0 { usleep(1_000) }
        }
        return sent
    }

    private func encodeBatch(_ due: [Instant], to receiver: String) -> [UInt8] {
        var writer = JSONWriter()
        writer.beginArray()
        for since in due {
            let stamp = "\(since.nanoseconds) "
            writer.beginObject()
            writer.field("to", receiver)
            writer.field("body", stamp + String(repeating: "x", count: max(0, size.bytes - stamp.utf8.count)))
            writer.endObject()
        }
        writer.endArray()
        return writer.take()
    }

    private func count(_ word: String, in body: [UInt8]) -> Int {
        String(decoding: body, as: UTF8.self).split(separator: word, omittingEmptySubsequences: false).count
            - 1
    }

    private func printResults(_ sent: Sent, _ stats: ReceiverStats.Values, _ serverTime: Instant.TimeAmount) {
        let seconds = Double(duration.span.nanoseconds) / 1e9
        let count = Double(max(1, stats.received))
        let latency = stats.latency
        var fields: [(String, Double)] = [
            ("sent", Double(sent.messages)), ("refused", Double(sent.rejected)),
            ("received", Double(stats.received)), ("messages_per_second", Double(stats.received) / seconds),
            ("messages_per_request", Double(sent.messages) / Double(max(1, sent.requests))),
            ("messages_per_poll", count / Double(max(1, stats.polls))),
            ("p50_ms", Double(latency.quantile(0.5)) / 1e6),
            ("p99_ms", Double(latency.quantile(0.99)) / 1e6), ("max_ms", Double(latency.max) / 1e6),
        ]
        if pids != nil {
            fields.append(("server_cpu_us_per_message", Double(serverTime.nanoseconds) / 1_000 / count))
        }
        if let error = sent.firstError ?? stats.firstError {
            Terminal.line("the first failure was: \(error)")
        }
        if json {
            var writer = JSONWriter()
            writer.beginObject()
            for (name, value) in fields { writer.field(name, value) }
            writer.endObject()
            return Terminal.write(writer.take() + [10])
        }
        Terminal.write(
            Terminal.table(fields.map { [$0.0, String(($0.1 * 100).rounded() / 100)] }), to: STDOUT_FILENO)
    }
}

/// The receiver's statistics.
final class ReceiverStats: Sendable {
    struct Values: Sendable {
        /// The total number of messages sent; nil while the sender is running.
        var expected: Int?
        var received = 0, polls = 0
        /// The time from a message's scheduled send until it was read, in nanoseconds.
        var latency = LatencyHistogram()
        var firstError: String?
    }

    let stats = Mutex(Values())
}

/// Drains an inbox in its own thread.
private struct InboxReader: ~Copyable, Sendable {
    let name: String
    let endpoint: Endpoint
    let box: ReceiverStats

    consuming func run() {
        var client = ClusterClient(endpoints: [endpoint], timeout: .seconds(5), transport: CurlTransport())
        let request = ParleyRequest(
            "GET", "/inbox/\(name)", query: [("wait", "1s"), ("max", "1000"), ("ack", "auto")])
        while true {
            guard case .answered(let response) = client.send(request, to: endpoint), response.status == 200
            else {
                return box.stats.withLock { $0.firstError = "the inbox could not be read" }
            }
            let now = Clock.now()
            let times = Self.times(in: response.body)
            let isOver = box.stats.withLock { stats in
                stats.polls += 1
                stats.received += times.count
                for time in times { stats.latency.record(UInt64(max(0, now.nanoseconds - time))) }
                guard let expected = stats.expected else { return false }
                // Stop when all messages have arrived, or after a one-second poll that returned none. The
                // missing messages count as lost.
                return stats.received >= expected || times.isEmpty
            }
            if isOver { return }
        }
    }

    /// Parses the scheduled send times from the message bodies in a response.
    private static func times(in body: [UInt8]) -> [Int64] {
        var times: [Int64] = []
        do throws(JSONError) {
            var reader = try JSONReader(body)
            try reader.beginObject()
            while let name = try reader.nextName() {
                guard name == "items" else {
                    try reader.skip()
                    continue
                }
                try reader.beginArray()
                while try reader.nextElement() {
                    try reader.beginObject()
                    while let name = try reader.nextName() {
                        guard name == "body" else {
                            try reader.skip()
                            continue
                        }
                        let text = try reader.string()
                        times.append(text.split(separator: " ").first.flatMap { Int64($0) } ?? 0)
                    }
                }
            }
        } catch { return times }
        return times
    }
}
