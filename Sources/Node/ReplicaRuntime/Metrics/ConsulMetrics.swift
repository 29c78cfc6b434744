import ConsulAPI
import NodeSettings
import Primitives
import Telemetry

/// The metrics of a node's Consul ports.
struct ConsulMetrics {
    private let requests: Metrics.Family
    private let durations: Metrics.Family
    private let blockingQueries: Metrics.Gauge
    private var blockedCount: Int = 0
    /// The series by status and route.
    private var series: [Int: [ConsulRoute?: (count: Metrics.Counter, duration: Metrics.Histogram)]] = [:]

    init(_ metrics: inout Metrics) {
        requests = metrics.family(
            "parley_consul_requests_total", .counter, help: "Answered requests of the Consul API.",
            labels: ["route", "code"])
        durations = metrics.family(
            "parley_consul_request_duration_seconds", .histogram(bounds: Metrics.latencyBounds),
            help: "Time from a request of the Consul API to its response.", labels: ["route"])
        blockingQueries = metrics.gauge(
            "parley_consul_blocking_queries", help: "Blocking queries of the Consul API that are waiting.")
    }

    mutating func recordRequest(
        to route: ConsulRoute?, status: Int, duration: Instant.TimeAmount, in metrics: inout Metrics
    ) {
        guard let known = series[status]?[route] else {
            let path: String = route.map { "/v1/\($0.rawValue)" } ?? "other"
            series[status, default: [:]][route] = (
                metrics.counter(in: requests, [path, "\(status)"]), metrics.histogram(in: durations, [path])
            )
            return recordRequest(to: route, status: status, duration: duration, in: &metrics)
        }
        metrics.increment(known.count)
        metrics.observe(duration.seconds, in: known.duration)
    }

    mutating func add(blockingQueries count: Int, in metrics: inout Metrics) {
        blockedCount += count
        metrics.set(blockingQueries, to: blockedCount)
    }
}
