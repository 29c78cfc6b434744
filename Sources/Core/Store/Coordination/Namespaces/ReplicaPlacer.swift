package import Primitives

extension Limits {
    /// The maximum number of namespaces and shards, and also that of the groups that carry shards.
    package static let groups = 10_000
    /// The maximum number of namespace replicas on one node. Each has threads and file descriptors.
    package static let replicasPerNode = 256
}

/// Decides on which nodes a replica fits, and ranks them. Every placement uses it, also those in the state
/// machine, so it is deterministic.
struct ReplicaPlacer {
    struct Candidate {
        let member: ClusterMember
        /// A number for each prefix of the node's zone. Nodes in the same failure domain have equal numbers.
        var domains: [Int] = []
        var zone: String = ""
        var isDraining = false, isReachable = true
        /// The number of replicas and the memory in use, once all moves in flight have finished.
        var load = 0, memoryUsed = 0
        /// 0 if the node has not reported its memory.
        var memoryLimit = 0
        var capacity: NodeCapacity?
        /// The disk space beyond the node's reserve, once all moves in flight have finished.
        var diskLeft: Int = 0
        fileprivate(set) var portsByNamespace: [String: Set<NamespacePort.API>] = [:]

        var id: NodeID { member.id }
        var isFull: Bool { load >= Limits.replicasPerNode }

        private func ports(for namespace: Namespace) -> Set<NamespacePort.API> {
            portsByNamespace[namespace.name] ?? []
        }

        /// Returns the node's ports for a namespace that none of the others has.
        func uniquePorts(for namespace: Namespace, beside others: [Candidate]) -> Set<NamespacePort.API> {
            guard let ports = portsByNamespace[namespace.name] else { return [] }
            return others.reduce(ports) { $1.id == id ? $0 : $0.subtracting($1.ports(for: namespace)) }
        }

        /// Rates the node's ports for a namespace. An API that the others lack outweighs all shared ones.
        /// Being the only one in the leader zone counts less than any port.
        func affinity(for namespace: Namespace, beside others: [Candidate]) -> Int {
            func isInLeaderZone(_ node: Candidate) -> Bool {
                !namespace.leaderZone.isEmpty && NodeReport.isZone(node.zone, within: namespace.leaderZone)
            }
            let score: Int =
                4 * uniquePorts(for: namespace, beside: others).count + ports(for: namespace).count
            let isNeeded: Bool =
                isInLeaderZone(self) && !others.contains { $0.id != id && isInLeaderZone($0) }
            return 2 * score + (isNeeded ? 1 : 0)
        }

        /// Returns whether `bytes` more would take the memory in use above `percent` of the limit.
        func exceeds(percent: Int, adding bytes: Int = 0) -> Bool {
            memoryLimit > 0 && memoryUsed + bytes > memoryLimit / 100 * percent
        }

        /// Returns the resource that the node lacks for a further replica of this size.
        func shortage(forReplica bytes: Int) -> NodeResource? {
            capacity.map { load >= $0.maxReplicas } == true ? .descriptors : shortage(forData: bytes)
        }

        /// The same for further data in a replica that the node already has.
        func shortage(forData bytes: Int) -> NodeResource? {
            guard let capacity else { return exceeds(percent: fullMemoryMark, adding: bytes) ? .memory : nil }
            if memoryUsed + capacity.replicaMemory + bytes > capacity.maxMemory { return .memory }
            return capacity.diskCost(ofReplica: bytes) > diskLeft ? .disk : nil
        }

        /// Whether the node has room for a replica that could also stay where it is. The margins keep the
        /// replica from moving back.
        func hasSpareRoom(forReplica bytes: Int) -> Bool {
            shortage(forReplica: bytes) == nil && !exceeds(percent: lowMemoryMark, adding: bytes)
                && capacity.map { diskLeft >= 2 * $0.diskCost(ofReplica: bytes) + diskMargin } ?? true
        }

        /// Whether the node has more replicas than its disk or its descriptors allow.
        var isOverCapacity: Bool { capacity.map { diskLeft < 0 || load > $0.maxReplicas } ?? false }

        fileprivate mutating func charge(replicas count: Int, ofSize bytes: Int) {
            memoryUsed += count * (bytes + (capacity?.replicaMemory ?? 0))
            diskLeft -= count * (capacity?.diskCost(ofReplica: bytes) ?? 0)
        }
    }

