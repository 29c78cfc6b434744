// The actions on the catalogue of namespaces. They are applied in the root group.

package import Primitives

enum NamespaceActions {
    static let all: [any Action.Type] = [
        PutNamespace.self, DeleteNamespace.self, SettleNamespace.self, SetReplicas.self, MirrorAccess.self,
        ChangePlacement.self, DrainNode.self, ReportNode.self, MoveReplica.self, ReportCapacity.self,
        SetSizeLimit.self, BeginRestore.self, CancelRestore.self, AdvanceRestore.self, InheritLocks.self,
        DelayLocks.self, ReportDeletedLocks.self, ChangeFleetSettings.self, ExpireHosts.self,
        ReadmitHost.self, ReportQuotaUsage.self, SetQuotaShares.self, MoveShard.self, EndShardMove.self,
        DelayShardLocks.self, ConfirmShardDelay.self,
        DivideNamespace.self, ReportDivision.self,
        AddCarriers.self, RemoveCarrier.self,
    ]
}

/// An action on the catalogue of namespaces.
package protocol NamespaceAction: Action {}

/// Creates a namespace, or changes its size limit or where its replicas are.
package struct PutNamespace: NamespaceAction, AuthorizedAction {
    package static let code = ActionCode(121, 1)
    package var name = ""
    /// Whether the namespace is changed rather than created.
    package var isUpdate = false
    /// The number of replicas, or the names of their nodes. Nil keeps the current value or uses the default.
    package var replicaCount: Int?, nodes: [String]?
    /// Nil for a namespace without shards, or to accept an existing one however it is sharded.
    package var sharding: Sharding?
    /// The nodes that the proposing node could not reach.
    package var unreachable: [NodeID] = []
    /// The size limit, or 0 for none. Nil keeps the current one.
    package var maxBytes: Int?
    /// Empty for none. Nil keeps the current one.
    package var leaderZone: String?
    /// Whether the shards of a new namespace begin in carriers. The proposing node sets this, from level 6.
    package var sharesGroups: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&isUpdate, extendedBy: &maxBytes, unless: nil, and: &leaderZone, unless: nil)
        try f.hidden(&replicaCount)
        try f.hidden(&nodes)
        try f.marker(2, &sharesGroups)
        try f.hidden(&sharding)
        try f.hidden(&unreachable)
        let base = isUpdate ? Namespace.split(name).namespace : name
        try f.check(Namespace.isValidName(base), "name", Namespace.nameRule)
        try f.check(requestedCount.map(Namespace.replicaCounts.contains) ?? true, "replicas", "is invalid")
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    /// Whether `nodes` can only describe shards that are pinned to different nodes, as a GET does.
    package var listsNodesOfAllShards: Bool {
        guard !isUpdate, let nodes, let replicaCount, let sharding else { return false }
        return sharding.count > 1 && nodes.count > replicaCount
    }

    private var requestedCount: Int? { listsNodesOfAllShards ? replicaCount : nodes?.count ?? replicaCount }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard state.memberList.version > 0 else { throw .coordination(.member(.unsupportedByCluster)) }
        try state.checkLeaderZone(leaderZone, among: state.memberList.active)
        let shards: [Namespace] = state.requestedShards(of: name)
        guard !shards.isEmpty else {
            guard !isUpdate, !listsNodesOfAllShards else { throw .namespace(.notFound(name)) }
            return try create(in: &state)
        }
        guard isUpdate else {
            let wanted: PutNamespace =
                state.rules.ignoresRepeatedSettings ? omittingCurrentPlacement(of: shards) : self
            guard shards.allSatisfy(wanted.matches) else { throw .namespace(.exists(name)) }
            return NamespaceChange { $0.shards = shards }
        }
        try update(in: &state)
        return NamespaceChange { $0.shards = state.requestedShards(of: name) }
    }

    private func update(in state: inout Keyspace) throws(Rejection) {
        let shards: [Namespace] = state.shards(of: name)
        let changesReplicas: Bool = maxBytes == nil && leaderZone == nil || requestedCount != nil
        guard !changesReplicas || shards.allSatisfy(\.isReady) else { throw .namespace(.notReady(name)) }
        var placer = ReplicaPlacer(state, namespaces: state.groups(), unreachable: unreachable)
        var carriers: [Namespace] = state.carriers(of: shards[0].baseName)
        if shards[0].baseName != name {
            if changesReplicas, try redirect(shards[0], among: carriers, in: &state, &placer) { return }
            carriers.removeAll { !changesReplicas || $0.group != shards[0].group }
        }
        // Such a carrier has no shard yet, and can't change its replicas.
        let obsolete: [Namespace] = carriers.filter { changesReplicas && !$0.isReady }
        var entries: [Namespace] = shards + carriers.filter { !obsolete.contains($0) }
        for index in entries.indices {
            if !entries[index].isCarrier { entries[index].maxBytes = maxBytes ?? entries[index].maxBytes }
            entries[index].leaderZone = leaderZone ?? entries[index].leaderZone
            guard changesReplicas else { continue }
            entries[index].residence.target = nil
            guard !entries[index].isCarried else { continue }
            entries[index].replicaCount = requestedCount ?? entries[index].replicaCount
            entries[index].isPinned = nodes != nil
            entries[index].assign(to: try hosts(of: entries[index], in: state, &placer), because: .request)
        }
        for entry in entries { state.set(entry) }
        for carrier in obsolete { state.remove(carrier) }
    }

    /// Chooses a carrier with the requested replicas for one shard, so that the others stay where they are.
    /// Returns false if the shard's present group can change instead.
    private func redirect(
        _ shard: Namespace, among carriers: [Namespace], in state: inout Keyspace,
        _ placer: inout ReplicaPlacer
    ) throws(Rejection) -> Bool {
        let isMoving: Bool = shard.residence.destination != nil
        guard shard.isCarried || isMoving else { return false }
        let others: [Namespace] = state.shards(of: shard.baseName).filter { $0.name != shard.name }
        var wanted: Namespace = Namespace(carrierFor: state.requested(shard))
        wanted.replicaCount = requestedCount ?? wanted.replicaCount
        wanted.isPinned = nodes != nil
        let suitable: [Namespace] = carriers.filter { carrier in
            carrier.replicaCount == wanted.replicaCount && carrier.isPinned == wanted.isPinned
                && nodes.map { Set($0) == Set(carrier.desiredReplicas.map(\.nodeName)) } ?? true
        }
        func rank(_ carrier: Namespace) -> Int {
            shard.needs(carrier.group) ? -1 : others.count { $0.finalGroup == carrier.group }
        }
        var entry: Namespace = shard
        if let carrier = suitable.min(by: { rank($0) < rank($1) }) {
            entry.residence.target = carrier.group == shard.group && !isMoving ? nil : carrier.group
        } else {
            guard isMoving || others.contains(where: { $0.needs(shard.group) }) else { return false }
            guard state.mayAddCarriers(1) else { throw .namespace(.tooMany) }
            let hosts: [ClusterMember] = try hosts(of: wanted, in: state, &placer)
            entry.residence.target = state.addCarrier(wanted, on: hosts, because: .request).group
        }
        state.set(entry)
        return true
    }

    private func matches(_ existing: Namespace) -> Bool {
        requestedCount ?? existing.replicaCount == existing.replicaCount
            && sharding ?? existing.sharding == existing.sharding
            && maxBytes ?? existing.maxBytes == existing.maxBytes
            && leaderZone ?? existing.leaderZone == existing.leaderZone
            && nodes.map { Set($0) == Set(existing.desiredReplicas.map(\.nodeName)) } ?? true
    }

    /// Turns a creation into an update, for a client that has seen the namespace's current settings.
    func updating(_ shards: [Namespace]) -> PutNamespace {
        guard !isUpdate, let first = shards.first, sharding ?? first.sharding == first.sharding else {
            return self
        }
        var update: PutNamespace = omittingCurrentPlacement(of: shards)
        guard !update.listsNodesOfAllShards else { return self }
        update.isUpdate = true
        update.maxBytes = maxBytes ?? first.maxBytes
        return update
    }

    /// Drops a placement that repeats what a GET shows for all shards together, so that each keeps its own.
    private func omittingCurrentPlacement(of shards: [Namespace]) -> PutNamespace {
        let pinned: Set<String>? =
            shards.allSatisfy(\.isPinned) ? Set(shards.flatMap(\.desiredReplicas).map(\.nodeName)) : nil
        guard nodes.map({ Set($0) }) == pinned, requestedCount == shards.map(\.replicaCount).min() else {
            return self
        }
        var rest: PutNamespace = self
        rest.replicaCount = nil
        rest.nodes = nil
        return rest
    }

    private func create(in state: inout Keyspace) throws(Rejection) -> NamespaceChange {
        let serving: [String] = state.rules.awaitsDeletedHolders ? state.nodesServing(deleted: name) : []
        guard serving.isEmpty else { throw .namespace(.deletionPending(name, nodes: serving)) }
        var template = Namespace()
        (template.sharding, template.isPinned) = (sharding ?? Sharding(), nodes != nil)
        guard state.coordination.count(RowKey(.namespace)) + template.sharding.count <= Limits.groups else {
            throw .namespace(.tooMany)
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        var placer = ReplicaPlacer(state, namespaces: state.groups(), unreachable: unreachable)
        template.replicaCount = requestedCount ?? state.defaultReplicaCount
        template.createdAt = state.lastTime
        template.maxBytes = maxBytes ?? 0
        template.leaderZone = leaderZone ?? ""
        let awaitsLocks: Bool = state.rules.awaitsDeletedHolders && !state.deletedLocks(of: name).isEmpty
        // Each shard inherits its locks together with the replicas of a group of its own.
        let isCarried: Bool = sharesGroups && template.sharding.count > 1 && !awaitsLocks
        let sets: [[ClusterMember]] = isCarried ? try replicaSets(for: template, in: state, &placer) : []
        var shards: [Namespace] = []
        for index in 0..<template.sharding.count {
            var shard = template
            shard.name = template.sharding.name(ofShard: index, in: name)
            if !isCarried { shard.reset(to: try hosts(of: shard, in: state, &placer)) }
            shards.append(shard)
        }
        // After a restore, the name may have been used between the backup and the failure.
        let isReused =
            state.hasForgottenNamespaces || state.coordination.remove(RowKey(.deletedNamespace, name))
            || state.history.origin != nil
        state.settleGrants(on: name, isRestored: false)
        let countersFrom: WallTime? = isReused ? state.counterTimeOfReusedName() : nil
        var carrier: Namespace = Namespace(carrierFor: shards[0])
        carrier.continuesCounters = isReused
        carrier.restored.countersFrom = countersFrom
        let carriers: [Namespace] = sets.map { state.addCarrier(carrier, on: $0, because: .request) }
        for index in shards.indices {
            (shards[index].group, shards[index].continuesCounters) = (state.nextGroupID(), isReused)
            if isCarried {
                shards[index] = shards[index].arrived(in: carriers[index % carriers.count])
            } else {
                shards[index].restored.countersFrom = countersFrom
                shards[index].restored.awaitsLocks = awaitsLocks
            }
            state.set(shards[index])
        }
        let reportsGrants: Bool =
            isReused && state.rules.reportsGrantsOnCreation && !state.rules.forgetsRemovedNames
        return NamespaceChange {
            $0.shards = shards
            $0.isNew = true
            $0.remainingGrants = reportsGrants ? state.access.grants(naming: name) : []
        }
    }

    /// Returns the nodes of each carrier of a new namespace.
    private func replicaSets(for template: Namespace, in state: Keyspace, _ placer: inout ReplicaPlacer)
        throws(Rejection) -> [[ClusterMember]]
    {
        var first: Namespace = template
        first.name = template.sharding.name(ofShard: 0, in: name)
        let usable: [ReplicaPlacer.Candidate] = placer.candidates.filter {
            nodes == nil && $0.isReachable && !$0.isDraining && !$0.isFull && placer.fits(first, on: $0)
        }
        let sets: [[ClusterMember]] = ReplicaSets(for: first, among: usable)
            .choose(template.sharding.count, from: usable)
        guard state.mayAddCarriers(max(1, sets.count)) else { throw .namespace(.tooMany) }
        return sets.isEmpty ? [try hosts(of: first, in: state, &placer)] : sets
    }

    private func hosts(of namespace: Namespace, in state: Keyspace, _ placer: inout ReplicaPlacer)
        throws(Rejection) -> [ClusterMember]
    {
        guard let nodes else {
            let chosen = placer.nodes(for: namespace)
            guard chosen.count == namespace.replicaCount else {
                for node in placer.candidates where !node.isDraining && !chosen.contains(node.member) {
                    try placer.checkCapacity(of: node, for: namespace)
                }
                let full = placer.candidates.count { $0.isFull }
                throw .namespace(.tooFewNodes(available: chosen.count, full: full))
            }
            return chosen
        }
        var named: [ClusterMember] = []
        for name in nodes {
            guard let node = state.memberList.member(named: name).flatMap({ placer[$0.id] }) else {
                throw .namespace(.unknownNode(name))
            }
            guard !node.isDraining else { throw .namespace(.nodeDraining(name)) }
            if namespace.replica(on: node.id)?.isLeaving != false {
                guard !node.isFull else { throw .namespace(.nodeFull(name)) }
                try placer.checkCapacity(of: node, for: namespace)
                placer.adjustLoad(of: node.id, by: 1, for: namespace)
            }
            named.append(node.member)
        }
        return named.sorted { $0.id < $1.id }
    }
}

