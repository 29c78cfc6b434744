package import Primitives

// The catalogue of namespaces, which the root group stores. The root group is the Raft group of all members,
// and its store is the namespace `default`.

extension GroupID: BinaryCodable {}

/// One replica of a namespace, and the node that hosts it.
package struct ReplicaAssignment: FieldCodable, Equatable {
    /// The replica's ID in its Raft group. It is never reused, so a replica can return to an earlier node.
    package var id = NodeID.zero
    /// The ID and the name of the hosting cluster member.
    package var node = NodeID.zero, nodeName = ""
    /// Whether the group has confirmed that the replica is a voter.
    package var isVoter = false
    package var isLeaving = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&node)
        try f.hidden(&nodeName)
        try f.hidden(&isVoter)
        try f.hidden(&isLeaving)
    }
}

/// What a restored group needs until it serves clients.
package struct RestoredGroup: FieldCodable, Equatable {
    /// Whether the group must not start, because ``lockDelay`` lacks the locks of its predecessors.
    package var awaitsLocks: Bool = false
    package var lockDelay: LockDelay = LockDelay()
    /// The size of a seed for which no node had room, so that it is only on a disk; otherwise 0.
    package var deferredBytes: Int = 0
    /// The time from which the group derives its revisions and tokens; nil for its own clock.
    package var countersFrom: WallTime?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&awaitsLocks, extendedBy: &countersFrom, unless: nil)
        try f.hidden(&lockDelay)
        try f.hidden(&deferredBytes)
    }
}

