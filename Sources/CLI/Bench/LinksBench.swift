import ArgumentParser
import CLISupport
import Glibc
import JSON
import Messaging
import Platform
import Primitives
import Telemetry

/// Benchmarks Parley's datagram messaging (links) between two threads on this machine.
struct LinksBench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "links",
        abstract: "Measure the throughput, latency and CPU cost of the UDP link protocol that nodes use.",
        discussion: """
            Sends UDP messages between two threads over the loopback interface, using the same link \
            protocol as the nodes. No server is needed. With --rate, messages follow a fixed schedule and \
            latency is measured from the scheduled time.

              parley bench links --rung perfect --rate 25000
              parley bench links --rung fairLoss --rate 200000 --sealed
            """)

    @Option(
        help: ArgumentHelp(
            "The delivery guarantee: fairLoss (best effort), perfect (reliable) or fifo (ordered).",
            valueName: "guarantee"))
    var rung = "perfect"
    @Option(help: ArgumentHelp("The size of each message.", valueName: "size")) var size = ByteSize(100)
    @Option(
        help: ArgumentHelp("Messages per second. (default: as fast as possible)", valueName: "number"))
    var rate: Double?
    @Option(help: ArgumentHelp("How long to send.", valueName: "time")) var duration = DurationArgument(
        .seconds(5))
    @Flag(help: "Authenticate datagrams with SipHash, without encryption.") var sealed = false
    @Flag(help: "Print one JSON object.") var json = false

    private static let guarantees: [String: DeliveryGuarantee] = [
        "fairLoss": .fairLoss, "perfect": .perfect, "fifo": .fifo,
    ]

    func validate() throws {
        try check(Self.guarantees[rung] != nil, "--rung must be fairLoss, perfect or fifo")
        try check(
            (8...Link.maxMessageBytes).contains(size.bytes),
            "--size must be from 8 to \(Link.maxMessageBytes)")
        try check(rate.map { $0 >= 1 && $0 <= 10_000_000 } ?? true, "--rate must be from 1 to 10000000")
        try check(
            (.milliseconds(10)...(.seconds(600))).contains(duration.span),
            "--duration must be from 10ms to 10m")
    }

    private func check(_ condition: Bool, _ message: String) throws {
        guard condition else { throw ValidationError(message) }
    }

    func run() throws {
        let benchmark = LinkBenchmark(
            guarantee: guarantee, size: size.bytes, rate: rate, duration: duration.span,
            isAuthenticated: sealed)
        let result: LinkBenchmark.Result
        do {
            result = try ProgressReporter().during("measuring", of: duration.span) { try benchmark.run() }
        } catch {
            throw CommandFailure(.unavailable, "cannot measure links: \(error)")
        }
        var writer = JSONWriter()
        let fields = metrics(result)
        if json {
            writer.beginObject()
            for (name, value) in fields { writer.field(name, value) }
            writer.endObject()
            return Terminal.write(writer.take() + [10])
        }
        Terminal.write(
            Terminal.table(fields.map { [$0.0, String(($0.1 * 100).rounded() / 100)] }), to: STDOUT_FILENO)
    }

    private func metrics(_ result: LinkBenchmark.Result) -> [(String, Double)] {
        let (sender, receiver) = (result.sender, result.receiver)
        let count = Double(max(1, receiver.messages))
        let latency = receiver.latency
        return [
            ("sent", Double(sender.messages)), ("delivered", Double(receiver.messages)),
            ("messages_per_second", count * 1e9 / Double(duration.span.nanoseconds)),
            ("p50_us", Double(latency.quantile(0.5)) / 1_000),
            ("p99_us", Double(latency.quantile(0.99)) / 1_000),
            ("max_us", Double(latency.max) / 1_000),
            ("sender_cpu_us_per_message", Double(sender.cpuTime.nanoseconds) / 1_000 / count),
            ("receiver_cpu_us_per_message", Double(receiver.cpuTime.nanoseconds) / 1_000 / count),
            ("datagrams_sent", Double(sender.datagrams)), ("datagrams_back", Double(receiver.datagrams)),
            ("datagrams_not_taken", Double(sender.unsent)),
            ("retransmitted", Double(sender.counters[guarantee].retransmitted)),
            ("found_full", Double(sender.rejected)),
            ("round_trip_us", Double(sender.roundTrip?.nanoseconds ?? 0) / 1_000),
        ]
    }

    private var guarantee: DeliveryGuarantee { Self.guarantees[rung] ?? .perfect }
}
