import Diagnostics
import NamespaceRuntime
import NodeCore
import NodeServices
import NodeSettings
import NodeStorage
import Primitives
import ReplicaRuntime
import Store

/// Reports on the namespaces for the node's doctor, metrics and memory breakdown.
final class NamespaceMonitor: EnvironmentAccess {
    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let relay: RelayService
    private let ports: PortMonitor
    private let sizeLimits: SizeLimitController
    /// When the doctor first saw each version of a namespace that is being created or moved.
    private var changes: [GroupID: (version: UInt64, since: Instant)] = [:]

    init(
        root: RootReplica, host: NamespaceHost, relay: RelayService, ports: PortMonitor,
        sizeLimits: SizeLimitController
    ) {
        (environment, self.root, self.host, self.relay) = (root.environment, root, host, relay)
        self.ports = ports
        self.sizeLimits = sizeLimits
    }

    private var replicas: [ReplicaStatistics] { host.loops.all.map(\.statistics) }

    var memoryBytes: Int { replicas.reduce(0) { $0 + $1.memoryBytes } }

    var counts: NamespaceMetrics.Counts {
        var counts: NamespaceMetrics.Counts = NamespaceMetrics.Counts()
        counts.namespaces = Set(host.catalogue.values.map(\.baseName)).count
        counts.replicas = replicas.count + host.failures.count
        counts.unhealthy =
            host.failures.count + replicas.count { $0.isLeaderless || $0.failure != nil }
        counts.failedBackups = replicas.count(where: \.hasFailedBackup) + host.finalBackups.failures.count
        counts.backupLag = host.backupLag
        counts.quiescent = host.loops.all.count(where: \.status.isQuiescent)
        counts.moving = host.catalogue.values.count(where: \.isMoving)
        counts.relayed = relay.client.callCount
        counts.unavailablePorts = ports.checks.count
        counts.full = sizeLimits.checks.count(where: \.rejectsWrites)
        return counts
    }

    func checks() -> [any DiagnosticCheck] {
        let live = root.liveNodes
        let groups = Set(host.catalogue.values.map(\.group))
        changes = changes.filter { groups.contains($0.key) }
        // Each node reports on the groups that it hosts, and the leader on all, because a group may have no
        // node left that could.
        let isLeader = root.core.isLeader
        // While its disk hangs, a follower's catalogue may list replicas that have been moved.
        let isCurrent: Bool = !account.ledger.isDiskStalled
        let entries = host.catalogue.values.filter {
            isLeader || isCurrent && $0.replica(on: memberList.localID) != nil
        }
        let checks: [any DiagnosticCheck] =
            entries.map { stats(of: $0, live: live) }
            + (isLeader && !entries.isEmpty ? [placementStats(live: live)] : [])
            + replicas.flatMap(\.checks) + host.finalBackups.failures + ports.checks
        return checks + sizeLimits.checks + replicas.flatMap { $0.busyKeys.checks(at: now) }
    }

    private func placementStats(live: Set<NodeID>) -> PlacementStats {
        let keyspace = root.core.keyspace
        let members = keyspace.memberList.active
        var (stats, zones) = (PlacementStats(), [NodeID: Substring]())
        for member in members {
            let placement = keyspace.placement(of: member.id)
            zones[member.id] = placement.report.zone.split(separator: "/").first
            guard placement.isDraining else { continue }
            let hosted = host.catalogue.values.filter { $0.replica(on: member.id) != nil }
            if !hosted.isEmpty, hosted.allSatisfy(\.isSettled) { stats.stalledDrains.append(member.name) }
        }
        stats.isPaused = keyspace.placementSettings.isPaused
        let unreachable: Set<NodeID> = Set(members.map(\.id)).subtracting(live)
        stats.suspendsRepairs =
            members.count > 3
            && PlacementPlanner.suspendsRepairs(
                unreachable: unreachable, of: members.count, hosting: host.catalogue.values)
        guard Set(zones.values).count > 1 else { return stats }
        stats.inOneZone = host.catalogue.values.filter { namespace in
            let used = namespace.voters.compactMap { zones[$0.node] }
            return namespace.isSettled && namespace.voters.count > 1
                && used.contains { zone in used.count { $0 == zone } * 2 > namespace.voters.count }
        }
        .map(\.name).sorted()
        return stats
    }

    private func stats(of namespace: Namespace, live: Set<NodeID>) -> NamespaceStats {
        var stats = NamespaceStats(name: namespace.name, requestedReplicas: namespace.replicaCount)
        stats.isRestoring = namespace.isRestoring
        stats.awaitsHosts = namespace.awaitsHosts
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
        if let replica = host.loops[namespace.group]?.statistics {
            reason = replica.failure
            stats.hasNoLeader =
                replica.isLeaderless && stats.voters.contains(configuration.name) && reason == nil
            if namespace.isReady, stats.voters.contains(configuration.name) {
                stats.missingVote = replica.missingVote
            }
            // Gossip is slow to notice failures after a restart, but each election attempt tests the links.
            let silent = stats.hasNoLeader ? replica.unreachableReplicas : []
            stats.unreachable = namespace.voters.filter { !live.contains($0.node) || silent.contains($0.id) }
                .map(\.nodeName)
        }
        stats.localFailure = reason.map { ($0, directory.path) }
        return stats
    }
}
