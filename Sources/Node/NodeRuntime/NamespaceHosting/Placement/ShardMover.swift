import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// For the ``PlacementController``, gives the ``ShardPlanner`` its input, and proposes its actions.
final class ShardMover: EnvironmentAccess {
    /// How long a shard stays where it is after a cancelled move.
    private static let retryDelay: Instant.TimeAmount = .seconds(30)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let survey: ShardLoadSurvey
    /// The shards to plan for, in no order.
    private var shards: [Namespace] = []
    private var cancellations: [ShardID: (epoch: UInt64, retryAt: Instant)] = [:]
    private var postponed: Set<ShardID> = []
    private var proposed: ShardPlan = ShardPlan()

    init(root: RootReplica, host: NamespaceHost, survey: ShardLoadSurvey) {
        environment = root.environment
        self.root = root
        self.host = host
        self.survey = survey
    }

    var isPending: Bool { proposed.isPending(in: root.core.keyspace) }

    /// Called while this node does not lead.
    func stop() {
        shards = []
        cancellations = [:]
        proposed = ShardPlan()
        survey.stop()
    }

    /// Returns whether something other than the catalogue has changed that could lead to another plan.
    func observe(except silent: some Sequence<NodeID>) -> Bool {
        shards = managedShards
        let previous: [ShardID: (epoch: UInt64, retryAt: Instant)] = exchange(&cancellations, with: [:])
        for shard in shards where shard.hasCancelledMove && shard.residence.destination == nil {
            let epoch: UInt64 = shard.residence.lastEpoch
            cancellations[shard.shardID] =
                previous[shard.shardID].flatMap { $0.epoch == epoch ? $0 : nil } ?? (
                    epoch, now + Self.retryDelay
                )
        }
        let waiting: Set<ShardID> = Set(cancellations.filter { now < $0.value.retryAt }.keys)
        let hasNewLoads: Bool = survey.advance(for: shards, except: silent)
        return exchange(&postponed, with: waiting) != waiting || hasNewLoads
    }

    private var managedShards: [Namespace] {
        guard root.core.keyspace.agreedLevel >= .sharedGroups else { return [] }
        return host.catalogue.values.filter { $0.sharding.count > 1 }
    }

    func propose(among groups: [Namespace], _ nodes: ShardObservations) -> ShardPlan {
        proposed = ShardPlan()
        guard !shards.isEmpty else { return proposed }
        var observed: ShardObservations = nodes
        observed.loads = survey.loads
        observed.postponed = postponed
        observed.excluded = Set(shards.map(\.baseName)).filter(root.core.keyspace.holdsShardsInPlace)
        var planner: ShardPlanner = ShardPlanner(
            root.core.keyspace, groups: groups, shards: shards.sorted { $0.shardID < $1.shardID },
            observed: observed)
        proposed = planner.plan()
        for addition in proposed.additions {
            root.submit(addition)
            for set in addition.sets {
                let names: String = set.map(name(of:)).joined(separator: ", ")
                report(.notice("namespace \(addition.name): adding a group on \(names) (\(addition.reason))"))
            }
        }
        for move in proposed.moves {
            root.submit(move)
            let names: [String] = host.groups[move.destination]?.replicas.map(\.nodeName) ?? []
            report(
                .notice(
                    "namespace \(move.name): moving the shard to group \(move.destination) on "
                        + "\(names.joined(separator: ", ")) (\(move.reason))"))
        }
        for removal in proposed.removals {
            root.submit(removal)
            let name: String = host.groups[removal.group]?.baseName ?? ""
            report(.notice("namespace \(name): deleting the empty group \(removal.group)"))
        }
        return proposed
    }
}
