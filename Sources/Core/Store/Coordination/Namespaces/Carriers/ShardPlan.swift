package import Primitives

/// What the root group's leader knows beyond the catalogue.
package struct ShardObservations {
    /// As for the ``PlacementPlanner``.
    package var silence: [NodeID: Instant.TimeAmount] = [:]
    package var warmingUp: Set<NodeID> = []
    package var failing: Set<NodeID> = []
    package var loads: [ShardID: ShardLoad] = [:]
    /// The shards that must not move yet, because their last move was cancelled.
    package var postponed: Set<ShardID> = []
    /// The namespaces for which nothing is planned.
    package var excluded: Set<String> = []
    package init() {}
}

/// The next actions of the ``ShardPlanner``.
package struct ShardPlan {
    package var additions: [AddCarriers] = []
    package var moves: [MoveShard] = []
    package var removals: [RemoveCarrier] = []
    /// The groups whose replicas should stay, because they are being emptied or are getting siblings.
    package var heldGroups: Set<GroupID> = []
    package init() {}

    package var isEmpty: Bool { additions.isEmpty && moves.isEmpty && removals.isEmpty }

    /// Whether some action has yet to be applied.
    package func isPending(in state: Keyspace) -> Bool {
        moves.contains { state.shard(named: $0.name)?.residence.lastEpoch == $0.lastEpoch }
            || removals.contains { state.carrier($0.group) != nil }
            || additions.contains { $0.isCurrent(in: state) }
    }
}
