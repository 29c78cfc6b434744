// Metrics for the node, its clients and its peers. They are sampled only when the metrics are scraped.
import API
import NodeSettings
import Primitives
import Telemetry
import Transport

/// The metrics of a node's state and its HTTP server.
struct StatusMetrics {
    /// The values from which the metrics are computed.
    struct Sample {
        var status: NodeStatus
        var server: HTTPServer.Counters
        /// The number of open connections, and their limit.
        var connections, connectionLimit: Int
        /// The number of requests that wait for the replica, and of those that wait for an event.
        var requests, waiters: Int
    }

    private typealias Definition = (name: String, help: String, value: @Sendable (Sample) -> Double)

    private static let definitions: [Definition] = [
        ("parley_raft_term", "This node's current Raft term.", { Double($0.status.term.rawValue) }),
        ("parley_raft_is_leader", "1 if this node is the leader.", { $0.status.role == .leader ? 1 : 0 }),
        ("parley_raft_has_leader", "1 if this node knows a leader.", { $0.status.leader == nil ? 0 : 1 }),
        (
            "parley_raft_commit_index", "Index of the last committed log entry.",
            { Double($0.status.commitIndex.rawValue) }
        ),
        (
            "parley_raft_applied_index", "Index of the last applied log entry.",
            { Double($0.status.appliedIndex.rawValue) }
        ),
        (
            "parley_raft_last_index", "Index of the last entry in this node's log.",
            { Double($0.status.lastIndex.rawValue) }
        ),
        (
            "parley_history_started",
            "1 if this node's data has had a leader since the cluster's bootstrap or restore.",
            { $0.status.historyID == nil ? 0 : 1 }
        ),
        ("parley_voters", "Number of voting members.", { Double($0.status.voters.count) }),
        (
            "parley_voters_alive", "Voting members that are reachable from this node.",
            { Double($0.status.liveVoterCount) }
        ),
        (
            "parley_fault_tolerance",
            "Number of further node failures that the cluster can survive without losing its quorum.",
            { Double($0.status.faultTolerance) }
        ),
        ("parley_store_revision", "The store's revision.", { Double($0.status.revision.rawValue) }),
        ("parley_store_keys", "Keys in the store.", { Double($0.status.keyCount) }),
        ("parley_store_bytes", "Bytes of keys and values.", { Double($0.status.logicalBytes) }),
        (
            "parley_read_lag_seconds",
            "Seconds since this node was last known to be up to date with the leader.",
            { $0.status.lag.seconds }
        ),
        (
            "parley_wal_bytes", "Size of the write-ahead log on disk, in bytes.",
            { Double($0.status.logBytes) }
        ),
        ("parley_http_connections", "Open connections.", { Double($0.connections) }),
        (
            "parley_http_connections_limit", "Maximum number of open connections.",
            { Double($0.connectionLimit) }
        ),
        (
            "parley_http_connections_accepted_total", "Connections that were accepted.",
            { Double($0.server.accepted) }
        ),
        (
            "parley_http_connections_refused_total",
            "Connections rejected because the connection limit was reached.",
            { Double($0.server.rejected) }
        ),
        (
            "parley_requests_pending",
            "Requests that are waiting for Raft, for example for a commit or a read index.",
            { Double($0.requests) }
        ),
        (
            "parley_waiters", "Requests that wait for an event, such as long polls and lock waits.",
            { Double($0.waiters) }
        ),
        ("parley_storage_short", "1 if the disk is full.", { $0.status.isLowOnDiskSpace ? 1 : 0 }),
        (
            "parley_memory_short", "1 if a node has too little memory to accept writes that add data.",
            { $0.status.checks.contains { $0.name == "memory" && !$0.isPassing } ? 1 : 0 }
        ),
        ("parley_uptime_seconds", "Time since the process started.", { $0.status.uptime.seconds }),
        (
            "parley_http_received_bytes_total", "Bytes read from clients and peers.",
            { Double($0.server.bytesReceived) }
        ),
        (
            "parley_http_sent_bytes_total", "Bytes written to clients and peers.",
            { Double($0.server.bytesSent) }
        ),
        (
            "parley_memory_bytes", "Memory in use, excluding reclaimable pages.",
            { Double($0.status.memoryBytes) }
        ),
        ("parley_memory_limit_bytes", "The node's memory limit.", { Double($0.status.memoryLimit) }),
    ]

    private let gauges: [Metrics.Gauge]
    private let peers: PeerMetrics

    init(_ metrics: inout Metrics) {
        var gauges: [Metrics.Gauge] = []
        for (name, help, _) in Self.definitions {
            let kind: Metrics.Kind = name.hasSuffix("_total") ? .total : .gauge
            gauges.append(metrics.gauge(in: metrics.family(name, kind, help: help)))
        }
        self.gauges = gauges
        peers = PeerMetrics(&metrics)
    }

    func set(_ sample: Sample, in metrics: inout Metrics) {
        for (gauge, definition) in zip(gauges, Self.definitions) {
            metrics.set(gauge, to: definition.value(sample))
        }
        peers.set(sample.status, in: &metrics)
    }
}

/// The per-peer metrics.
private struct PeerMetrics {
    private let sent, received, failed, roundTrip, lag, isBehind: Metrics.Family

    init(_ metrics: inout Metrics) {
        func family(_ name: String, _ kind: Metrics.Kind, _ help: String) -> Metrics.Family {
            metrics.family(name, kind, help: help, labels: ["peer"])
        }
        sent = family("parley_peer_messages_sent_total", .total, "Messages sent, by peer.")
        received = family("parley_peer_messages_received_total", .total, "Messages received, by peer.")
        failed = family(
            "parley_peer_requests_failed_total", .total, "Requests that got no response, by peer.")
        roundTrip = family(
            "parley_peer_rtt_seconds", .gauge, "Smoothed round-trip time of a request, by peer.")
        lag = family(
            "parley_peer_lag_entries", .gauge, "On the leader: entries that a peer does not have yet.")
        isBehind = family(
            "parley_peer_behind", .gauge,
            "1 if a peer lacks entries committed over two seconds ago, or has no vote yet.")
    }

    func set(_ status: NodeStatus, in metrics: inout Metrics) {
        // The alerts of removed members must clear, and their series must leave room for new members.
        let present: Set<String> = Set(status.links.map(\.name))
        for family in [sent, received, failed, roundTrip, lag, isBehind] {
            metrics.removeSeries(in: family, except: present)
        }
        for link in status.links {
            metrics.set(metrics.gauge(in: sent, [link.name]), to: link.sent)
            metrics.set(metrics.gauge(in: received, [link.name]), to: link.received)
            metrics.set(metrics.gauge(in: failed, [link.name]), to: link.failed)
            metrics.set(metrics.gauge(in: roundTrip, [link.name]), to: link.roundTrip?.seconds ?? 0)
            let member = status.members.first { $0.name == link.name }
            metrics.set(metrics.gauge(in: lag, [link.name]), to: member?.lagEntries ?? 0)
            metrics.set(metrics.gauge(in: isBehind, [link.name]), to: member?.isBehind == true ? 1 : 0)
        }
    }
}
