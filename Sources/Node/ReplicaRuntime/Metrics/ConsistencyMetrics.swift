import Diagnostics
import NodeSettings
import Replication
import Telemetry

/// The metrics that report the results of comparing the replicas' states, and whether this node is out of
/// service.
struct ConsistencyMetrics {
    private let outOfService, diverged, comparisons, age: Metrics.Gauge

    init(_ metrics: inout Metrics) {
        outOfService = metrics.gauge(
            "parley_out_of_service",
            help:
                """
                1 if the node rejects client requests because its data has diverged or comes from another \
                bootstrap or restore.
                """
        )
        diverged = metrics.gauge(
            "parley_state_diverged",
            help: "1 if this replica differs from the majority, or replicas differ without a majority.")
        comparisons = metrics.gauge(
            in: metrics.family(
                "parley_state_comparisons_total", .total,
                help: "Comparisons of this replica's state digest with another replica's."))
        age = metrics.gauge(
            "parley_state_comparison_age_seconds",
            help: "Time since the last state comparison, or since the node started; 0 if none is possible.")
    }

    func set(_ stats: ConsistencyStats, count: UInt64, _ reason: OutOfService?, in metrics: inout Metrics) {
        var hasDiverged = stats.mismatchIndex != nil
        if case .diverged = reason { hasDiverged = true }
        metrics.set(outOfService, to: reason == nil ? 0 : 1)
        metrics.set(diverged, to: hasDiverged ? 1 : 0)
        metrics.set(comparisons, to: Int(clamping: count))
        metrics.set(age, to: stats.age.seconds)
    }
}
