import Primitives

/// Chooses the nodes of the groups that a restore creates, counting the room that the old groups will free.
struct RestorePlacer {
    private let job: RestoreJob
    /// The nodes of the groups that are replaced, by name. They keep their pins and ports that way.
    private let previousNodes: [String: [NodeID]]
    private var placer: ReplicaPlacer
    private var seedCounts: [NodeID: Int] = [:]

    init(_ job: RestoreJob, in state: Keyspace, unreachable: [NodeID]) {
        let ended: Set<GroupID> = Set(job.replaced + state.carriers(endedBy: job).map(\.group))
        self.job = job
        previousNodes = Dictionary(
            uniqueKeysWithValues: state.namespaces().filter { ended.contains($0.shardID) }.map {
                ($0.name, $0.desiredReplicas.map(\.node))
            })
        placer = ReplicaPlacer(
            state, namespaces: state.groups().filter { !ended.contains($0.group) }, unreachable: unreachable)
        for shard in job.shards { placer.setSize(shard.contents.bytes, of: shard.entry.group) }
    }

    /// Returns the node that loads a shard. It throws if the shard's replicas would not fit.
    mutating func seedNode(of shard: RestoreJob.Shard) throws(Rejection) -> ClusterMember {
        if let survivor = shard.survivor?.replica {
            guard let node = placer[survivor.node] else { throw .namespace(.unknownNode(survivor.nodeName)) }
            return node.member
        }
        let nodes: [ClusterMember] = try reachableNodes(of: shard)
        guard let node = nodes.min(by: { seedCounts[$0.id, default: 0] < seedCounts[$1.id, default: 0] })
        else {
            throw .namespace(.tooFewNodes(available: 0, full: 0))
        }
        seedCounts[node.id, default: 0] += 1
        return node
    }

    /// Returns the nodes of all replicas. Unreachable nodes get none, because the group waits for each.
    mutating func reachableNodes(of shard: RestoreJob.Shard) throws(Rejection) -> [ClusterMember] {
        let entry: Namespace = shard.entry
        var hosts: [ReplicaPlacer.Candidate] = []
        for seed in entry.replicas {
            guard let node = placer[seed.node] else { throw .namespace(.unknownNode(seed.nodeName)) }
            hosts.append(node)
            placer.adjustLoad(of: node.id, by: 1, for: entry.group)
        }
        let previous: [NodeID] = previousNodes[entry.name] ?? []
        while hosts.count < entry.replicaCount,
            let node = best(for: entry, beside: hosts, among: previous) ?? best(for: entry, beside: hosts)
        {
            hosts.append(node)
            placer.adjustLoad(of: node.id, by: 1, for: entry.group)
        }
        // A recovery must succeed with whatever room is left.
        if hosts.count < entry.replicaCount, job.source != .replica {
            for node in placer.candidates
            where node.isReachable && !node.isDraining && !hosts.contains(where: { $0.id == node.id }) {
                guard !node.isFull else { throw .namespace(.nodeFull(node.member.name)) }
                try placer.checkCapacity(of: node, for: entry)
            }
        }
        return hosts.map(\.member).sorted { $0.id < $1.id }
    }

    private func best(
        for entry: Namespace, beside hosts: [ReplicaPlacer.Candidate], among nodes: [NodeID]? = nil
    )
        -> ReplicaPlacer.Candidate?
    {
        placer.best(for: entry, beside: hosts) {
            $0.isReachable && nodes?.contains($0.id) != false && placer.fits(entry, on: $0)
        }
    }
}
