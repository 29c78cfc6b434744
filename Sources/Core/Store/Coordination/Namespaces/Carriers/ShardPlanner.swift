import Primitives

/// Decides how many carriers a namespace has, and which shards they carry. It runs on the root group's
/// leader, and does no I/O.
///
/// It never chooses nodes for an existing carrier: the ``PlacementPlanner`` repairs those, and keeps them
/// apart. The priorities are requests, emptying surplus groups, memory, hot shards, and counts and sizes.
/// Moves in flight count as finished, and no rule undoes the move of an earlier one, so placement settles.
package struct ShardPlanner {
    private typealias Candidate = ReplicaPlacer.Candidate

    private let state: Keyspace
    private let observed: ShardObservations
    private let isPaused: Bool
    private let groups: [GroupID: Namespace]
    private let carriers: [String: [Namespace]]
    /// The nodes that are draining, or dead for so long that their replicas are rebuilt.
    private let lost: Set<NodeID>
    private var shards: [String: [ShardPool.Shard]] = [:]
    private var placer: ReplicaPlacer
    private var budget: ShardMoveBudget = ShardMoveBudget()
    /// The number of replica sets, by replica count and leader zone.
    private var setCounts: [Int: [String: Int]] = [:]
    private var planned: ShardPlan = ShardPlan()

    /// `groups` has all groups, and `shards` all shards of the namespaces to plan for, both in a fixed order.
    package init(_ state: Keyspace, groups: [Namespace], shards: [Namespace], observed: ShardObservations) {
        self.state = state
        self.observed = observed
        self.groups = Dictionary(groups.map { ($0.group, $0) }) { first, _ in first }
        isPaused = state.placementSettings.isPaused
        carriers = Dictionary(grouping: groups.filter(\.isCarrier), by: \.baseName)
        placer = ReplicaPlacer(state, namespaces: groups, unreachable: observed.silence.keys)
        let repairs: Bool = !PlacementPlanner.suspendsRepairs(
            unreachable: Set(observed.silence.keys), of: placer.candidates.count, hosting: groups)
        let repairAfter: Int64 = state.placementSettings.repairAfter
        lost = Set(placer.candidates.filter(\.isDraining).map(\.id))
            .union(observed.silence.filter { repairs && $0.value.milliseconds >= repairAfter }.keys)
        measure(shards.filter { $0.sharding.count > 1 })
    }

    private mutating func measure(_ entries: [Namespace]) {
        let counts: [GroupID: Int] = entries.reduce(into: [:]) { $0[$1.group, default: 0] += 1 }
        var sizes: [GroupID: Int] = [:]
        for entry in entries {
            let load: ShardLoad =
                observed.loads[entry.shardID]
                ?? ShardLoad(bytes: placer.size(of: entry.group) / counts[entry.group, default: 1])
            shards[entry.baseName, default: []].append(ShardPool.Shard(entry: entry, load: load))
            sizes[entry.group, default: 0] += load.bytes
            guard let destination = entry.residence.destination.flatMap({ groups[$0] }) else { continue }
            budget.reserve(load.bytes, from: entry, to: destination)
            // A move that waits for a quorum must not block others.
            if isProgressing(entry) { budget.recordMove(of: load.bytes, between: [entry, destination]) }
        }
        for (id, bytes) in sizes {
            if let group = groups[id] { budget.correctSize(of: group, by: bytes - placer.size(of: id)) }
        }
    }

    package mutating func plan() -> ShardPlan {
        for (name, members) in shards.sorted(by: { $0.key < $1.key }) where !observed.excluded.contains(name)
        {
            guard !members.contains(where: \.entry.isRestoring) else { continue }
            for var pool in pools(of: members, carriers: carriers[name] ?? []) { plan(&pool, of: members) }
        }
        return planned
    }

    private func pools(of members: [ShardPool.Shard], carriers: [Namespace]) -> [ShardPool] {
        func isAlike(_ a: Namespace, _ b: Namespace) -> Bool {
            a.replicaCount == b.replicaCount && a.pinnedNodes == b.pinnedNodes
        }
        func home(_ shard: ShardPool.Shard) -> Namespace { groups[shard.entry.finalGroup] ?? shard.entry }
        var models: [Namespace] = []
        for group in members.map(home) + carriers where !models.contains(where: { isAlike($0, group) }) {
            models.append(group)
        }
        return models.map { model in
            ShardPool(
                like: model, shards: members.filter { isAlike(home($0), model) },
                carriers: carriers.filter { isAlike($0, model) })
        }
    }

    private mutating func plan(_ pool: inout ShardPool, of all: [ShardPool.Shard]) {
        let sets: Int = pool.model.isPinned ? 1 : setCount(for: pool.model)
        let groupsPerSet: Int = pool.groupsPerSet(on: sets, moveCount: all.map(\.entry).moveCount)
        let wanted: Int = min(pool.shards.count, sets * groupsPerSet)
        let kept: [Namespace] = keptCarriers(of: pool, count: wanted)
        let surplus: [GroupID] = pool.carriers.map(\.group).filter { id in !kept.contains { $0.group == id } }
        for group in surplus where !all.contains(where: { $0.entry.needs(group) }) {
            planned.removals.append(RemoveCarrier { $0.group = group })
            planned.heldGroups.insert(group)
        }
        followRequests(in: &pool)
        guard !isPaused else { return }
        if kept.count < wanted, addCarriers(wanted - kept.count, to: pool, beside: kept, groupsPerSet) {
            // The next plan counts the new carriers, which no shard should pass by.
            return planned.heldGroups.formUnion(pool.carriers.map(\.group) + pool.shards.map(\.entry.group))
        }
        pack(&pool, into: kept)
        let emptied: Set<GroupID> = Set(
            surplus + pool.shards.filter { !$0.entry.isCarried }.map(\.entry.group))
        let isEmptying: Bool =
            kept.contains { !$0.isReady && isHealthy($0) }
            || pool.shards.contains { emptied.contains($0.entry.group) && isProgressing($0.entry) }
        // If the shards can't leave, a drain must move the replicas after all.
        if isEmptying {
            planned.heldGroups.formUnion(
                emptied.subtracting(pool.shards.filter(\.entry.hasCancelledMove).map(\.entry.group)))
        }
        guard kept.count > 1 else { return }
        relieveMemory(in: &pool, among: kept)
        separateHotShards(in: &pool, among: kept)
        balance(&pool, among: kept)
    }

    // MARK: Carriers

    private var remainingNodes: [Candidate] { placer.candidates.filter { !lost.contains($0.id) } }

    /// A node that is only briefly away counts, so that a restart moves no shard.
    private mutating func setCount(for group: Namespace) -> Int {
        let count: Int =
            setCounts[group.replicaCount]?[group.leaderZone]
            ?? max(1, ReplicaSets(for: group, among: remainingNodes).count)
        setCounts[group.replicaCount, default: [:]][group.leaderZone] = count
        return count
    }

    /// An empty carrier stays while it has a set of its own, so a new one waits for its shards.
    private func keptCarriers(of pool: ShardPool, count: Int) -> [Namespace] {
        var kept: [Namespace] = pool.carriers.filter { carrier in
            let dead: Int = carrier.voters.count {
                placer[$0.node] == nil || observed.silence[$0.node] ?? .zero >= PlacementPlanner.targetTimeout
            }
            return pool.weight(of: carrier.group) > 0 || dead == 0 || dead * 2 < carrier.voters.count
        }
        while kept.count > count {
            let uses: [NodeID: Int] = kept.flatMap(\.desiredReplicas).reduce(into: [:]) {
                $0[$1.node, default: 0] += 1
            }
            func rank(_ carrier: Namespace) -> (Int, Int, Int, Int, GroupID) {
                let nodes: [NodeID] = carrier.desiredReplicas.map(\.node)
                let weight: Int = pool.weight(of: carrier.group)
                return (
                    weight == 0 ? 1 : 0, nodes.count(where: lost.contains),
                    nodes.reduce(0) { $0 + uses[$1, default: 0] }, -weight, carrier.group
                )
            }
            let worst: GroupID? = kept.max { rank($0) < rank($1) }?.group
            kept.removeAll { $0.group == worst }
        }
        return kept
    }

    /// Returns whether it has planned any.
    private mutating func addCarriers(
        _ count: Int, to pool: ShardPool, beside kept: [Namespace], _ groupsPerSet: Int
    ) -> Bool {
        guard pool.shards.contains(where: \.entry.isSettled), state.mayAddCarriers(count) else {
            return false
        }
        let uses: [NodeID: Int] = kept.flatMap(\.replicas).reduce(into: [:]) { $0[$1.node, default: 0] += 1 }
        // The first carrier lowers the number of replicas, so it may exceed their limit meanwhile.
        let free: [Candidate] = placer.candidates.filter {
            isAvailable($0.id) && uses[$0.id, default: 0] < groupsPerSet && $0.shortage(forReplica: 0) == nil
                && (kept.isEmpty || !$0.isFull && $0.hasSpareRoom(forReplica: 0))
        }
        var sets: [[NodeID]]
        if let nodes = pool.model.pinnedNodes {
            sets = Set(nodes).isSubset(of: free.map(\.id)) ? [nodes] : []
        } else {
            var model: Namespace = pool.model
            model.replicaCount = min(model.replicaCount, remainingNodes.count)
            sets = ReplicaSets(for: model, among: remainingNodes).choose(count, from: free).map {
                $0.map(\.id)
            }
        }
        sets.removeAll(where: \.isEmpty)
        guard !sets.isEmpty else { return false }
        var addition: AddCarriers = AddCarriers()
        addition.name = pool.model.baseName
        addition.lastGroup = state.lastGroupID
        addition.sets = sets
        addition.replicaCount = pool.model.replicaCount
        addition.isPinned = pool.model.isPinned
        addition.groupsPerSet = groupsPerSet
        addition.reason =
            kept.isEmpty ? .pack : kept.allSatisfy { $0.groupsPerSet < groupsPerSet } ? .load : .balance
        planned.additions.append(addition)
        for node in sets.joined() { placer.adjustLoad(of: node, by: 1, for: GroupID.first) }
        return true
    }

    // MARK: Rules

    private mutating func followRequests(in pool: inout ShardPool) {
        for index in pool.shards.indices {
            guard let target = pool.shards[index].entry.residence.target.flatMap({ groups[$0] }) else {
                continue
            }
            move(index, in: &pool, among: [target], because: .request)
        }
    }

    private mutating func pack(_ pool: inout ShardPool, into kept: [Namespace]) {
        let ids: Set<GroupID> = Set(kept.map(\.group))
        for index in heaviestFirst(pool.shards.indices, in: pool) {
            let entry: Namespace = pool.shards[index].entry
            guard !ids.contains(entry.finalGroup) else { continue }
            let cause: Candidate? = entry.replicas.first { lost.contains($0.node) }.flatMap {
                placer[$0.node]
            }
            move(
                index, in: &pool, among: kept,
                because: cause.map { $0.isDraining ? .drain : .repair } ?? .pack)
        }
    }

    private mutating func relieveMemory(in pool: inout ShardPool, among kept: [Namespace]) {
        for source in kept {
            let hosts: [Candidate] = source.desiredReplicas.compactMap { placer[$0.node] }
            guard hosts.contains(where: budget.isLowOnMemory) else { continue }
            let largest: [Int] = pool.members(of: source.group).sorted {
                pool.shards[$0].load.bytes > pool.shards[$1].load.bytes
            }
            for index in largest {
                // Moving small shards would cause many moves and free little.
                guard let node = hosts.first(where: budget.isLowOnMemory),
                    pool.shards[index].load.bytes > node.memoryLimit / 1_000
                else { break }
                move(
                    index, in: &pool, among: kept.filter { $0.replica(on: node.id) == nil }, because: .memory)
            }
        }
    }

    /// Only hot shards count and move here, and `balance` moves only the others.
    private mutating func separateHotShards(in pool: inout ShardPool, among kept: [Namespace]) {
        let hot: [Int] = pool.shards.indices.filter { pool.shards[$0].heat > 0 }
        for index in hot.sorted(by: { pool.shards[$0].heat > pool.shards[$1].heat }) {
            let heat: Int = pool.shards[index].heat
            let rest: Int = pool.heat(of: pool.shards[index].entry.finalGroup) - heat
            // The margins keep the shard from moving back when the rates vary.
            let cooler: [Namespace] = kept.filter { pool.heat(of: $0.group) * 5 / 4 + heat / 2 < rest }
            move(index, in: &pool, among: cooler, because: .load)
        }
    }

    private mutating func balance(_ pool: inout ShardPool, among kept: [Namespace]) {
        let mean: Int = pool.totalWeight / kept.count
        var sources: [GroupID] = kept.map(\.group)
        while let source = sources.max(by: { pool.weight(of: $0) < pool.weight(of: $1) }),
            pool.weight(of: source) > mean
        {
            let hasMoved: Bool = heaviestFirst(pool.members(of: source), in: pool).contains { index in
                guard pool.shards[index].heat == 0 else { return false }
                let limit: Int = pool.weight(of: source) - pool.shards[index].weight - ShardPool.unit
                let lighter: [Namespace] = kept.filter { pool.weight(of: $0.group) <= limit }
                return move(index, in: &pool, among: lighter, because: .balance)
            }
            if !hasMoved { sources.removeAll { $0 == source } }
        }
    }

    /// Among equal shards, those with the fewest clients come first.
    private func heaviestFirst(_ indices: some Sequence<Int>, in pool: ShardPool) -> [Int] {
        indices.sorted {
            (-pool.shards[$0].weight, pool.shards[$0].load.rate) < (
                -pool.shards[$1].weight, pool.shards[$1].load.rate
            )
        }
    }

    // MARK: Moves

    /// Moves a shard to the best of these carriers, or waits for that one. Returns whether it has moved it.
    @discardableResult private mutating func move(
        _ index: Int, in pool: inout ShardPool, among targets: [Namespace], because reason: MoveReason
    ) -> Bool {
        let shard: ShardPool.Shard = pool.shards[index]
        let entry: Namespace = shard.entry
        let bytes: Int = shard.load.bytes
        guard !targets.isEmpty, entry.residence.destination == nil,
            entry.residence.target == nil || reason == .request, entry.isSettled, hasQuorum(entry),
            !observed.postponed.contains(entry.shardID), !budget.isBusy(entry, for: bytes)
        else { return false }
        func mustWait(_ carrier: Namespace) -> Bool { !carrier.isReady || budget.isBusy(carrier, for: bytes) }
        func rank(_ carrier: Namespace) -> (Int, Int, Int) {
            (
                shard.heat > 0 ? pool.heat(of: carrier.group) : 0, pool.weight(of: carrier.group),
                mustWait(carrier) ? 1 : 0
            )
        }
        let isOptional: Bool = [.memory, .load, .balance].contains(reason)
        let suitable: [Namespace] = targets.filter { accepts($0, shard, isOptional: isOptional) }
        guard let best = suitable.min(by: { rank($0) < rank($1) }), !mustWait(best) else { return false }
        var move: MoveShard = MoveShard()
        move.name = entry.name
        move.shard = entry.shardID
        move.lastEpoch = entry.residence.lastEpoch
        move.destination = best.group
        move.reason = reason
        planned.moves.append(move)
        budget.reserve(bytes, from: entry, to: best)
        budget.recordMove(of: bytes, between: [entry, best])
        pool.recordMove(of: index, to: best.group)
        return true
    }

    /// A shard that could also stay needs room to spare. No move leaves a shard with fewer replicas.
    private func accepts(_ carrier: Namespace, _ shard: ShardPool.Shard, isOptional: Bool) -> Bool {
        guard carrier.group != shard.entry.group, carrier.isSettled || !carrier.isReady, isHealthy(carrier),
            carrier.replicas.count >= min(carrier.replicaCount, shard.entry.replicas.count)
        else { return false }
        return carrier.replicas.compactMap { placer[$0.node] }.allSatisfy { node in
            budget.fits(shard.load.bytes, on: node)
                && (!isOptional || shard.entry.replica(on: node.id) != nil
                    || budget.hasSpareRoom(for: shard.load.bytes, on: node))
        }
    }

    // MARK: Helpers

    private func isAvailable(_ id: NodeID) -> Bool {
        placer[id].map { $0.isReachable && !$0.isDraining } == true && !observed.warmingUp.contains(id)
            && !observed.failing.contains(id)
    }

    private func isHealthy(_ group: Namespace) -> Bool { group.replicas.allSatisfy { isAvailable($0.node) } }

    private func hasQuorum(_ group: Namespace) -> Bool {
        group.voters.count { placer[$0.node]?.isReachable == true } * 2 > group.voters.count
    }

    private func isProgressing(_ shard: Namespace) -> Bool {
        shard.residence.destination.flatMap { groups[$0] }.map(hasQuorum) == true && hasQuorum(shard)
    }
}

extension Namespace {
    /// Whether the latest move that has ended left the shard where it was.
    package var hasCancelledMove: Bool {
        residence.lastEpoch > residence.epoch + (residence.destination == nil ? 0 : 1)
    }
}
