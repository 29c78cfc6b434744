import NodeSettings
import Primitives
import Store

/// Keeps a restored cluster's replicas within its members' memory.
struct RestoreBudget {
    /// The memory of a node without data, and that of the buffers of one load.
    private static let baseBytes: Int = 32 << 20
    private static let maxLoads: Int = 8
    /// The part of the limit, in percent, that a member fills if the cluster needs hosts anyway.
    private static let preferredPercent: Int = 50

    private let local: MemoryBudget
    /// The limit of every new member, if that is known.
    private let sharedLimit: Int?
    /// What the nodes of the old cluster have reported, by name.
    private let reports: [String: NodeReport]
    private let rootBytes: Int
    /// Whether the old cluster still waited for hosts.
    private let lackedHosts: Bool
    private(set) var sizes: [GroupID: Int] = [:]

    init(root: Keyspace, local: MemoryBudget, sharedLimit: Int?) {
        self.local = local
        self.sharedLimit = sharedLimit
        reports = Dictionary(root.memberList.active.map { ($0.name, root.placement(of: $0.id).report) }) {
            first, _ in first
        }
        rootBytes = Self.baseBytes + root.stateBytes
        let deferred: [Namespace] = root.namespaces().filter(\.isDeferred)
        lackedHosts = !deferred.isEmpty
        for entry in deferred { sizes[entry.group] = entry.restored.deferredBytes }
        for replica in reports.values.flatMap(\.replicas) { raiseSize(of: replica.group, to: replica.bytes) }
        // Each shard gets a group of its own, but the reports have only its carrier's size.
        let carried: [GroupID: [Namespace]] = Dictionary(grouping: root.namespaces().filter(\.isCarried)) {
            $0.group
        }
        for carrier in root.carriers {
            guard let total = sizes.removeValue(forKey: carrier.group), let shards = carried[carrier.group]
            else { continue }
            for shard in shards {
                raiseSize(of: shard.shardID, to: (total - MemoryBudget.replicaUse) / shards.count)
            }
        }
    }

    mutating func raiseSize(of group: GroupID, to bytes: Int) {
        sizes[group] = max(bytes + MemoryBudget.replicaUse, sizes[group, default: 0])
    }

    /// A member has the zone and the limit of its namesake in the old cluster.
    func placer(for members: [ClusterMember]) -> SitePlacer {
        let smallest: Int? = reports.values.map(\.memoryLimit).filter { $0 > 0 }.min()
        let nodes: [SitePlacer.Node] = members.map { member in
            let report: NodeReport = reports[member.name] ?? NodeReport()
            let oldLimit: Int? = report.memoryLimit > 0 ? report.memoryLimit : smallest
            guard let limit = sharedLimit ?? oldLimit,
                lackedHosts || reports.count > members.count
                    || reports.values.contains(where: { $0.memoryLimit > limit })
            else {
                // The sizes are estimates, and the data did fit on as many such nodes.
                return SitePlacer.Node(member, zone: report.zone, maxBytes: .max, preferredBytes: .max)
            }
            return SitePlacer.Node(
                member, zone: report.zone, maxBytes: MemoryBudget(limit: limit).warning - rootBytes,
                preferredBytes: limit / 100 * Self.preferredPercent - rootBytes)
        }
        return SitePlacer(nodes: nodes, sizes: sizes)
    }

    /// The number of stores that can be loaded at a time.
    var concurrency: Int {
        let perLoad: Int = Self.baseBytes + 2 * (sizes.values.max() ?? 0)
        return min(max(1, (local.warning - rootBytes) / perLoad), Self.maxLoads)
    }

    func check(needing bytes: Int) throws(StartError) {
        guard Self.baseBytes + bytes > local.limit else { return }
        throw .failure(
            "this node needs about \((Self.baseBytes + bytes) >> 20) MiB of memory, but its limit is "
                + "\(local.limit >> 20) MiB: give every member's restore the same --memory-limit, which must "
                + "hold the largest shard, so that other namespaces wait for hosts")
    }
}