/// Deletes a namespace. Its nodes then delete its data.
package struct DeleteNamespace: NamespaceAction, AuthorizedAction {
    package static let code = ActionCode(121, 2)
    package var name = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&name) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard state.shards(of: name).first?.baseName == name else { throw .namespace(.notFound(name)) }
        state.awaitLocks(of: state.shards(of: name))
        state.removeNamespace(name)
        // The result may be stored under an idempotency key, so its format depends on the level.
        guard state.rules.reportsGrantsOnDeletion, !state.rules.forgetsRemovedNames else {
            return NamespaceChange()
        }
        return NamespaceChange { $0.remainingGrants = state.access.grants(naming: name) }
    }
}

/// Records that a namespace's Raft configuration matches this version of its desired replicas.
package struct SettleNamespace: NamespaceAction {
    package static let code = ActionCode(121, 3)
    package var name = "", group = GroupID.first, version: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
        try f.hidden(&version)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the namespace's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard var namespace = state.namespace(name), namespace.group == group else {
            throw .namespace(.notFound(name))
        }
        if namespace.version == version, namespace.settledVersion < version {
            let isNew = !namespace.isReady
            let wasRestoring: Bool = exchange(&namespace.isRestoring, with: false)
            // A late report of locks may have reached the group after the seal, so the destination needs it.
            if namespace.residence.destination == nil { namespace.restored = RestoredGroup() }
            (namespace.isReady, namespace.settledVersion) = (true, version)
            // The group removes the old replicas when it adopts the next version.
            if namespace.replicas.contains(where: \.isLeaving) { namespace.version += 1 }
            namespace.replicas = namespace.desiredReplicas
            for index in namespace.replicas.indices { namespace.replicas[index].isVoter = true }
            state.set(namespace)
            if wasRestoring { state.finishRestoreJob(of: namespace.baseName) }
            // Nodes may have joined while the namespace could not grow.
            if isNew, namespace.replicas.count < namespace.replicaCount { state.repairNamespaces() }
        }
        return NamespaceChange()
    }
}