/// An entry of the catalogue: a namespace or one of its shards, with the Raft group that has it.
///
/// A group that carries several shards has an entry of its own, named `NAMESPACE@GROUP`. Its shards repeat
/// that entry's placement.
package struct Namespace: FieldCodable, Equatable {
    package static let defaultName = "default"
    package static let nameRule =
        "must consist of 1 to 63 lowercase letters, digits, '-' and '_', and begin with a letter or digit"
    package static let replicaCounts = [1, 3, 5]

    package var name = ""
    /// The ID of the Raft group. It is never reused, even if the name is.
    package var group = GroupID.first
    /// The requested number of replicas. There are fewer while the cluster has too few nodes.
    package var replicaCount = 0
    /// The replicas in ID order.
    package var replicas: [ReplicaAssignment] = []
    /// The size of the group's initial configuration, whose IDs count from 1.
    package var founderCount = 0
    package var lastReplicaID = NodeID.zero
    /// Incremented on each change of the desired replicas.
    package var version: UInt64 = 0
    /// The latest ``version`` that the group has reached.
    package var settledVersion: UInt64 = 0
    /// Whether the group has been bootstrapped. From then on it is never bootstrapped again.
    package var isReady = false
    /// Whether the group was seeded by a restore, and does not have all of its replicas yet.
    package var isRestoring: Bool = false
    package var restored: RestoredGroup = RestoredGroup()
    /// Whether revisions and fencing tokens must start above those of an earlier namespace of this name.
    package var continuesCounters = false
    package var createdAt = WallTime(milliseconds: 0)
    package var sharding = Sharding()
    /// Whether the operator has chosen the nodes. A replica then moves only to its node's replacement.
    package var isPinned = false
    /// The reason for the latest change of the desired replicas.
    package var moveReason = MoveReason.request
    /// The size limit of all shards together; 0 for none.
    package var maxBytes: Int = 0
    /// The zone that should have a replica and the leader; empty for none.
    package var leaderZone: String = ""
    package var residence: Residence = Residence()
    /// How many groups the namespace had on each replica set once this carrier was added.
    var groupsPerSet: Int = 1
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
        try f.hidden(&replicaCount)
        try f.hidden(&replicas)
        try f.hidden(&founderCount)
        try f.hidden(&lastReplicaID)
        try f.hidden(&version)
        try f.hidden(&settledVersion)
        try f.hidden(
            &isReady, extendedBy: &restored, unless: RestoredGroup(), and: &residence, unless: Residence())
        try f.hidden(
            &continuesCounters, extendedBy: &isRestoring, unless: false, and: &groupsPerSet, unless: 1)
        try f.hidden(&createdAt)
        try f.hidden(&sharding)
        try f.hidden(&isPinned, extendedBy: &maxBytes, unless: 0, and: &leaderZone, unless: "")
        try f.hidden(&moveReason)
    }

    /// Returns whether a name is valid. Names appear in URLs, grants and file names.
    package static func isValidName(_ name: String) -> Bool {
        func isAlphanumeric(_ byte: UInt8) -> Bool { (48...57).contains(byte) || (97...122).contains(byte) }
        return name.utf8.count <= 63 && name.utf8.first.map(isAlphanumeric) == true
            && name.utf8.allSatisfy { isAlphanumeric($0) || $0 == 45 || $0 == 95 }
    }

    /// A restored group waits for its replicas, so that no write is acknowledged by its seed alone.
    package var servesClients: Bool { isReady && !isRestoring }
    /// Whether a voter keeps the restored data on its disk, in order to pass it on to hosts.
    package var isDeferred: Bool { restored.deferredBytes > 0 }
    package var awaitsHosts: Bool { isDeferred && desiredReplicas.isEmpty }
    /// The replicas that are not being removed.
    package var desiredReplicas: [ReplicaAssignment] { replicas.filter { !$0.isLeaving } }
    package var voters: [ReplicaAssignment] { replicas.filter(\.isVoter) }
    package var founders: [NodeID] { (0..<founderCount).map { NodeID(UInt64($0 + 1)) } }
    package var isMoving: Bool { isReady && replicas.contains { $0.isLeaving || !$0.isVoter } }
    /// Whether the group's Raft configuration matches the desired replicas.
    package var isSettled: Bool { isReady && settledVersion == version }

    /// Whether a replica starts from a seed, and the others copy its data.
    package func isSeeded(on replica: NodeID) -> Bool { isRestoring && voters.first?.id == replica }

    package func replica(on node: NodeID) -> ReplicaAssignment? { replicas.first { $0.node == node } }

    /// Returns the cluster ID under which the group's replicas store data and exchange messages.
    package static func clusterID(of group: GroupID, in cluster: ClusterID) -> ClusterID {
        ClusterID(fnv1a("\(cluster)/\(group)".utf8))
    }

    /// Returns whether a catalogue proves that a replica is no longer needed. Being unknown is no proof,
    /// because a node's copy of the catalogue may be behind.
    package static func isObsolete(
        _ replica: NodeID, of group: GroupID, in namespaces: some Sequence<Namespace>, lastGroup: GroupID
    ) -> Bool {
        guard let namespace = namespaces.first(where: { $0.group == group }) else {
            return group <= lastGroup
        }
        guard !namespace.replicas.contains(where: { $0.id == replica }) else { return false }
        if isPlanted(.deletesUnknownReplica) { return true }
        return replica <= namespace.lastReplicaID
    }

    /// Makes `nodes` the desired hosts. A replica that is leaving one of them stays.
    mutating func assign(to nodes: [ClusterMember], because reason: MoveReason) {
        let before = replicas
        for index in replicas.indices {
            replicas[index].isLeaving = !nodes.contains { $0.id == replicas[index].node }
        }
        for node in nodes where replica(on: node.id) == nil {
            lastReplicaID = NodeID(lastReplicaID.rawValue + 1)
            replicas.append(
                ReplicaAssignment { ($0.id, $0.node, $0.nodeName) = (lastReplicaID, node.id, node.name) })
        }
        if replicas != before { (version, moveReason) = (version + 1, reason) }
    }

    /// Discards the replicas, and makes `nodes` the hosts of the group's initial configuration.
    mutating func reset(to nodes: [ClusterMember]) {
        (replicas, lastReplicaID, version, settledVersion) = ([], .zero, 0, 0)
        assign(to: nodes, because: .request)
        founderCount = nodes.count
    }
}

