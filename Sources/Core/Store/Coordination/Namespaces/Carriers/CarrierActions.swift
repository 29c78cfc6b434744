// How the groups that carry shards enter and leave the catalogue.

package import Primitives

/// Adds empty carriers to a namespace. It has no effect if its plan is out of date.
package struct AddCarriers: NamespaceAction, Equatable {
    package static let code: ActionCode = ActionCode(121, 24)
    package var name: String = ""
    /// The highest group ID when this was planned.
    package var lastGroup: GroupID = .first
    /// The nodes of each carrier.
    package var sets: [[NodeID]] = []
    var replicaCount: Int = 0
    var isPinned: Bool = false
    var groupsPerSet: Int = 1
    package var reason: MoveReason = .balance
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &lastGroup, &sets)
        try f.hidden(&replicaCount, &isPinned, &reason)
        try f.hidden(&groupsPerSet)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the root group's leader proposes this action.
    }

    func isCurrent(in state: Keyspace) -> Bool {
        state.carriers(of: name).allSatisfy { $0.group <= lastGroup }
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard let shard = state.shards(of: name).first else { throw .namespace(.notFound(name)) }
        guard state.mayAddCarriers(sets.count) else { throw .namespace(.tooMany) }
        guard shard.sharding.count > 1, isCurrent(in: state), !state.holdsShardsInPlace(of: name) else {
            return NamespaceChange()
        }
        var carrier: Namespace = Namespace(carrierFor: shard)
        carrier.replicaCount = replicaCount
        carrier.isPinned = isPinned
        carrier.groupsPerSet = groupsPerSet
        for nodes in sets {
            let hosts: [ClusterMember] = state.memberList.active.filter {
                nodes.contains($0.id) && !state.placement(of: $0.id).isDraining
            }
            if hosts.count == nodes.count { state.addCarrier(carrier, on: hosts, because: reason) }
        }
        return NamespaceChange()
    }
}

/// Deletes a carrier, unless a shard is in it or is to move there.
package struct RemoveCarrier: NamespaceAction, Equatable {
    package static let code: ActionCode = ActionCode(121, 25)
    package var group: GroupID = .first
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&group) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the root group's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        if let carrier = state.carrier(group), !state.holdsShardsInPlace(of: carrier.baseName),
            !state.shards(of: carrier.baseName).contains(where: { $0.needs(group) })
        {
            state.remove(carrier)
        }
        return NamespaceChange()
    }
}

extension Namespace {
    /// Creates a carrier with the settings of a shard. It has no ID and no replicas yet.
    init(carrierFor entry: Namespace) {
        self.init()
        name = Self.carrierName(group, of: entry.baseName)
        sharding = entry.sharding
        replicaCount = entry.replicaCount
        isPinned = entry.isPinned
        leaderZone = entry.leaderZone
    }

    /// Nil if the group is not pinned.
    var pinnedNodes: [NodeID]? { isPinned ? desiredReplicas.map(\.node).sorted() : nil }
}

extension Keyspace {
    func mayAddCarriers(_ count: Int) -> Bool {
        coordination.count(RowKey(.carrier)) + count <= Limits.groups
    }

    /// Whether a restore or a division needs a namespace's shards to stay in their groups.
    package func holdsShardsInPlace(of name: String) -> Bool {
        restoreJob(of: name)?.isActive == true || isDividing(name)
    }

    @discardableResult mutating func addCarrier(
        _ template: Namespace, on nodes: [ClusterMember], because reason: MoveReason
    ) -> Namespace {
        var carrier: Namespace = template
        carrier.group = nextGroupID()
        carrier.name = Namespace.carrierName(carrier.group, of: template.baseName)
        carrier.createdAt = lastTime
        carrier.reset(to: nodes)
        carrier.moveReason = reason
        set(carrier)
        return carrier
    }

    /// Gives a carrier that is not ready a new ID, under which the caller stores it. The shards that begin in
    /// it get new IDs too, because the abandoned group may have begun their histories.
    mutating func renumber(_ carrier: inout Namespace) {
        let old: Namespace = carrier
        carrier.group = nextGroupID()
        carrier.name = Namespace.carrierName(carrier.group, of: old.baseName)
        for var shard in shards(of: old.baseName) where shard.needs(old.group) {
            if shard.residence.target == old.group { shard.residence.target = carrier.group }
            if shard.group == old.group {
                shard.group = carrier.group
                shard.residence.shard = nextGroupID()
            }
            set(shard)
        }
        remove(old)
    }

    /// Returns a shard's entry with the placement that an operator has requested, which it may not have yet.
    func requested(_ shard: Namespace) -> Namespace {
        shard.placed(in: shard.residence.target.flatMap(carrier))
    }

    /// Like ``shards(of:)``, but for comparing settings. Requests must not be routed by the result.
    package func requestedShards(of name: String) -> [Namespace] { shards(of: name).map(requested) }

    /// Returns a name by which an operator can change a group's placement.
    func firstShardName(in group: Namespace) -> String {
        guard group.isCarrier else { return group.name }
        return shards(of: group.baseName).first { $0.needs(group.group) }?.name ?? group.baseName
    }
}