/// Copies a namespace's desired replicas from the catalogue into the member list of its own group, whose
/// leader then changes the Raft configuration to match.
package struct SetReplicas: NamespaceAction {
    package static let code = ActionCode(121, 4)
    private var list = ClusterMembers()
    /// If set, the first such action advances the counters to values that are derived from this time.
    private var countersFrom: WallTime?
    private var shard: UInt64?
    package init() {}

    /// `url` returns the peer URL of a node.
    package init(_ namespace: Namespace, at time: WallTime, url: (NodeID) -> String) {
        (list.version, list.lastNumber) = (namespace.version, namespace.lastReplicaID.rawValue)
        list.all = namespace.replicas.map { replica in
            var member = ClusterMember(id: replica.id, name: replica.nodeName, url: url(replica.node))
            // A removal is final, but a move can be reverted until the catalogue has dropped the replica.
            member.role = replica.isLeaving ? .learner : .voter
            return member
        }
        let earliest: WallTime = namespace.restored.countersFrom ?? namespace.createdAt
        countersFrom = namespace.continuesCounters ? max(time, earliest) : nil
        shard = Namespace.split(namespace.name).shard.map { UInt64($0) }
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&list)
        try f.hidden(&countersFrom)
        try f.hidden(&shard)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the namespace's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> ClusterMembers {
        guard list.version > state.memberList.version else { return state.memberList }
        if let countersFrom, state.memberList.version == 0 {
            // No token has used the seed yet, and it would make the same clock look wrong.
            state.coordination.removeTokenSeed()
            state.advanceCounters(byClock: countersFrom.milliseconds, entropy: request.low)
        }
        if let shard { state.coordination.set(RowKey(.shardIndex), shard) }
        state.setMembers(list)
        return list
    }
}
