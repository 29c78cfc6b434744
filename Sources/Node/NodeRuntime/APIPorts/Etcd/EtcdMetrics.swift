import API
import EtcdAPI
import NodeSettings
import Primitives
import Telemetry

/// The metrics of an etcd port, under the names that etcd's dashboards and alerts use.
struct EtcdMetrics {
    /// The native metrics that etcd also has.
    private static let aliases = [
        "parley_raft_has_leader": "etcd_server_has_leader",
        "parley_raft_is_leader": "etcd_server_is_leader",
        "parley_raft_leader_changes_total": "etcd_server_leader_changes_seen_total",
        "parley_raft_commit_index": "etcd_server_proposals_committed_total",
        "parley_raft_applied_index": "etcd_server_proposals_applied_total",
        "parley_requests_pending": "etcd_server_proposals_pending",
        "parley_wal_fsync_seconds": "etcd_disk_wal_fsync_duration_seconds",
        "parley_raft_commit_seconds": "etcd_disk_backend_commit_duration_seconds",
        "parley_store_keys": "etcd_debugging_mvcc_keys_total",
        "parley_store_revision": "etcd_debugging_mvcc_current_revision",
    ]

    private struct Key: Equatable {
        let method: EtcdMethod, code: EtcdError.Code?
    }

    private typealias Series = (count: Metrics.Counter, duration: Metrics.Histogram)

    private var metrics = Metrics()
    private let handled: Metrics.Family
    private let durations: Metrics.Family
    private let peerFailures: Metrics.Family
    private let peerRoundTrips: Metrics.Family
    private let proposalFailures: Metrics.Counter
    /// The frequent keys come first, so searching is cheaper than hashing.
    private var series: [(key: Key, value: Series)] = []
    private let watchers, compactRevision, size, sizeInUse, quota: Metrics.Gauge

    init() {
        handled = metrics.family(
            "grpc_server_handled_total", .counter,
            help: "Finished calls of the etcd API, over both transports.",
            labels: ["grpc_service", "grpc_method", "grpc_type", "grpc_code"])
        durations = metrics.family(
            "grpc_server_handling_seconds", .histogram(bounds: Metrics.latencyBounds),
            help: "Time from a call of the etcd API to its end.",
            labels: ["grpc_service", "grpc_method", "grpc_type"])
        watchers = metrics.gauge("etcd_debugging_mvcc_watcher_total", help: "Watches on this port.")
        compactRevision = metrics.gauge(
            "etcd_debugging_mvcc_compact_revision", help: "The oldest readable revision.")
        size = metrics.gauge("etcd_mvcc_db_total_size_in_bytes", help: "Memory that the store uses.")
        sizeInUse = metrics.gauge(
            "etcd_mvcc_db_total_size_in_use_in_bytes", help: "Memory that the store uses.")
        quota = metrics.gauge(
            "etcd_server_quota_backend_bytes", help: "The store's size at which writes would be rejected.")
        peerFailures = metrics.family(
            "etcd_network_peer_sent_failures_total", .counter,
            help: "Requests that got no response, by peer.", labels: ["To"])
        peerRoundTrips = metrics.family(
            "etcd_network_peer_round_trip_time_seconds", .histogram(bounds: Metrics.latencyBounds),
            help: "Smoothed round-trip time at each scrape, by peer.", labels: ["To"])
        proposalFailures = metrics.counter(
            "etcd_server_proposals_failed_total", help: "Writes on this port that were refused or timed out.")
        for method in [EtcdMethod.range, .put, .txn] { _ = register(Key(method: method, code: nil)) }
    }

    mutating func record(_ method: EtcdMethod, _ code: EtcdError.Code?, duration: Instant.TimeAmount) {
        let key = Key(method: method, code: code)
        let known: Series = series.first { $0.key == key }?.value ?? register(key)
        metrics.increment(known.count)
        metrics.observe(duration.seconds, in: known.duration)
    }

    private mutating func register(_ key: Key) -> Series {
        let method: EtcdMethod = key.method
        let type =
            method.streamsRequests ? "bidi_stream" : method.streamsResponses ? "server_stream" : "unary"
        let labels: [String] = [method.route.service.rawValue, method.name, type]
        let new: Series = (
            metrics.counter(in: handled, labels + [key.code?.name ?? "OK"]),
            metrics.histogram(in: durations, labels)
        )
        series.append((key, new))
        return new
    }

    mutating func set(watchers count: Int, compactRevision revision: UInt64, bytes: Int, freeBytes: Int) {
        metrics.set(watchers, to: count)
        metrics.set(compactRevision, to: revision)
        metrics.set(size, to: bytes)
        metrics.set(sizeInUse, to: bytes)
        metrics.set(quota, to: bytes + freeBytes)
    }

    mutating func set(peers: [NodeStatus.Peer], failedProposals: UInt64) {
        metrics.set(proposalFailures, to: failedProposals)
        let present: Set<String> = Set(peers.map(\.name))
        for family in [peerFailures, peerRoundTrips] { metrics.removeSeries(in: family, except: present) }
        for peer in peers {
            metrics.set(metrics.counter(in: peerFailures, [peer.name]), to: peer.failed)
            let histogram: Metrics.Histogram = metrics.histogram(in: peerRoundTrips, [peer.name])
            if let time = peer.roundTrip { metrics.observe(time.seconds, in: histogram) }
        }
    }

    /// Returns the native metrics, followed by their aliases and the port's own.
    func exposition(after native: [UInt8]) -> [UInt8] {
        var output = native
        for bytes in native.split(separator: UInt8(ascii: "\n")) {
            // A name starts a sample, or follows `# HELP ` or `# TYPE `.
            let start = bytes.startIndex + (bytes.first == UInt8(ascii: "#") ? 7 : 0)
            guard let (name, alias) = Self.aliases.first(where: { bytes[start...].starts(with: $0.key.utf8) })
            else { continue }
            output += bytes[..<start]
            output += alias.utf8
            output += bytes[(start + name.utf8.count)...]
            output.append(UInt8(ascii: "\n"))
        }
        return output + metrics.exposition(.prometheus)
    }
}
