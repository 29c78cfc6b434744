package import Primitives

/// Decides which replicas to move next. It runs on the root group's leader, and does no I/O.
///
/// The priorities are repair, drain, capacity, ports and leader zones, distinct zones, memory, the replica
/// counts of each namespace, and the total ones. Moves in flight count as finished, and no rule undoes the
/// move of an earlier one, so placement settles.
package struct PlacementPlanner {
    /// The limits on moves in flight. A group has at most one.
    package static let maxMovesPerNode = 2, maxMoves = 8
    /// How long a move waits for an unreachable target before another node is chosen.
    package static let targetTimeout = Instant.TimeAmount.seconds(30)

    private typealias Candidate = ReplicaPlacer.Candidate

    private let settings: PlacementSettings
    private let silence: [NodeID: Instant.TimeAmount]
    private let warmingUp: Set<NodeID>, failing: Set<NodeID>
    private let suspendsRepairs: Bool
    private let held: Set<GroupID>
    /// Whether nodes are about to become available. They may complete a replica set for a further carrier.
    private let awaitsNodes: Bool
    /// The groups that have a quorum, or whose creation can start over. Others can't change their replicas.
    private var groups: [Namespace] = []
    private var placer: ReplicaPlacer
    private var movesByNode: [NodeID: Int] = [:]
    private var moveCount = 0
    private var planned: [MoveReplica] = []

    /// - Parameters:
    ///   - namespaces: one entry for each group.
    ///   - silence: for how long each unreachable node has been unreachable.
    ///   - warmingUp: the nodes that have only just joined or returned, and may not have reported their zone.
    ///   - failing: the reachable nodes on which new replicas do not start or catch up.
    ///   - held: the groups that are only repaired, because the ``ShardPlanner`` is moving their shards.
    package init(
        _ state: Keyspace, namespaces: [Namespace], silence: [NodeID: Instant.TimeAmount],
        warmingUp: Set<NodeID> = [], failing: Set<NodeID> = [], held: Set<GroupID> = []
    ) {
        (settings, self.silence, self.warmingUp) = (state.placementSettings, silence, warmingUp)
        self.failing = failing
        self.held = held
        awaitsNodes = warmingUp.contains { silence[$0] == nil }
        placer = ReplicaPlacer(state, namespaces: namespaces, unreachable: silence.keys)
        placer.resetSiblings(to: namespaces.lazy.filter { !held.contains($0.group) })
        suspendsRepairs = Self.suspendsRepairs(
            unreachable: Set(silence.keys), of: placer.candidates.count, hosting: namespaces)
        groups = namespaces.filter { !$0.isReady && !$0.isPinned }
        for namespace in namespaces where namespace.isReady && !namespace.awaitsHosts {
            guard namespace.voters.count(where: isReachable) * 2 > namespace.voters.count else { continue }
            groups.append(namespace)
            // A move that waits for an unreachable or failing node causes no load, and must not block other
            // moves.
            guard namespace.isMoving, !namespace.desiredReplicas.contains(where: isStuck) else {
                continue
            }
            recordMove(between: namespace.replicas.filter { $0.isLeaving || !$0.isVoter }.map(\.node))
        }
    }

    /// Whether so many nodes are unreachable that the cause is probably the network. Rebuilding their
    /// replicas would then only overload the rest. Unreachable nodes without replicas do not count, or every
    /// machine that was ever lost would.
    package static func suspendsRepairs(
        unreachable: Set<NodeID>, of members: Int, hosting namespaces: some Sequence<Namespace>
    ) -> Bool {
        guard !unreachable.isEmpty else { return false }
        let hosts: Int = unreachable.intersection(namespaces.flatMap(\.desiredReplicas).map(\.node)).count
        return hosts * 3 >= members - unreachable.count + hosts
    }

    package mutating func plan() -> [MoveReplica] {
        if !settings.isPaused, !suspendsRepairs { repair() }
        drain()
        guard !settings.isPaused else { return planned }
        relieveCapacity()
        raiseAffinity()
        spreadOverZones()
        relieveMemory()
        balanceNamespaces()
        balanceTotals()
        return planned
    }

    // MARK: Rules

    private mutating func repair() {
        for index in groups.indices where (!silence.isEmpty || !failing.isEmpty) && !groups[index].isPinned {
            let lost = groups[index].desiredReplicas.first { replica in
                guard let silence = silence[replica.node] else { return isStuck(replica) }
                return silence >= (replica.isVoter ? repairDelay : min(repairDelay, Self.targetTimeout))
            }
            // Let a move that can finish do so first.
            let isBlocked = groups[index].desiredReplicas.contains(where: isStuck)
            if let lost, groups[index].isSettled || isBlocked {
                replace(lost.node, in: index, because: .repair)
            }
        }
    }

    private mutating func drain() {
        for index in groups.indices where groups[index].isSettled && !held.contains(groups[index].group) {
            guard let replica = groups[index].replicas.first(where: { placer[$0.node]?.isDraining == true })
            else { continue }
            replace(replica.node, in: index, because: .drain)
        }
    }

    private mutating func relieveCapacity() {
        for node in placer.candidates where node.isOverCapacity {
            let largest: [Int] = groups.indices.filter { groups[$0].replica(on: node.id) != nil }
                .sorted { placer.size(of: groups[$0].group) > placer.size(of: groups[$1].group) }
            for index in largest where isMovable(groups[index]) {
                guard let source = placer[node.id], source.isOverCapacity else { break }
                improve(source, in: index, because: .capacity, among: placer.candidates)
            }
        }
    }

    private mutating func raiseAffinity() {
        let served = Set(placer.candidates.flatMap(\.portsByNamespace.keys))
        for index in groups.indices where isMovable(groups[index]) {
            let hasPorts: Bool = served.contains(groups[index].name)
            guard hasPorts || lacksLeaderZone(groups[index]) else { continue }
            let (namespace, hosts) = (groups[index], hosts(of: groups[index]))
            let sources = hosts.sorted {
                $0.affinity(for: namespace, beside: hosts) < $1.affinity(for: namespace, beside: hosts)
            }
            for source in sources {
                guard improve(source, in: index, because: .port, among: placer.candidates) else { continue }
                if !hasPorts { planned[planned.count - 1].reason = .zone }
                break
            }
        }
    }

    private mutating func spreadOverZones() {
        guard placer.candidates.contains(where: { !$0.domains.isEmpty }) else { return }
        let lowest = lowestOverlaps()
        for index in groups.indices where isMovable(groups[index]) {
            let hosts = hosts(of: groups[index])
            let total = hosts.reduce(0) { $0 + ReplicaPlacer.overlap(of: $1, with: hosts) } / 2
            guard hosts.count >= lowest.count || total > lowest[hosts.count] else { continue }
            for source in hosts.sorted(by: { $0.load > $1.load }) {
                if improve(source, in: index, because: .zone, among: placer.candidates) { break }
            }
        }
    }

    /// Returns the total overlap that the nodes allow, by the number of replicas. Groups that have reached it
    /// need no search.
    private func lowestOverlaps() -> [Int] {
        var (hosts, totals): ([Candidate], [Int]) = ([], [0])
        while hosts.count < 5, let node = placer.best(for: nil, beside: hosts, where: isAvailable) {
            totals.append(totals[hosts.count] + ReplicaPlacer.overlap(of: node, with: hosts))
            hosts.append(node)
        }
        return totals
    }

    private mutating func relieveMemory() {
        for node in placer.candidates where node.exceeds(percent: ReplicaPlacer.highMemoryMark) {
            // Moving small replicas would cause many moves and free little.
            let largest = groups.indices.filter {
                placer.size(of: groups[$0].group) > node.memoryLimit / 200
                    && groups[$0].replica(on: node.id) != nil
            }
            .sorted { placer.size(of: groups[$0].group) > placer.size(of: groups[$1].group) }
            for index in largest where isMovable(groups[index]) {
                guard let source = placer[node.id], source.exceeds(percent: ReplicaPlacer.highMemoryMark)
                else {
                    break
                }
                improve(source, in: index, because: .memory, among: placer.candidates)
            }
        }
    }

    /// One namespace may have all the load, so equal totals are not enough.
    private mutating func balanceNamespaces() {
        let families: [String?: [Int]] = Dictionary(grouping: groups.indices) { groups[$0].family }
        for members in families.filter({ $0.key != nil }).values.sorted(by: { $0[0] < $1[0] }) {
            guard moveCount < Self.maxMoves else { return }
            var counts: [NodeID: Int] = placer.siblings(of: groups[members[0]])
            let most: Int = counts.values.max() ?? 0
            let targets: [NodeID] = placer.candidates.filter {
                most - counts[$0.id, default: 0] > 1 && isAvailable($0) && $0.hasSpareRoom(forReplica: 0)
            }.map(\.id)
            for index in members where !targets.isEmpty && isMovable(groups[index]) {
                let sources: [Candidate] = hosts(of: groups[index]).sorted {
                    (counts[$0.id] ?? 0, $0.load) > (counts[$1.id] ?? 0, $1.load)
                }
                for source in sources {
                    let count: Int = counts[source.id] ?? 0
                    let lighter: [Candidate] = targets.filter {
                        count - counts[$0, default: 0] > Self.tolerance(for: count)
                    }.compactMap { placer[$0] }
                    guard !lighter.isEmpty, improve(source, in: index, because: .balance, among: lighter)
                    else { continue }
                    counts = placer.siblings(of: groups[index])
                    break
                }
            }
        }
    }

    /// Differences of one replica, or of up to a tenth, are not worth a move.
    private static func tolerance(for count: Int) -> Int { max(1, count / 10) }

    private mutating func balanceTotals() {
        var hosted: [NodeID: [Int]] = [:]
        for index in groups.indices {
            for replica in groups[index].replicas { hosted[replica.node, default: []].append(index) }
        }
        for node in placer.candidates.sorted(by: { $0.load > $1.load }) {
            for index in hosted[node.id] ?? [] where isMovable(groups[index]) {
                guard moveCount < Self.maxMoves else { return }
                guard let source = placer[node.id], !isBusy(source.id) else { break }
                var tolerance = Self.tolerance(for: source.load)
                if isPlanted(.balancesForever) { tolerance = 0 }
                let lighter = placer.candidates.filter {
                    source.load - $0.load > tolerance && isAvailable($0) && !isBusy($0.id)
                }
                guard !lighter.isEmpty else { break }
                improve(source, in: index, because: .balance, among: lighter)
            }
        }
    }

    // MARK: Moves

    /// Moves a replica that can't stay where it is.
    private mutating func replace(_ source: NodeID, in index: Int, because reason: MoveReason) {
        guard moveCount < Self.maxMoves, !isBusy(source) else { return }
        let namespace = groups[index]
        // A replica that an unfinished move would have replaced still has the data.
        if let old = namespace.replicas.first(where: {
            $0.isLeaving && $0.isVoter && placer[$0.node].map(isAvailable) == true
        }) {
            return move(source, to: old.node, in: index, because: reason)
        }
        let others: [Candidate] = hosts(of: namespace).filter { $0.id != source }
        func isEligible(_ node: Candidate) -> Bool {
            isAvailable(node) && namespace.replica(on: node.id) == nil && placer.fits(namespace, on: node)
        }
        let siblings: [NodeID: Int] = placer.siblings(of: namespace)
        // Wait for a busy node, if the others would have fewer ports, share more zones, or join two sets.
        guard let best = placer.best(for: namespace, beside: others, siblings: siblings, where: isEligible),
            let target = placer.best(
                for: namespace, beside: others, siblings: siblings,
                where: { isEligible($0) && !isBusy($0.id) }),
            !namespace.isCarrier || siblings[target.id] ?? 0 <= siblings[best.id] ?? 0,
            target.affinity(for: namespace, beside: others)
                == best.affinity(for: namespace, beside: others),
            ReplicaPlacer.overlap(of: target, with: others) == ReplicaPlacer.overlap(of: best, with: others)
        else { return }
        move(source, to: target.id, in: index, because: reason)
    }

    /// Moves a replica that could also stay, if one of `targets` has room and no worse ports. Only a move
    /// to a port may share more zones. Returns whether it moved the replica.
    @discardableResult private mutating func improve(
        _ source: Candidate, in index: Int, because reason: MoveReason, among targets: [Candidate]
    ) -> Bool {
        guard moveCount < Self.maxMoves, !isBusy(source.id) else { return false }
        let namespace = groups[index]
        let (others, size) = (
            hosts(of: namespace).filter { $0.id != source.id }, placer.size(of: namespace.group)
        )
        var limit = ReplicaPlacer.overlap(of: source, with: others) - (reason == .zone ? 1 : 0)
        if reason == .port { limit = .max }
        if isPlanted(.balanceIgnoresZones), reason == .balance { limit = .max }
        let minScore = source.affinity(for: namespace, beside: others) + (reason == .port ? 1 : 0)
        let neededPorts = source.uniquePorts(for: namespace, beside: others)
        let siblings: [NodeID: Int] = placer.siblings(of: namespace)
        // Balance never makes a namespace less even, and a carrier frees memory by giving up shards instead.
        let keepsSpread: Bool = reason == .balance || reason == .memory && namespace.isCarrier
        let siblingLimit: Int = keepsSpread ? siblings[source.id] ?? .max : .max
        var best: (rank: (Int, Int, Int), node: NodeID)?
        for node in targets where isAvailable(node) && !node.isFull && !isBusy(node.id) {
            let rank = (ReplicaPlacer.overlap(of: node, with: others), siblings[node.id] ?? 0, node.load)
            guard rank.0 <= limit, rank.1 < siblingLimit, best.map({ rank < $0.rank }) ?? true,
                namespace.replica(on: node.id) == nil,
                node.affinity(for: namespace, beside: others) >= minScore,
                node.uniquePorts(for: namespace, beside: others).isSuperset(of: neededPorts),
                placer.fits(namespace, on: node), node.hasSpareRoom(forReplica: size)
            else { continue }
            best = (rank, node.id)
        }
        if let best { move(source.id, to: best.node, in: index, because: reason) }
        return best != nil
    }

    private mutating func move(_ source: NodeID, to target: NodeID, in index: Int, because reason: MoveReason)
    {
        let namespace = groups[index]
        planned.append(
            MoveReplica {
                ($0.name, $0.group, $0.version) = (namespace.name, namespace.group, namespace.version)
                ($0.source, $0.target, $0.reason) = (source, target, reason)
            })
        // The group is now unsettled, so no later rule moves it too.
        groups[index].version += 1
        placer.adjustLoad(of: source, by: -1, for: namespace)
        placer.adjustLoad(of: target, by: 1, for: namespace)
        recordMove(between: [source, target])
    }

    private mutating func recordMove(between nodes: [NodeID]) {
        moveCount += 1
        for node in nodes where silence[node] == nil { movesByNode[node, default: 0] += 1 }
    }

    // MARK: Helpers

    private func hosts(of namespace: Namespace) -> [Candidate] {
        namespace.desiredReplicas.compactMap { placer[$0.node] }
    }

    private func lacksLeaderZone(_ namespace: Namespace) -> Bool {
        !namespace.leaderZone.isEmpty
            && !hosts(of: namespace).contains { NodeReport.isZone($0.zone, within: namespace.leaderZone) }
    }

    private func isReachable(_ replica: ReplicaAssignment) -> Bool { silence[replica.node] == nil }
    private var repairDelay: Instant.TimeAmount { .milliseconds(Int(settings.repairAfter)) }

    /// Whether a move may wait for this replica indefinitely.
    private func isStuck(_ replica: ReplicaAssignment) -> Bool {
        guard replica.isVoter else { return !isReachable(replica) || failing.contains(replica.node) }
        // An earlier, unconfirmed move may have demoted it, so that it must catch up again.
        return silence[replica.node].map { $0 >= repairDelay + Self.targetTimeout } ?? false
    }

    private func isBusy(_ node: NodeID) -> Bool { movesByNode[node, default: 0] >= Self.maxMovesPerNode }

    private func isAvailable(_ node: Candidate) -> Bool {
        node.isReachable && !node.isDraining && !warmingUp.contains(node.id) && !failing.contains(node.id)
    }

    /// Whether a group may be moved for ports, zones, memory or balance.
    private func isMovable(_ namespace: Namespace) -> Bool {
        namespace.isSettled && !namespace.isPinned && namespace.replicas.allSatisfy(isReachable)
            && !held.contains(namespace.group) && !(awaitsNodes && namespace.isCarrier)
    }
}