    /// Replicas move off a node above the high mark, but only to nodes that stay below the low mark. The gap
    /// keeps them from moving back.
    static let lowMemoryMark = 60, highMemoryMark = 70
    /// Above this mark, a node takes no replica even for a repair, a drain or its ports.
    static let fullMemoryMark = 80
    private static let diskMargin: Int = 64 << 20

    private(set) var candidates: [Candidate]
    private var indices: [NodeID: Int] = [:]
    /// The largest reported size of each group's replicas.
    private var sizes: [GroupID: Int] = [:]
    /// Old entries place replicas whether or not they fit.
    private var checksCapacity: Bool = false
    /// The replicas on each node, by ``Namespace/family``. Nil for old entries, which ignore them.
    private var families: [String: [NodeID: Int]]?
    /// The voters that have deferred seeds to pass on, and the size of all of those.
    private var seedHolders: Set<NodeID> = []
    private var deferredBytes: Int = 0

    /// Creates a placer for members without replicas.
    init(members: [ClusterMember], zone: (ClusterMember) -> String) {
        candidates = members.map { Candidate(member: $0) }
        var domains: [[Substring]: Int] = [:]
        for (index, member) in members.enumerated() {
            indices[member.id] = index
            candidates[index].zone = zone(member)
            let parts: [Substring] = candidates[index].zone.split(separator: "/")
            for prefix in parts.indices.map({ Array(parts[...$0]) }) {
                domains[prefix] = domains[prefix] ?? domains.count
                candidates[index].domains.append(domains[prefix, default: 0])
            }
        }
    }

    init(_ state: Keyspace, namespaces: some Sequence<Namespace>, unreachable: some Sequence<NodeID> = []) {
        self.init(members: state.memberList.active) { state.placement(of: $0.id).report.zone }
        checksCapacity = state.rules.checksNodeCapacity
        if state.rules.spreadsShards { families = [:] }
        for index in candidates.indices {
            let placement = state.placement(of: candidates[index].id)
            candidates[index].isDraining = placement.isDraining
            candidates[index].memoryLimit = placement.report.memoryLimit
            for port in placement.report.ports {
                candidates[index].portsByNamespace[port.namespace, default: []].insert(port.api)
            }
            let capacity: NodeCapacity? = state.capacity(of: candidates[index].id)
            candidates[index].capacity = capacity
            candidates[index].diskLeft = capacity.map { $0.diskFree - $0.diskReserve } ?? 0
            // Count only what is used outside the replicas here. The desired replicas are added below.
            candidates[index].memoryUsed = placement.report.memoryUsed
            for replica in placement.report.replicas {
                sizes[replica.group] = max(replica.bytes, sizes[replica.group, default: 0])
                candidates[index].charge(replicas: -1, ofSize: replica.bytes)
            }
        }
        for node in unreachable { if let index = indices[node] { candidates[index].isReachable = false } }
        for namespace in namespaces {
            if namespace.isDeferred, let seed = namespace.voters.first {
                let bytes: Int = max(size(of: namespace.group), namespace.restored.deferredBytes)
                setSize(bytes, of: namespace.group)
                if seed.isLeaving {
                    seedHolders.insert(seed.node)
                    deferredBytes += bytes
                }
            }
            for replica in namespace.replicas where !replica.isLeaving {
                adjustLoad(of: replica.node, by: 1, for: namespace.group)
            }
            if families != nil { countSiblings(of: namespace) }
        }
    }

    subscript(node: NodeID) -> Candidate? { indices[node].map { candidates[$0] } }

    func size(of group: GroupID) -> Int { sizes[group, default: 0] }

    /// Sets the size of a group that no node has reported yet.
    mutating func setSize(_ bytes: Int, of group: GroupID) { sizes[group] = bytes }

    /// Whether a further replica fits on a node. A node that has not reported takes no existing data.
    func fits(_ namespace: Namespace, on node: Candidate) -> Bool {
        let bytes: Int = size(of: namespace.group)
        if checksCapacity, node.memoryLimit == 0, bytes > 0 { return false }
        // Such a voter needs its memory to load the seeds, unless it has room to keep them all.
        if bytes > 0, seedHolders.contains(node.id),
            node.exceeds(percent: Self.lowMemoryMark, adding: max(bytes, deferredBytes))
        {
            return false
        }
        return node.shortage(forReplica: bytes) == nil
    }

