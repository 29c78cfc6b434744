import Synchronization
package import Telemetry

/// The sums of the namespaces' metrics, which the node adds to those of `default`. All event loops share it.
package final class MetricTotals: Sendable {
    /// The families that measure a node's work, rather than a group's state.
    private static let prefixes: [String] = [
        "parley_http_request", "parley_forwarded", "parley_outcome_unknown", "parley_watch",
        "parley_claim_watch",
        "parley_wal_persists", "parley_wal_entries", "parley_checkpoints", "parley_peer_sent_bytes",
        "parley_raft_commit_seconds", "parley_leases_expired",
    ]

    private let totals: Mutex<Metrics> = Mutex(Metrics())

    package var value: Metrics { totals.withLock { $0 } }

    package func add(_ current: Metrics, since earlier: Metrics) {
        totals.withLock { totals in
            totals.add(current, since: earlier) { name in Self.prefixes.contains(where: name.hasPrefix) }
        }
    }
}
