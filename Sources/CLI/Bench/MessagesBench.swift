import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Synchronization
import Telemetry

/// Benchmarks messaging between two participants, using only the HTTP API.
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
            "The sender's node first, the receiver's last. Environment: PARLEY_ENDPOINTS. "
                + "(default: http://127.0.0.1:7071)",
            valueName: "url,…"))
    var endpoints: String?
    @Option(
        help: ArgumentHelp("Messages per second. (default: as fast as possible)", valueName: "number"))
    var rate: Double?
    @Option(help: ArgumentHelp("The size of each message.", valueName: "size")) var size = ByteSize(100)
    @Option(help: ArgumentHelp("The maximum number of messages per request.", valueName: "number"))
    var batch = 200
    @Option(help: ArgumentHelp("How long to send.", valueName: "time")) var duration = TimeSpan(.seconds(5))
    @Option(
        help: ArgumentHelp(
            "The local server processes whose CPU time is measured.", valueName: "pid,…"))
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
        if let wrong = checks.first(where: { !$0.0 }) { throw ValidationError(wrong.1) }
    }

    func run() throws {
        let nodes = try Environment.process.endpoints(endpoints)
        var client = ClusterClient(endpoints: nodes, timeout: .seconds(5), carrier: CurlTransport())
        let (here, there) = (nodes[0], nodes[nodes.count - 1])
        let receiver = "bench-\(getpid())"
        for (name, node) in [("\(receiver)-sender", here), (receiver, there)] {
            let call = Call("PUT", "/participants/\(name)", query: [("ttl", "11m")])
            guard case .answered(let answer) = client.ask(call, at: node), answer.status < 300 else {
                throw CommandFailure(.unavailable, "cannot register a participant at \(node)")
            }
        }
        defer {
            _ = client.ask(Call("DELETE", "/participants/\(receiver)-sender"), at: here)
            _ = client.ask(Call("DELETE", "/participants/\(receiver)"), at: here)
        }
        let servers = try BenchCommand.processes(pids)
        let before = ProcessTimes.used(by: servers)
        let box = MessageTally()
        let reader = InboxReader(name: receiver, endpoint: there, box: box)
        let thread: OwnedThread
        do throws(SystemError) {
            thread = try startThread(named: "inbox", owning: reader) { $0.run() }
        } catch {
            throw CommandFailure(.unavailable, "cannot start a thread: \(error)")
        }
        let sent = send(to: receiver, at: here, with: &client)
        box.tally.withLock { $0.expected = sent.messages }
        thread.join()
        show(sent, box.tally.withLock { $0 }, ProcessTimes.used(by: servers) - before)
    }

    private struct Sent {
        var messages = 0, refused = 0, requests = 0
        var firstError: String?
    }

    /// Sends messages on schedule until the duration has elapsed.
    private func send(
        to receiver: String, at node: Endpoint, with client: inout ClusterClient<CurlTransport>
    ) -> Sent {
        let start = Clock.now()
        var pace = Pace(rate: rate, start: start, end: start + duration.span)
        var sent = Sent()
        var progress = Progress()
        defer { progress.end() }
        while let next = pace.next(Clock.now()) {
            progress.show("sent", sent.messages, "messages", until: start + duration.span)
            let now = Clock.now()
            var due: [Instant] = []
            while due.count < batch, let since = pace.take(now) { due.append(since) }
            guard !due.isEmpty else {
                // Sleep for at least a millisecond, so that the messages due by then form a batch.
                usleep(UInt32(max(1_000, (next - now).nanoseconds / 1_000)))
                continue
            }
            let call = Call(
                "POST", "/messages", query: [("from", "\(receiver)-sender")],
                fields: [("Content-Type", "application/json")], body: list(due, to: receiver))
            sent.requests += 1
            guard case .answered(let answer) = client.ask(call, at: node) else {
                sent.firstError = sent.firstError ?? "no response"
                continue
            }
            let refused = answer.status < 300 ? count("\"refused\"", in: answer.body) : due.count
            if answer.status >= 300, answer.status != 429 {
                sent.firstError = sent.firstError ?? String(decoding: answer.body.prefix(200), as: UTF8.self)
            }
            sent.refused += refused
            sent.messages += due.count - refused
            // The link is full, so back off briefly.
            if refused > 0 { usleep(1_000) }
        }
        return sent
    }

    private func list(_ due: [Instant], to receiver: String) -> [UInt8] {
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

    private func show(_ sent: Sent, _ tally: MessageTally.Values, _ serverTime: Instant.Span) {
        let seconds = Double(duration.span.nanoseconds) / 1e9
        let count = Double(max(1, tally.received))
        let latency = tally.latency
        var fields: [(String, Double)] = [
            ("sent", Double(sent.messages)), ("refused", Double(sent.refused)),
            ("received", Double(tally.received)), ("messages_per_second", Double(tally.received) / seconds),
            ("messages_per_request", Double(sent.messages) / Double(max(1, sent.requests))),
            ("messages_per_poll", count / Double(max(1, tally.polls))),
            ("p50_ms", Double(latency.quantile(0.5)) / 1e6),
            ("p99_ms", Double(latency.quantile(0.99)) / 1e6), ("max_ms", Double(latency.max) / 1e6),
        ]
        if pids != nil {
            fields.append(("server_cpu_us_per_message", Double(serverTime.nanoseconds) / 1_000 / count))
        }
        if let error = sent.firstError ?? tally.firstError {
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
final class MessageTally: Sendable {
    struct Values: Sendable {
        /// The total number of messages sent; nil while the sender is running.
        var expected: Int?
        var received = 0, polls = 0
        /// The time from a message's scheduled send until it was read, in nanoseconds.
        var latency = LatencyHistogram()
        var firstError: String?
    }

    let tally = Mutex(Values())
}

/// Drains an inbox in its own thread.
private struct InboxReader: ~Copyable, Sendable {
    let name: String
    let endpoint: Endpoint
    let box: MessageTally

    consuming func run() {
        var client = ClusterClient(endpoints: [endpoint], timeout: .seconds(5), carrier: CurlTransport())
        let call = Call(
            "GET", "/inbox/\(name)", query: [("wait", "1s"), ("max", "1000"), ("ack", "auto")])
        while true {
            guard case .answered(let answer) = client.ask(call, at: endpoint), answer.status == 200 else {
                return box.tally.withLock { $0.firstError = "the inbox could not be read" }
            }
            let now = Clock.now()
            let times = Self.times(in: answer.body)
            let isOver = box.tally.withLock { tally in
                tally.polls += 1
                tally.received += times.count
                for time in times { tally.latency.record(UInt64(max(0, now.nanoseconds - time))) }
                guard let expected = tally.expected else { return false }
                // After a second without messages, the rest count as lost.
                return tally.received >= expected || times.isEmpty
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
