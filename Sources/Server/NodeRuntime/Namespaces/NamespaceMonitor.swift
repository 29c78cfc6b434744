import Consensus
import Diagnostics
import NodeCore
import Primitives
import Replication
import Store
import Telemetry

/// Reports on the namespaces for the node's doctor, metrics and memory breakdown.
final class NamespaceMonitor: EnvironmentAccess {
    /// How long a replica may be without a leader before that is reported.
    private static let leaderTimeout = Instant.TimeAmount.seconds(5)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    /// When the doctor first saw each version of a namespace that is being created or moved.
    private var changes: [GroupID: (version: UInt64, since: Instant)] = [:]

    init(root: RootReplica, host: NamespaceHost) {
        (environment, self.root, self.host) = (root.environment, root, host)
    }

    var memoryBytes: Int { host.replicas.reduce(0) { $0 + $1.core.node.replica.memoryUsage.total } }

    var counts: NamespaceMetrics.Counts {
        NamespaceMetrics.Counts(
            namespaces: host.catalogue.count, replicas: host.replicas.count + host.failures.count,
            unhealthy: host.failures.count
                + host.replicas.count { isLeaderless($0) || failure(of: $0) != nil },
            failedBackups: host.replicas.count {
                $0.components.operations.backups.schedule.map { $0.failure != nil || $0.isOverdue } ?? false
            })
    }

    func checks() -> [any DiagnosticCheck] {
        let live = root.liveNodes
        let groups = Set(host.catalogue.values.map(\.group))
        changes = changes.filter { groups.contains($0.key) }
        return host.catalogue.values.map { stats(of: $0, live: live) }
            + host.replicas.flatMap(\.components.operations.backups.stats)
    }

    private func stats(of namespace: Namespace, live: Set<NodeID>) -> NamespaceStats {
        var stats = NamespaceStats(name: namespace.name, requestedReplicas: namespace.replicaCount)
        stats.voters = namespace.voters.map(\.nodeName)
        stats.unreachable = namespace.voters.filter { !live.contains($0.node) }.map(\.nodeName)
        stats.joining = namespace.desiredReplicas.filter { !$0.isVoter }.map(\.nodeName)
        if changes[namespace.group]?.version != namespace.version {
            changes[namespace.group] = (namespace.version, now)
        }
        stats.changeDuration =
            namespace.isReady
            ? now - (changes[namespace.group]?.since ?? now)
            : .milliseconds(Int(wall.milliseconds - namespace.createdAt.milliseconds))
        guard let directory = host.directory(of: namespace) else { return stats }
        var reason = host.failures[directory]
        if let replica = host.replica(of: namespace.group) {
            reason = failure(of: replica)
            stats.hasNoLeader = isLeaderless(replica) && replica.acceptsClients && namespace.isReady
        }
        stats.localFailure = reason.map { ($0, directory.path) }
        return stats
    }

    private func failure(of replica: NamespaceReplica) -> String? {
        if let outOfService = replica.core.outOfService { return outOfService.reason }
        return replica.core.node.consistency.undecided == nil
            ? nil : "its state differs from another replica's"
    }

    private func isLeaderless(_ replica: NamespaceReplica) -> Bool {
        guard !replica.core.node.replica.raft.isReady else { return false }
        return now - (replica.core.node.replica.currentAsOf ?? replica.environment.startedAt)
            > Self.leaderTimeout
    }
}

/// The metrics of the namespaces. They name none, because `/metrics` is public.
struct NamespaceMetrics {
    struct Counts { var namespaces = 0, replicas = 0, unhealthy = 0, failedBackups = 0 }

    private let namespaces, replicas, unhealthy, failedBackups: Metrics.Gauge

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
    }

    func set(_ counts: Counts, in metrics: inout Metrics) {
        metrics.set(namespaces, to: counts.namespaces)
        metrics.set(replicas, to: counts.replicas)
        metrics.set(unhealthy, to: counts.unhealthy)
        metrics.set(failedBackups, to: counts.failedBackups)
    }
}