/// The result of an action on the catalogue.
package struct NamespaceChange: ActionResult, FieldCodable {
    package static let code = ActionCode(121)
    /// The affected catalogue entries, in shard order.
    package var shards: [Namespace] = [], isNew = false
    /// Below level 6, the grants that name a namespace that was just deleted, or created again.
    package var remainingGrants: [RemainingGrant] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&shards)
        try f.hidden(&isNew, extendedBy: &remainingGrants, unless: [])
    }
}

extension RowKey {
    /// Whether the row is a namespace in the catalogue, or the restore of one.
    package var isNamespace: Bool { kind == .namespace || kind == .carrier || kind == .restoreJob }
    /// Whether the row says where or under which history the cluster is backed up.
    package var isAboutBackups: Bool { kind == .backupSetting || kind == .backupBranch }
}

extension Keyspace {
    /// Returns the entry of a namespace without shards, of a shard, or of a carrier.
    package func namespace(_ name: String) -> Namespace? {
        shard(named: name)
            ?? Namespace.carrierID(in: name).flatMap(carrier).flatMap { $0.name == name ? $0 : nil }
    }

    func shard(named name: String) -> Namespace? {
        let stored: Namespace? = coordination.value(RowKey(.namespace, name))
        return stored.map { $0.isCarried ? $0.placed(in: carrier($0.group)) : $0 }
    }

    /// Returns the catalogue entries in name order. A sharded namespace has one for each shard.
    package func namespaces(after cursor: String? = nil, limit: Int = .max) -> [Namespace] {
        let stored: [Namespace] = coordination.resources(.namespace, after: cursor, limit: limit)
        guard stored.contains(where: \.isCarried) else { return stored }
        let byGroup: [GroupID: Namespace] = Dictionary(uniqueKeysWithValues: carriers.map { ($0.group, $0) })
        return stored.map { $0.isCarried ? $0.placed(in: byGroup[$0.group]) : $0 }
    }

    /// The highest group ID ever assigned. A lower ID that no namespace has belongs to a deleted group.
    package var lastGroupID: GroupID { coordination.value(RowKey(.lastGroup)) ?? .first }

    var defaultReplicaCount: Int { memberList.active.count >= 3 ? 3 : 1 }

    mutating func nextGroupID() -> GroupID {
        let id = GroupID(lastGroupID.rawValue + 1)
        coordination.set(RowKey(.lastGroup), id)
        return id
    }

    /// The placement of a carried shard is not stored: change that of its carrier.
    mutating func set(_ namespace: Namespace) {
        let key: RowKey = namespace.row
        coordination.set(key, namespace.isCarried ? namespace.placed(in: Namespace()) : namespace)
        coordination.notifications.append(.changed(key))
    }

    mutating func remove(_ namespace: Namespace) {
        let key: RowKey = namespace.row
        coordination.remove(key)
        coordination.remove(RowKey(.quotaReport, namespace.name))
        coordination.notifications.append(.changed(key))
    }

    /// Removes a namespace and all of its shards from the catalogue, and remembers that its name was used.
    package mutating func removeNamespace(_ name: String) {
        for each in [name] + shards(of: name).map(\.name) {
            coordination.remove(OwnerLabel.row(.namespace, each))
        }
        let createdAt: WallTime? = shards(of: name).map(\.createdAt).min()
        for entry in shards(of: name) + carriers(of: name) { remove(entry) }
        removeRestoreJob(of: name)
        forgetDivisions(of: name)
        suspendGrants(on: name)
        guard !hasForgottenNamespaces else { return }
        if let createdAt, rules.forgetsRemovedNames {
            coordination.set(RowKey(.deletedNamespace, name), createdAt)
        } else {
            coordination.set(RowKey(.deletedNamespace, name))
        }
    }
}
