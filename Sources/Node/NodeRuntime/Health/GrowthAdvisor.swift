import Admission
import Diagnostics
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// For the doctor, finds the shards that fill or overload this node although other nodes could help.
final class GrowthAdvisor: EnvironmentAccess {
    /// Placement relieves a node only if another would stay below this part of its memory limit.
    private static let maxTargetPercent: Int = 60

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let calls: NodeScheduler

    init(root: RootReplica, host: NamespaceHost, calls: NodeScheduler) {
        environment = root.environment
        self.root = root
        self.host = host
        self.calls = calls
    }

    var checks: [any DiagnosticCheck] {
        let isLowOnMemory: Bool =
            account.ledger.conditions.contains(where: \.isMemoryFull)
            || Memory.used() >= environment.memoryBudget.warning
        let overloaded: String? = calls.load.overload?.source.namespace
        guard isLowOnMemory || overloaded != nil else { return [] }
        let shards: [OpenShard] = host.loops.all.flatMap(host.shards)
        let busy: [OpenShard] = shards.filter { $0.entry.baseName == overloaded }
        return [isLowOnMemory ? memoryCheck(shards) : nil, loadCheck(busy)].compactMap { $0 }
    }

    /// A pinned shard has the nodes that its operator wants, and a moving one may be getting better ones.
    private func isUnaided(_ shard: OpenShard) -> Bool {
        !shard.entry.isPinned && shard.entry.isSettled && shard.entry.residence.destination == nil
    }

    /// Returns the working nodes that have none of these shards.
    private func spareNodes(beside shards: [Namespace]) -> [ClusterMember] {
        let live: Set<NodeID> = root.replica.health.liveNodes
        let used: Set<NodeID> = Set(shards.flatMap(\.replicas).map(\.node))
        return root.core.keyspace.memberList.active.filter {
            live.contains($0.id) && !used.contains($0.id)
                && !root.core.keyspace.placement(of: $0.id).isDraining
        }
    }

    private func memoryCheck(_ shards: [OpenShard]) -> (any DiagnosticCheck)? {
        guard let largest = shards.max(by: { $0.statistics.memoryBytes < $1.statistics.memoryBytes }),
            largest.statistics.memoryBytes >= environment.memoryBudget.limit / 4, isUnaided(largest)
        else { return nil }
        var roomy: [ClusterMember] = []
        for member in spareNodes(beside: [largest.entry]) {
            let report: NodeReport = root.core.keyspace.placement(of: member.id).report
            let free: Int = report.memoryLimit / 100 * Self.maxTargetPercent - report.memoryUsed
            guard free < largest.statistics.memoryBytes else { return nil }
            if report.memoryUsed < report.memoryLimit / 2 { roomy.append(member) }
        }
        return roomy.isEmpty ? nil : stats(of: largest.entry, lacks: .memory, spare: roomy)
    }

    /// `shards` are this node's shards of the namespace that overloads it.
    private func loadCheck(_ shards: [OpenShard]) -> (any DiagnosticCheck)? {
        let total: Int = shards.reduce(0) { $0 + $1.statistics.requestsPerSecond }
        // Placement parts several hot shards by itself.
        let hot: [OpenShard] = shards.filter { $0.statistics.requestsPerSecond * 4 > total }
        guard hot.count == 1, let shard = hot.first, isUnaided(shard),
            shard.statistics.requestsPerSecond * 2 > total
        else { return nil }
        // A node's only shard of the namespace may be no busier than those on the other nodes.
        let rivals: [Namespace] =
            shards.count > 1 ? [shard.entry] : root.core.keyspace.shards(of: shard.entry.baseName)
        let spare: [ClusterMember] = spareNodes(beside: rivals)
        guard spare.count >= shard.entry.replicaCount else { return nil }
        return stats(of: shard.entry, lacks: .processor, spare: spare)
    }

    private func stats(
        of shard: Namespace, lacks resource: OutgrownShardStats.Resource, spare: [ClusterMember]
    )
        -> OutgrownShardStats
    {
        var stats: OutgrownShardStats = OutgrownShardStats(
            shard: shard.name, lacks: resource, spareNodes: spare.map(\.name))
        stats.shardCount = shard.sharding.count
        stats.maxShardCount = Sharding.counts.upperBound
        stats.depth = shard.sharding.depth
        return stats
    }
}
