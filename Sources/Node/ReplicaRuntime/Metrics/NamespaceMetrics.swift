package import Primitives
import Telemetry

/// The metrics of the namespaces. They name none, because `/metrics` is public.
package struct NamespaceMetrics {
    package struct Counts {
        package var namespaces = 0, replicas = 0, unhealthy = 0, failedBackups = 0, quiescent = 0, moving = 0,
            relayed = 0, unavailablePorts = 0
        package var full: Int = 0
        package var degraded: Int = 0
        package var pendingRequests: Int = 0
        package var waiters: Int = 0
        package var leaders: Int = 0
        package var keys: Int = 0
        package var logicalBytes: Int = 0
        package var logBytes: Int = 0
        package var unappliedEntries: Int = 0
        /// The largest backup lag of the node's namespace replicas, whether open or closed.
        package var backupLag: Instant.TimeAmount = .zero

        package init() {}
    }

    private let namespaces, replicas, unhealthy, failedBackups, quiescent, moving, relayed: Metrics.Gauge
    private let unavailablePorts: Metrics.Gauge
    private let full: Metrics.Gauge
    private let degraded: Metrics.Gauge
    private let leaders, keys, logicalBytes, logBytes, unappliedEntries: Metrics.Gauge

    init(_ metrics: inout Metrics) {
        namespaces = metrics.gauge(
            "parley_namespaces", help: "Namespaces in the cluster, besides the default.")
        replicas = metrics.gauge("parley_namespace_replicas", help: "Namespace replicas on this node.")
        unhealthy = metrics.gauge(
            "parley_namespace_replicas_unhealthy",
            help:
                "Namespace replicas on this node that have no leader, are out of service or can't be opened.")
        failedBackups = metrics.gauge(
            "parley_namespace_backups_failed",
            help: "Namespace replicas on this node whose scheduled backup has failed or is overdue.")
        quiescent = metrics.gauge(
            "parley_namespace_replicas_quiescent",
            help: "Namespace replicas on this node whose group is idle.")
        moving = metrics.gauge(
            "parley_namespace_moves", help: "Namespaces and shards whose replicas are moving.")
        relayed = metrics.gauge(
            "parley_relayed_requests", help: "Requests that this node is relaying to replicas.")
        unavailablePorts = metrics.gauge(
            "parley_namespace_ports_unavailable",
            help: "The etcd, Consul and DNS ports of this node that can't serve their namespace.")
        degraded = metrics.gauge(
            "parley_namespace_replicas_degraded",
            help:
                "Replicas on this node whose group lacks a replica, lags, keeps electing or is unverified."
        )
        full = metrics.gauge(
            "parley_namespaces_full",
            help: "Namespaces with a replica on this node that reject writes at their size limit.")
        leaders = metrics.gauge(
            "parley_namespace_leaders", help: "Namespace replicas on this node that lead.")
        keys = metrics.gauge("parley_namespace_store_keys", help: "Keys in this node's namespace replicas.")
        logicalBytes = metrics.gauge(
            "parley_namespace_store_bytes",
            help: "Bytes of keys and values in this node's namespace replicas.")
        logBytes = metrics.gauge(
            "parley_namespace_wal_bytes", help: "Size of the logs of this node's namespace replicas.")
        unappliedEntries = metrics.gauge(
            "parley_namespace_unapplied_entries",
            help: "Committed entries that this node's namespace replicas have yet to apply.")
    }

    func set(_ counts: Counts, in metrics: inout Metrics) {
        metrics.set(namespaces, to: counts.namespaces)
        metrics.set(replicas, to: counts.replicas)
        metrics.set(unhealthy, to: counts.unhealthy)
        metrics.set(failedBackups, to: counts.failedBackups)
        metrics.set(quiescent, to: counts.quiescent)
        metrics.set(moving, to: counts.moving)
        metrics.set(relayed, to: counts.relayed)
        metrics.set(unavailablePorts, to: counts.unavailablePorts)
        metrics.set(degraded, to: counts.degraded)
        metrics.set(full, to: counts.full)
        metrics.set(leaders, to: counts.leaders)
        metrics.set(keys, to: counts.keys)
        metrics.set(logicalBytes, to: counts.logicalBytes)
        metrics.set(logBytes, to: counts.logBytes)
        metrics.set(unappliedEntries, to: counts.unappliedEntries)
    }
}
