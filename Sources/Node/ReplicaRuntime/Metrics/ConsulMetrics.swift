import ConsulAPI
import Telemetry

/// The metrics of a node's Consul ports.
struct ConsulMetrics {
    private let requests: Metrics.Family
    private let blockingQueries: Metrics.Gauge
    /// The counters by status and route.
    private var series: [Int: [ConsulRoute?: Metrics.Counter]] = [:]

    init(_ metrics: inout Metrics) {
        requests = metrics.family(
            "parley_consul_requests_total", .counter, help: "Answered requests of the Consul API.",
            labels: ["route", "code"])
        blockingQueries = metrics.gauge(
            "parley_consul_blocking_queries", help: "Blocking queries of the Consul API that are waiting.")
    }

    mutating func recordRequest(to route: ConsulRoute?, status: Int, in metrics: inout Metrics) {
        if let counter = series[status]?[route] { return metrics.increment(counter) }
        let counter = metrics.counter(
            in: requests, [route.map { "/v1/\($0.rawValue)" } ?? "other", "\(status)"])
        series[status, default: [:]][route] = counter
        metrics.increment(counter)
    }

    func set(blockingQueries count: Int, in metrics: inout Metrics) {
        metrics.set(blockingQueries, to: count)
    }
}
