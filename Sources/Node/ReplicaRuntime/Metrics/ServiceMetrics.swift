import Store
import Telemetry

/// Metrics of the service registry.
struct ServiceMetrics {
    private let instances, probes: Metrics.Family

    init(_ metrics: inout Metrics) {
        instances = metrics.family(
            "parley_service_instances", .gauge, help: "Instances of services, by status.", labels: ["status"])
        probes = metrics.family(
            "parley_health_probes_total", .counter,
            help: "HTTP, TCP and gRPC checks that this node ran as the leader, by result.",
            labels: ["result"])
        for result in HealthStatus.allowedValues + ["blocked", "aborted", "unreachable", "disputed"] {
            _ = metrics.counter(in: probes, [result])
        }
    }

    func set(_ counts: HealthCounts, in metrics: inout Metrics) {
        for (status, count) in zip(HealthStatus.allCases, [counts.passing, counts.warning, counts.critical]) {
            metrics.set(metrics.gauge(in: instances, [status.word]), to: count)
        }
    }

    func recordProbe(_ result: String, in metrics: inout Metrics) {
        metrics.increment(metrics.counter(in: probes, [result]))
    }
}
