import API
import Backups
import Diagnostics
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Reports on the namespaces for the node's doctor, metrics and memory breakdown.
final class NamespaceMonitor: EnvironmentAccess {
    private static let replicationProblems: [Finding.Code] = [.nodeBehind, .leaderChanges, .stateUnverified]

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let relay: RelayService
    private let ports: PortMonitor
    private let sizeLimits: SizeLimitController
    /// When the doctor first saw each version of a namespace that is being created or moved.
    private var changes: [GroupID: (version: UInt64, since: Instant)] = [:]
    /// When this node first saw each shard's current move to another group.
    private var shardMoves: [ShardID: (epoch: UInt64, since: Instant)] = [:]

    init(
        root: RootReplica, host: NamespaceHost, relay: RelayService, ports: PortMonitor,
        sizeLimits: SizeLimitController
    ) {
        (environment, self.root, self.host, self.relay) = (root.environment, root, host, relay)
        self.ports = ports
        self.sizeLimits = sizeLimits
    }

    func catalogueChanged() {
        let previous: [ShardID: (epoch: UInt64, since: Instant)] = exchange(&shardMoves, with: [:])
        for shard in host.catalogue.values where shard.residence.destination != nil {
            let epoch: UInt64 = shard.residence.lastEpoch
            shardMoves[shard.shardID] =
                previous[shard.shardID].flatMap { $0.epoch == epoch ? $0 : nil } ?? (epoch, now)
        }
    }

    private var replicas: [ReplicaStatistics] { host.loops.all.map(\.statistics) }

    var memoryBytes: Int { replicas.reduce(0) { $0 + $1.memoryBytes } }

    var rejections: [String: Int] { replicas.reduce([:]) { $0.merging($1.rejections, uniquingKeysWith: +) } }

    var counts: NamespaceMetrics.Counts {
        var counts: NamespaceMetrics.Counts = NamespaceMetrics.Counts()
        counts.namespaces = Set(host.catalogue.values.map(\.baseName)).count
        counts.replicas = replicas.count + host.failures.reasons.count
        counts.unhealthy =
            host.failures.reasons.count + replicas.count { $0.isLeaderless || $0.failure != nil }
        counts.failedBackups = replicas.count(where: \.hasFailedBackup) + host.finalBackups.failures.count
        counts.backupLag = host.backupLag
        counts.quiescent = host.loops.all.count(where: \.status.isQuiescent)
        counts.moving = host.catalogue.values.count(where: \.isRelocating)
        counts.relayed = relay.client.callCount
        counts.unavailablePorts = ports.checks.count
        counts.full = sizeLimits.checks.count(where: \.rejectsWrites)
        let live: Set<NodeID> = root.replica.health.liveNodes
        counts.degraded = host.loops.all.count { replica in
            replica.namespace.isReady
                && replica.namespace.voters.count { live.contains($0.node) } < replica.namespace.replicaCount
                || replica.statistics.findings.contains {
                    Self.replicationProblems.map(\.rawValue).contains($0.code)
                }
        }
        for replica in replicas {
            counts.pendingRequests += replica.requests.pending
            counts.waiters += replica.requests.waiting
            counts.leaders += replica.isLeader ? 1 : 0
            counts.keys += replica.keyCount
            counts.logicalBytes += replica.logicalBytes
            counts.logBytes += replica.logBytes
            counts.unappliedEntries += replica.unappliedEntries
        }
        return counts
    }

    func checks() -> [any DiagnosticCheck] {
        let live = root.replica.health.liveNodes
        changes = changes.filter { host.groups[$0.key] != nil }
        // Each node reports on the groups that it hosts, and the leader on all, because a group may have no
        // node left that could.
        let isLeader = root.core.isLeader
        // While its disk hangs, a follower's catalogue may list replicas that have been moved.
        let isCurrent: Bool = !account.ledger.isDiskStalled
        func isReported(_ entry: Namespace) -> Bool {
            isLeader || isCurrent && entry.replica(on: memberList.localID) != nil
        }
        let entries: [Namespace] = host.groups.values.filter(isReported)
        let carried: [GroupID: [Namespace]] = Dictionary(
            grouping: host.catalogue.values.filter(\.isCarried), by: \.group)
        let moves: [any DiagnosticCheck] = host.catalogue.values.filter(isReported).compactMap {
            moveStats(of: $0, live: live)
        }
        let checks: [any DiagnosticCheck] =
            entries.map { stats(of: $0, carrying: carried[$0.group] ?? [], live: live) }
            + (isLeader && !entries.isEmpty ? [placementStats(live: live)] : [])
            + replicas.flatMap(\.checks) + host.finalBackups.failures + ports.checks
        // A group's findings concern each of its shards, through which commands reach it.
        let shards: [any DiagnosticCheck] = ShardStats.summarize(
            replicas.flatMap { replica in replica.shards.map { ($0.name, $0.findings + replica.findings) } })
        return checks + moves + sizeLimits.checks + shards + (isLeader ? [zoneStats()] : [])
    }

