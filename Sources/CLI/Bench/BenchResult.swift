import JSON
import Platform
import Primitives
import Telemetry

/// The result of one measurement.
struct BenchResult {
    var operation: String
    var connections: Int
    /// The target rate in requests per second; nil if each connection sends its next request as soon as it
    /// has a response.
    var rate: Double?
    /// The length of the measurement window.
    var elapsed = Instant.TimeAmount.zero
    /// The latencies of successful requests, in nanoseconds.
    var latency = LatencyHistogram()
    var failed = 0
    /// The number of successful requests that a node without a replica relayed.
    var relayed: Int = 0
    /// The number of scheduled requests that were never sent (fixed rate only).
    var unsent = 0
    var firstError: String?
    /// The servers' CPU time during the window; nil without `--pids`.
    var serverTime: Instant.TimeAmount?
    /// The load generator's CPU time during the window.
    var clientTime = Instant.TimeAmount.zero

    mutating func recordFailure(_ reason: String) {
        failed += 1
        recordError(reason)
    }

    /// Records the error if it is the first one.
    mutating func recordError(_ reason: String) { firstError = firstError ?? reason }

    var requestsPerSecond: Double {
        elapsed > .zero ? Double(latency.count) * 1e9 / Double(elapsed.nanoseconds) : 0
    }

    var serverMicrosecondsPerRequest: Double? {
        guard let serverTime, latency.count > 0 else { return nil }
        return Double(serverTime.nanoseconds) / 1000 / Double(latency.count)
    }

    /// The fraction of one core that the load generator used.
    var clientLoad: Double {
        elapsed > .zero ? Double(clientTime.nanoseconds) / Double(elapsed.nanoseconds) : 0
    }

    /// The result as a single-line JSON object.
    var json: [UInt8] {
        var writer = JSONWriter()
        writer.beginObject()
        writer.field("operation", operation)
        writer.field("connections", connections)
        if let rate { writer.field("rate", rate) }
        writer.field("seconds", Double(elapsed.milliseconds) / 1000)
        writer.field("requests", latency.count)
        writer.field("failed", failed)
        if relayed > 0 { writer.field("relayed", relayed) }
        if unsent > 0 { writer.field("unsent", unsent) }
        writer.field("requests_per_second", rounded(requestsPerSecond))
        for (name, value) in quantiles { writer.field("\(name)_us", rounded(Double(value) / 1000)) }
        writer.field("mean_us", rounded(latency.mean / 1000))
        if let time = serverMicrosecondsPerRequest {
            writer.field("server_cpu_us_per_request", rounded(time))
        }
        writer.field("client_cores", rounded(clientLoad))
        if let firstError { writer.field("first_error", firstError) }
        writer.endObject()
        return writer.take()
    }

    /// The result as a table row.
    var row: [String] {
        let mode = rate.map { "\(Int($0))/s" } ?? "\(connections) conn."
        let cpu = serverMicrosecondsPerRequest.map { "\(rounded($0)) us" } ?? "-"
        return [operation, mode, "\(Int(requestsPerSecond.rounded()))", "\(failed + unsent)"]
            + quantiles.map { milliseconds($0.value) } + [cpu]
    }

    static let header = [
        "OPERATION", "LOAD", "REQUESTS/S", "FAILED", "P50", "P99", "P99.9", "MAX", "SERVER CPU/REQUEST",
    ]

    private var quantiles: [(name: String, value: UInt64)] {
        [
            ("p50", latency.quantile(0.5)), ("p99", latency.quantile(0.99)),
            ("p999", latency.quantile(0.999)),
            ("max", latency.max),
        ]
    }

    private func milliseconds(_ nanoseconds: UInt64) -> String {
        let hundredths = (nanoseconds + 5000) / 10_000
        let fraction = String(hundredths % 100 + 100).dropFirst()
        return "\(hundredths / 100).\(fraction) ms"
    }

    private func rounded(_ number: Double) -> Double { (number * 100).rounded() / 100 }
}

/// Samples CPU times at the start and the end of a measurement window.
struct CPUTimeSampler {
    private let pids: [Int32]
    private let window: Range<Instant>
    private var first: Reading?
    private var last: Reading?

    private typealias Reading = (server: Instant.TimeAmount, client: Instant.TimeAmount)

    init(pids: [Int32], window: Range<Instant>) {
        self.pids = pids
        self.window = window
    }

    /// Samples the CPU times if the measurement window has just started or ended.
    mutating func sampleIfDue(at now: Instant) {
        if first == nil && now >= window.lowerBound { first = reading() }
        if last == nil && now >= window.upperBound { last = reading() }
    }

    /// Returns the time of the next sample.
    func nextSampleTime(_ now: Instant) -> Instant {
        first == nil ? window.lowerBound : last == nil ? window.upperBound : .never
    }

    /// Stores the elapsed time and the CPU time used during the measurement window in `result`.
    mutating func finish(_ result: inout BenchResult, at now: Instant) {
        sampleIfDue(at: now)
        guard let first else { return }
        let last = self.last ?? reading()
        // Report the nominal length of the measurement window, because only requests inside it count. The CPU
        // samples may have been taken slightly later.
        result.elapsed = window.upperBound - window.lowerBound
        if !pids.isEmpty { result.serverTime = last.server - first.server }
        result.clientTime = last.client - first.client
    }

    private func reading() -> Reading {
        (ProcessTimes.used(by: pids), Clock.threadTime())
    }
}
