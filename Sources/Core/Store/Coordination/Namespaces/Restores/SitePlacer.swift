package import Primitives

/// Distributes the namespaces of a backup over the members of a new cluster.
///
/// The members restore separately and must agree, so it uses only what the backup and the operator state.
package struct SitePlacer {
    package struct Node {
        let member: ClusterMember
        let zone: String
        /// The memory for replicas, and the part of it that is used if some must wait for hosts anyway.
        let maxBytes: Int
        let preferredBytes: Int

        package init(_ member: ClusterMember, zone: String, maxBytes: Int, preferredBytes: Int) {
            self.member = member
            self.zone = zone
            self.maxBytes = maxBytes
            self.preferredBytes = preferredBytes
        }
    }

    private let nodes: [Node]
    private let sizes: [GroupID: Int]

    package init(nodes: [Node], sizes: [GroupID: Int]) {
        self.nodes = nodes
        self.sizes = sizes
    }

    /// Rewrites the catalogue. Each shard gets a group of its own, under its ID. Those that do not fit are
    /// deferred until hosts join.
    package func place(in state: inout Keyspace) {
        for job in state.restoreJobs { state.removeRestoreJob(of: job.name) }
        var old: [Namespace] = state.namespaces()
        for index in old.indices {
            old[index].group = old[index].shardID
            old[index].residence = Residence()
        }
        for carrier in state.carriers { state.remove(carrier) }
        for name in Set(old.map(\.baseName)).sorted() where state.isDividing(name) {
            state.coordination.remove(RowKey(.division, name))
        }
        var entries: [Namespace] = place(old, room: \.maxBytes)
        if entries.contains(where: \.isDeferred) {
            let largest: Int = old.map(size).max() ?? 0
            entries = place(old) { min($0.preferredBytes, $0.maxBytes - largest) }
        }
        for entry in entries { state.set(entry) }
        _ = state.takeNotifications()
    }

    private func size(of entry: Namespace) -> Int { max(1, sizes[entry.group, default: 0]) }

    private func place(_ entries: [Namespace], room: (Node) -> Int) -> [Namespace] {
        let byID: [NodeID: Node] = Dictionary(uniqueKeysWithValues: nodes.map { ($0.member.id, $0) })
        var placer: ReplicaPlacer = ReplicaPlacer(members: nodes.map(\.member)) { byID[$0.id]?.zone ?? "" }
        var free: [NodeID: Int] = byID.mapValues(room)
        var deferredCount: Int = 0
        return entries.sorted { (size(of: $1), $0.name) < (size(of: $0), $1.name) }.map { old in
            let count: Int = min(old.replicaCount, nodes.count)
            var hosts: [ReplicaPlacer.Candidate] = []
            while hosts.count < count,
                let node = placer.best(
                    for: old, beside: hosts, where: { free[$0.id, default: 0] >= size(of: old) })
            {
                hosts.append(node)
            }
            guard hosts.count == count else {
                deferredCount += 1
                return deferred(old, on: nodes[deferredCount % nodes.count].member)
            }
            for host in hosts {
                placer.adjustLoad(of: host.id, by: 1, for: old.group)
                free[host.id, default: 0] -= size(of: old)
            }
            return restored(old, on: hosts.map(\.member).sorted { $0.id < $1.id })
        }
    }

    private func restored(_ old: Namespace, on members: [ClusterMember]) -> Namespace {
        var entry: Namespace = old
        entry.isRestoring = false
        entry.restored = RestoredGroup()
        entry.isPinned = false
        entry.reset(to: members)
        for index in entry.replicas.indices { entry.replicas[index].isVoter = entry.isReady }
        // A restored group advances its own counters. One that was still being created has no backup.
        entry.continuesCounters = !entry.isReady
        return entry
    }

    private func deferred(_ old: Namespace, on member: ClusterMember) -> Namespace {
        var entry: Namespace = restored(old, on: [member])
        guard entry.isReady else { return entry }
        entry.isRestoring = true
        entry.restored.deferredBytes = size(of: old)
        entry.replicas[0].isLeaving = true
        return entry
    }
}
