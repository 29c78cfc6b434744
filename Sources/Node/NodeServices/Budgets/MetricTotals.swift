package import Admission
import Synchronization
package import Telemetry

/// The sums of the namespaces' metrics, which the node adds to those of `default`. All event loops share it.
package final class MetricTotals: Sendable {
    /// The families that measure a node's work, rather than a group's state.
    private static let prefixes: [String] = [
        "parley_http_request", "parley_forwarded", "parley_outcome_unknown", "parley_watch",
        "parley_claim_watch",
        "parley_wal_persists", "parley_wal_entries", "parley_checkpoints", "parley_peer_sent_bytes",
        "parley_raft_commit_seconds", "parley_leases_expired", "parley_health_probes",
        "parley_tasks_failed",
    ]
    /// The families of a group's state. Their sums get names of their own, so that these describe `default`.
    private static let statePrefixes: [String] = [
        "parley_tasks", "parley_claim_", "parley_leases", "parley_queue", "parley_barriers",
        "parley_schedules",
        "parley_workers", "parley_service", "parley_jobs", "parley_groups", "parley_raft_elections",
        "parley_raft_leader_changes",
    ]

    private let totals: Mutex<Metrics> = Mutex(Metrics())
    private let lastLoad: Mutex<NodeLoad?> = Mutex(nil)

    /// The last sample of all event loops, which only the main one can take.
    package var load: NodeLoad? {
        get { lastLoad.withLock { $0 } }
        set { lastLoad.withLock { $0 = newValue } }
    }

    package var value: Metrics { totals.withLock { $0 } }

    package func add(_ current: Metrics, since earlier: Metrics) {
        totals.withLock { $0.add(current, since: earlier, renaming: Self.nameOfSum) }
    }

    private static func nameOfSum(_ name: String) -> String? {
        if prefixes.contains(where: name.hasPrefix) { return name }
        guard statePrefixes.contains(where: name.hasPrefix) else { return nil }
        return "parley_namespace" + name.drop { $0 != "_" }
    }
}
