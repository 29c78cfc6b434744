package import Primitives

extension Limits {
    /// The maximum number of namespaces.
    package static let namespaces = 1_000
    /// The maximum number of namespace replicas on one node. Each has threads and sends heartbeats.
    package static let replicasPerNode = 64
}

/// Chooses the nodes for replicas. It runs in the state machine, so it sees only replicated state.
struct ReplicaPlacer {
    private let members: [ClusterMember]
    /// The nodes that are chosen last, because they were unreachable when the command was proposed.
    private let unreachable: [NodeID]
    private var replicaCounts: [NodeID: Int] = [:]

    init(members: [ClusterMember], namespaces: [Namespace], unreachable: [NodeID] = []) {
        (self.members, self.unreachable) = (members, unreachable)
        for namespace in namespaces {
            for replica in namespace.desiredReplicas { replicaCounts[replica.node, default: 0] += 1 }
        }
    }

    /// The number of members that can take no further replica.
    var fullNodeCount: Int { members.count { isFull($0) } }

    func isFull(_ member: ClusterMember) -> Bool {
        replicaCounts[member.id, default: 0] >= Limits.replicasPerNode
    }

    /// Returns at most `count` hosts for a namespace: its current ones, then those with the fewest replicas.
    mutating func nodes(for namespace: Namespace, count: Int) -> [ClusterMember] {
        let hosts = Set(namespace.desiredReplicas.map(\.node))
        let current = ranked(members.filter { hosts.contains($0.id) }).prefix(count)
        let added = ranked(members.filter { !hosts.contains($0.id) && !isFull($0) })
            .prefix(count - current.count)
        for member in added { replicaCounts[member.id, default: 0] += 1 }
        return (current + added).sorted { $0.id < $1.id }
    }

    private func ranked(_ candidates: [ClusterMember]) -> [ClusterMember] {
        func rank(_ member: ClusterMember) -> (Int, Int, NodeID) {
            (unreachable.contains(member.id) ? 1 : 0, replicaCounts[member.id, default: 0], member.id)
        }
        return candidates.sorted { rank($0) < rank($1) }
    }
}

extension Keyspace {
    /// Returns why the cluster can't change to `list` yet; nil if every namespace would keep its quorum. The
    /// replicas on a removed node are unreachable at once, so the others must be able to replace them.
    package func namespaceRejection(ofMembers list: ClusterMembers, unreachable: [NodeID] = [])
        -> NamespaceRejection?
    {
        let staying = Set(list.active.map(\.id))
        let removed = Set(memberList.active.map(\.id)).subtracting(staying)
        guard !removed.isEmpty else { return nil }
        func keepsQuorum(_ replicas: [ReplicaAssignment]) -> Bool {
            replicas.count { staying.contains($0.node) && !unreachable.contains($0.node) } * 2
                > replicas.count
        }
        for namespace in namespaces() where namespace.isReady {
            let lost = namespace.replicas.filter { removed.contains($0.node) }
            // A replica of an abandoned move may have become a voter without confirmation.
            let isUncertain = lost.contains { $0.isLeaving && !$0.isVoter }
            let isSafe = keepsQuorum(namespace.voters) && keepsQuorum(namespace.desiredReplicas)
            if lost.isEmpty || isSafe && !isUncertain { continue }
            let down = namespace.replicas.filter {
                staying.contains($0.node) && unreachable.contains($0.node)
            }
            return .needsNodes(
                namespace.name, nodes: lost.map(\.nodeName), unreachable: down.map(\.nodeName),
                isMoving: namespace.isMoving)
        }
        return nil
    }

    /// Replaces the replicas on removed nodes, and adds those for which the cluster had too few nodes.
    mutating func repairNamespaces(unreachable: [NodeID] = []) {
        let (all, members) = (namespaces(), memberList.active)
        var placer = ReplicaPlacer(members: members, namespaces: all, unreachable: unreachable)
        for old in all {
            var namespace = old
            if namespace.isReady {
                namespace.assign(to: placer.nodes(for: namespace, count: namespace.replicaCount))
            } else if old.replicas.contains(where: { memberList.hasRemoved($0.node) }) {
                // A bootstrap needs all initial replicas, so start over. No client has used the group yet.
                let nodes = placer.nodes(for: namespace, count: namespace.replicaCount)
                guard !nodes.isEmpty else { continue }
                namespace.group = nextGroupID()
                namespace.reset(to: nodes)
            }
            if namespace != old { set(namespace) }
        }
    }

    /// Distributes the namespaces over the members of a cluster that is restored from a backup. Returns the
    /// name of a namespace for which no node has room, if there is one.
    package mutating func placeRestoredNamespaces(on members: [ClusterMember]) -> String? {
        var placer = ReplicaPlacer(members: members, namespaces: [])
        for var namespace in namespaces() {
            let nodes = placer.nodes(for: Namespace(), count: namespace.replicaCount)
            guard !nodes.isEmpty else { return namespace.name }
            namespace.reset(to: nodes)
            for index in namespace.replicas.indices { namespace.replicas[index].isVoter = namespace.isReady }
            // A restored group advances its own counters. One that was still being created has no backup.
            namespace.continuesCounters = !namespace.isReady
            set(namespace)
        }
        _ = takeNotifications()
        return nil
    }
}