    private func moveStats(of shard: Namespace, live: Set<NodeID>) -> ShardMoveStats? {
        guard let arrived = host.destination(of: shard) else { return nil }
        var stats: ShardMoveStats = ShardMoveStats(
            shard: shard.name, destination: arrived.voters.map(\.nodeName),
            duration: now - (shardMoves[shard.shardID]?.since ?? now))
        stats.unreachable = arrived.voters.filter { !live.contains($0.node) }.map(\.nodeName)
        stats.isSealed = host.loops[shard.group]?.status.shards.hasSealed(shard) == true
        return stats
    }

    private func zoneStats() -> ZoneStats {
        let keyspace: Keyspace = root.core.keyspace
        let members: [ClusterMember] = keyspace.memberList.active
        let zones: [NodeID: String] = Dictionary(
            uniqueKeysWithValues: members.map { ($0.id, keyspace.placement(of: $0.id).report.zone) })
        var stats: ZoneStats = ZoneStats(zones: Array(zones.values))
        func add(_ name: String, voters: [NodeID], leaderZone: String) {
            let used: [String] = voters.map { zones[$0] ?? "" }
            stats.add(name, voterZones: used)
            guard !leaderZone.isEmpty, !used.contains(where: { NodeReport.isZone($0, within: leaderZone) })
            else { return }
            stats.outsideLeaderZone.append(name)
        }
        add(
            Namespace.defaultName, voters: members.filter { $0.role == .voter }.map(\.id),
            leaderZone: keyspace.placementSettings.leaderZone)
        for entry in host.groups.values where entry.isSettled {
            add(entry.groupLabel, voters: entry.voters.map(\.node), leaderZone: entry.leaderZone)
        }
        return stats
    }

    private func placementStats(live: Set<NodeID>) -> PlacementStats {
        let keyspace = root.core.keyspace
        let members = keyspace.memberList.active
        var stats: PlacementStats = PlacementStats()
        for member in members {
            let placement = keyspace.placement(of: member.id)
            guard placement.isDraining else { continue }
            let hosted = host.groups.values.filter { $0.replica(on: member.id) != nil }
            let isShardLeaving: Bool = host.catalogue.values.contains {
                $0.residence.destination != nil && $0.replica(on: member.id) != nil
            }
            if !hosted.isEmpty, hosted.allSatisfy(\.isSettled), !isShardLeaving {
                stats.stalledDrains.append(member.name)
            }
        }
        stats.isPaused = keyspace.placementSettings.isPaused
        let unreachable: Set<NodeID> = Set(members.map(\.id)).subtracting(live)
        stats.suspendsRepairs =
            members.count > 3
            && PlacementPlanner.suspendsRepairs(
                unreachable: unreachable, of: members.count, hosting: host.groups.values)
        return stats
    }

    private func stats(of namespace: Namespace, carrying shards: [Namespace], live: Set<NodeID>)
        -> NamespaceStats
    {
        var stats: NamespaceStats = NamespaceStats(
            name: namespace.isCarrier ? namespace.baseName : namespace.name,
            requestedReplicas: namespace.replicaCount)
        if namespace.isCarrier {
            let names: [String] = shards.map(\.name).sorted { ($0.utf8.count, $0) < ($1.utf8.count, $1) }
            stats.carrier = (Int(namespace.group.rawValue), names)
        }
        stats.isRestoring = namespace.isRestoring
        stats.awaitsHosts = namespace.awaitsHosts
        stats.voters = namespace.voters.map(\.nodeName)
        stats.unreachable = namespace.voters.filter { !live.contains($0.node) }.map(\.nodeName)
        stats.joining = namespace.desiredReplicas.filter { !$0.isVoter }.map(\.nodeName)
        if changes[namespace.group]?.version != namespace.version {
            changes[namespace.group] = (namespace.version, now)
        }
        stats.changeDuration =
            namespace.isReady || namespace.isCarrier && shards.isEmpty
            ? now - (changes[namespace.group]?.since ?? now)
            : .milliseconds(Int(wall.milliseconds - namespace.createdAt.milliseconds))
        guard let directory = host.directory(of: namespace) else { return stats }
        var reason = host.failures.reasons[directory]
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