    /// Whether the state machine may assign a replica to a node. A leaving replica already has its room.
    private func mayAssign(_ namespace: Namespace, to node: Candidate) -> Bool {
        !checksCapacity || namespace.replica(on: node.id)?.isVoter == true && !namespace.isDeferred
            || fits(namespace, on: node)
    }

    func checkCapacity(of node: Candidate, for namespace: Namespace) throws(Rejection) {
        guard !mayAssign(namespace, to: node) else { return }
        throw .namespace(
            .noCapacity(
                namespace.clientName, node: node.member.name,
                node.shortage(forReplica: size(of: namespace.group))))
    }

    /// Treats a node as draining.
    mutating func exclude(_ node: NodeID) {
        if let index = indices[node] { candidates[index].isDraining = true }
    }

    mutating func adjustLoad(of node: NodeID, by change: Int, for group: GroupID) {
        guard let index = indices[node] else { return }
        candidates[index].load += change
        let bytes: Int = size(of: group)
        candidates[index].charge(replicas: change, ofSize: bytes)
    }

    /// Also counts the replica among those of its namespace.
    mutating func adjustLoad(of node: NodeID, by change: Int, for namespace: Namespace) {
        adjustLoad(of: node, by: change, for: namespace.group)
        if let family = namespace.family { families?[family, default: [:]][node, default: 0] += change }
    }

    /// Returns how many replicas of a group's family each node has, including the group's own.
    func siblings(of namespace: Namespace) -> [NodeID: Int] {
        namespace.family.flatMap { families?[$0] } ?? [:]
    }

    /// Counts only these groups in their families, at any format level.
    mutating func resetSiblings(to groups: some Sequence<Namespace>) {
        families = [:]
        for group in groups { countSiblings(of: group) }
    }

    private mutating func countSiblings(of namespace: Namespace) {
        guard let family = namespace.family else { return }
        for replica in namespace.replicas where !replica.isLeaving {
            families?[family, default: [:]][replica.node, default: 0] += 1
        }
    }

    /// Returns the number of failure domains that a node shares with the others.
    static func overlap(of node: Candidate, with others: [Candidate]) -> Int {
        var overlap = 0
        for other in others where other.id != node.id {
            let shared = zip(node.domains, other.domains).count { $0 == $1 }
            // Equal zones with several parts name one machine, which is the worst place for a second replica.
            overlap += shared > 1 && node.domains == other.domains ? shared + 8 : shared
        }
        return overlap
    }

    /// Returns the best of the nodes that `isEligible` accepts for a further replica beside `others`.
    func best(
        for namespace: Namespace?, beside others: [Candidate], siblings: [NodeID: Int] = [:],
        where isEligible: (Candidate) -> Bool
    ) -> Candidate? {
        let size: Int = namespace.map { self.size(of: $0.group) } ?? 0
        var best: (rank: (Int, Int, Int, Int, Int, Int), node: Candidate)?
        for node in candidates where !node.isDraining && !node.isFull && isEligible(node) {
            guard !others.contains(where: { $0.id == node.id }) else { continue }
            let ports: Int = namespace.map { node.affinity(for: $0, beside: others) } ?? 0
            let rank = (
                node.isReachable ? 0 : 1,
                node.exceeds(percent: Self.fullMemoryMark, adding: size) ? 0 : -ports,
                Self.overlap(of: node, with: others),
                node.hasSpareRoom(forReplica: size) ? 0 : 1, siblings[node.id] ?? 0, node.load
            )
            if best.map({ rank < $0.rank }) ?? true { best = (rank, node) }
        }
        return best?.node
    }

