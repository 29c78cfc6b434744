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
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&isUpdate, extendedBy: &maxBytes, unless: nil, and: &leaderZone, unless: nil)
        try f.hidden(&replicaCount)
        try f.hidden(&nodes)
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
        var shards = state.shards(of: name)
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
        let changesReplicas: Bool = maxBytes == nil && leaderZone == nil || requestedCount != nil
        guard !changesReplicas || shards.allSatisfy(\.isReady) else { throw .namespace(.notReady(name)) }
        var placer = ReplicaPlacer(state, namespaces: state.namespaces(), unreachable: unreachable)
        for index in shards.indices {
            shards[index].maxBytes = maxBytes ?? shards[index].maxBytes
            shards[index].leaderZone = leaderZone ?? shards[index].leaderZone
            guard changesReplicas else { continue }
            shards[index].replicaCount = requestedCount ?? shards[index].replicaCount
            shards[index].isPinned = nodes != nil
            shards[index].assign(to: try hosts(of: shards[index], in: state, &placer), because: .request)
        }
        for shard in shards { state.set(shard) }
        return NamespaceChange { $0.shards = shards }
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
        var placer = ReplicaPlacer(state, namespaces: state.namespaces(), unreachable: unreachable)
        template.replicaCount = requestedCount ?? state.defaultReplicaCount
        template.createdAt = state.lastTime
        template.maxBytes = maxBytes ?? 0
        template.leaderZone = leaderZone ?? ""
        var shards: [Namespace] = []
        for index in 0..<template.sharding.count {
            var shard = template
            shard.name = template.sharding.name(ofShard: index, in: name)
            shard.reset(to: try hosts(of: shard, in: state, &placer))
            shards.append(shard)
        }
        // After a restore, the name may have been used between the backup and the failure.
        let isReused =
            state.hasForgottenNamespaces || state.coordination.remove(RowKey(.deletedNamespace, name))
            || state.history.origin != nil
        state.settleGrants(on: name, isRestored: false)
        let awaitsLocks: Bool = state.rules.awaitsDeletedHolders && !state.deletedLocks(of: name).isEmpty
        let countersFrom: WallTime? = isReused ? state.counterTimeOfReusedName() : nil
        for index in shards.indices {
            shards[index].restored.countersFrom = countersFrom
            shards[index].restored.awaitsLocks = awaitsLocks
            (shards[index].group, shards[index].continuesCounters) = (state.nextGroupID(), isReused)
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
                placer.adjustLoad(of: node.id, by: 1, for: namespace.group)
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
            namespace.restored = RestoredGroup()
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
