// The root group's part in moving a shard from one group to another.

package import Primitives

/// Begins to move a shard to a carrier of its namespace. It has no effect if its plan is out of date.
package struct MoveShard: NamespaceAction, Equatable {
    package static let code: ActionCode = ActionCode(121, 22)
    package var name: String = ""
    package var shard: ShardID = .zero
    /// The number of the shard's latest move, when this one was planned.
    package var lastEpoch: UInt64 = 0
    package var destination: GroupID = .zero
    package var reason: MoveReason = .request
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &shard, &lastEpoch)
        try f.hidden(&destination, &reason)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the root group's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard var entry = state.shard(named: name), entry.shardID == shard else {
            throw .namespace(.notFound(name))
        }
        guard entry.residence.lastEpoch == lastEpoch, entry.residence.destination == nil, entry.servesClients,
            let carrier = state.carrier(destination), carrier.baseName == entry.baseName,
            carrier.servesClients, carrier.group != entry.group,
            carrier.pinnedNodes == state.requested(entry).pinnedNodes,
            !state.holdsShardsInPlace(of: entry.baseName)
        else { return NamespaceChange() }
        entry.residence.lastEpoch += 1
        entry.residence.destination = destination
        entry.residence.reason = reason
        state.set(entry)
        return NamespaceChange()
    }
}

/// Records that the destination of a move serves the shard, or that the source has cancelled the move.
package struct EndShardMove: NamespaceAction, Equatable {
    package static let code: ActionCode = ActionCode(121, 23)
    package var name: String = ""
    package var shard: ShardID = .zero
    package var epoch: UInt64 = 0
    package var hasArrived: Bool = false
    package init() {}

    package init(of entry: Namespace, hasArrived: Bool) {
        name = entry.name
        shard = entry.shardID
        epoch = entry.residence.lastEpoch
        self.hasArrived = hasArrived
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &shard)
        try f.hidden(&epoch, &hasArrived)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leaders of the two groups propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard var entry = state.shard(named: name), entry.shardID == shard,
            entry.residence.lastEpoch == epoch,
            let destination = entry.residence.destination
        else { return NamespaceChange() }
        if hasArrived {
            guard let carrier = state.carrier(destination) else { return NamespaceChange() }
            entry = entry.arrived(in: carrier)
        }
        entry.residence.destination = nil
        if entry.residence.target == entry.group { entry.residence.target = nil }
        state.set(entry)
        return NamespaceChange()
    }
}