    /// Returns as many of the hosts that a namespace wants as there are: its current ones, then the best
    /// others.
    mutating func nodes(
        for namespace: Namespace, replacingDraining: Bool = false, addsUnreachable: Bool = true
    )
        -> [ClusterMember]
    {
        var hosts = namespace.desiredReplicas.compactMap { self[$0.node] }
        if replacingDraining { hosts.removeAll(where: \.isDraining) }
        while hosts.count > namespace.replicaCount {
            let counts: [NodeID: Int] = siblings(of: namespace)
            func rank(_ node: Candidate) -> (Int, Int, Int, Int, Int, NodeID) {
                let isUnwanted = !node.isReachable || node.isDraining
                return (
                    isUnwanted ? 1 : 0, -node.affinity(for: namespace, beside: hosts),
                    Self.overlap(of: node, with: hosts), counts[node.id] ?? 0, node.load, node.id
                )
            }
            guard let worst = hosts.max(by: { rank($0) < rank($1) }) else { break }
            hosts.removeAll { $0.id == worst.id }
            adjustLoad(of: worst.id, by: -1, for: namespace)
        }
        while hosts.count < namespace.replicaCount,
            let node = best(
                for: namespace, beside: hosts, siblings: siblings(of: namespace),
                where: { (addsUnreachable || $0.isReachable) && mayAssign(namespace, to: $0) })
        {
            hosts.append(node)
            adjustLoad(of: node.id, by: 1, for: namespace)
        }
        return hosts.map(\.member).sorted { $0.id < $1.id }
    }
}

extension Namespace {
    /// Names the groups that should be on different nodes, as far as possible; nil if there are no others.
    var family: String? {
        guard isCarrier else { return sharding.count > 1 ? baseName : nil }
        return isPinned ? nil : "\(baseName)@\(replicaCount)"
    }
}

extension Keyspace {
    /// Returns why the cluster can't change to `list` yet; nil if every namespace would keep its quorum. The
    /// replicas on a removed node are unreachable at once, so the others must be able to replace them.
    package func namespaceRejection(
        ofMembers list: ClusterMembers, unreachable: [NodeID] = [], hasSuccessor: Bool = false
    ) -> NamespaceRejection? {
        let staying = Set(list.active.map(\.id))
        let removed = Set(memberList.active.map(\.id)).subtracting(staying)
        guard !removed.isEmpty else { return nil }
        func keepsQuorum(_ replicas: [ReplicaAssignment]) -> Bool {
            replicas.count { staying.contains($0.node) && !unreachable.contains($0.node) } * 2
                > replicas.count
        }
        for namespace in groups() where namespace.isReady {
            let lost = namespace.replicas.filter { removed.contains($0.node) }
            // A replica of an abandoned move may have become a voter without confirmation.
            let isUncertain = lost.contains { $0.isLeaving && !$0.isVoter }
            let isSafe = keepsQuorum(namespace.voters) && keepsQuorum(namespace.desiredReplicas)
            if lost.isEmpty || isSafe && !isUncertain { continue }
            let down = namespace.replicas.filter {
                staying.contains($0.node) && unreachable.contains($0.node)
            }
            return .needsNodes(
                firstShardName(in: namespace), nodes: lost.map(\.nodeName), unreachable: down.map(\.nodeName),
                isMoving: namespace.isMoving)
        }
        return pinRejection(ofLeaving: removed, hasSuccessor: hasSuccessor)
    }

    /// A bootstrap needs all initial replicas, so it starts over. No client has used the group yet.
    mutating func restartCreation(of namespace: inout Namespace, on nodes: [ClusterMember]) {
        if namespace.isCarrier { renumber(&namespace) } else { namespace.group = nextGroupID() }
        namespace.reset(to: nodes)
    }

    /// Replaces the replicas on removed nodes, and adds those for which the cluster had too few nodes.
    mutating func repairNamespaces(unreachable: [NodeID] = []) {
        let all = groups()
        guard !all.isEmpty else { return }
        var placer = ReplicaPlacer(self, namespaces: all, unreachable: unreachable)
        for old in all {
            var namespace = old
            if namespace.isReady {
                // After a recovery, dead members are removed one by one. None may get a replica meanwhile.
                let addsUnreachable: Bool =
                    !rules.avoidsUnreachableNodes || old.replicas.contains { memberList.hasRemoved($0.node) }
                namespace.assign(
                    to: placer.nodes(for: namespace, addsUnreachable: addsUnreachable), because: .request)
            } else if old.replicas.contains(where: { memberList.hasRemoved($0.node) }) {
                let nodes = placer.nodes(for: namespace)
                guard !nodes.isEmpty else { continue }
                restartCreation(of: &namespace, on: nodes)
            }
            if namespace != old { set(namespace) }
        }
    }
}
