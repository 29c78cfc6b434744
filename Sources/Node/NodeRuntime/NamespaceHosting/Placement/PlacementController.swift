import Consensus
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// On the root group's leader, proposes the moves of the ``PlacementPlanner`` and the ``ShardPlanner``, and
/// removes dead hosts.
final class PlacementController: EnvironmentAccess {
    private static let interval = Instant.TimeAmount.seconds(1)
    /// The delay after a change of the catalogue, so that the next move follows a finished one quickly.
    private static let reactionTime = Instant.TimeAmount.milliseconds(100)
    /// How long a node must have been reachable before it gets replicas. It reports its zone meanwhile.
    private static let warmUp = Instant.TimeAmount.seconds(3)
    /// How long a new replica may take to catch up, and for how long a node on which one failed gets no
    /// other.
    private static let catchUpTimeout = Instant.TimeAmount.seconds(3_600),
        exclusion = Instant.TimeAmount.seconds(600)
    /// A new host is silent while it copies `default`.
    private static let joinTimeout: Instant.TimeAmount = .seconds(600)

    private struct Joiner: Hashable { let group: GroupID, replica: NodeID }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private let ranking: NodeRanking
    private let shardMover: ShardMover
    /// When each member has made no progress, as far as this leader has observed.
    private var outages: OutageHistory = OutageHistory()
    /// From when each member may get replicas.
    private var eligibleAt: [NodeID: Instant] = [:]
    private var joiningSince: [Joiner: Instant] = [:]
    private var excludedUntil: [NodeID: Instant] = [:]
    private var nextCheck = Instant.zero
    /// The applied index of the last plan that had no move and could not change with time.
    private var settledIndex: LogIndex?
    /// The next plan waits for the moves of the last one, which it must count.
    private var proposed: [MoveReplica] = [], proposedAt = Instant.zero

    init(root: RootReplica, host: NamespaceHost, ranking: NodeRanking, loads: ShardLoadSurvey) {
        shardMover = ShardMover(root: root, host: host, survey: loads)
        self.ranking = ranking
        (environment, self.root, self.host) = (root.environment, root, host)
    }

    /// Needs no deadline while it is not active, because the root replica's heartbeats wake the event loop.
    var deadline: Instant { eligibleAt.isEmpty ? .never : nextCheck }

    func catalogueChanged() { nextCheck = min(nextCheck, now + Self.reactionTime) }

    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.interval
        guard root.core.isReady, !environment.isStopping,
            !host.catalogue.isEmpty || !root.core.raft.configuration.learners.isEmpty
        else {
            outages = OutageHistory()
            eligibleAt = [:]
            joiningSince = [:]
            return shardMover.stop()
        }
        let (silence, warmingUp) = observe()
        if !silence.isEmpty { removeDeadHosts() }
        guard !host.catalogue.isEmpty else { return }
        excludeFailingNodes(except: silence)
        if shardMover.observe(except: silence.keys) { settledIndex = nil }
        let isPending =
            proposed.contains { host.groups[$0.group]?.version == $0.version } || shardMover.isPending
        let index = root.core.keyspace.appliedIndex
        guard !isPending || now - proposedAt > Self.warmUp,
            !silence.isEmpty || !excludedUntil.isEmpty || index != settledIndex
        else { return }
        let groups: [Namespace] = host.groups.values.sorted { $0.group < $1.group }
        var observed: ShardObservations = ShardObservations()
        observed.silence = silence
        observed.warmingUp = warmingUp
        observed.failing = Set(excludedUntil.keys)
        let shardPlan: ShardPlan = shardMover.propose(among: groups, observed)
        var planner = PlacementPlanner(
            root.core.keyspace, namespaces: groups, silence: silence, warmingUp: warmingUp,
            failing: observed.failing, held: shardPlan.heldGroups)
        (proposed, proposedAt) = (planner.plan(), now)
        let isIdle: Bool = proposed.isEmpty && shardPlan.isEmpty
        settledIndex =
            isIdle && silence.isEmpty && warmingUp.isEmpty && excludedUntil.isEmpty ? index : nil
        for move in proposed {
            root.submit(move)
            report(
                .notice(
                    "namespace \(move.name): moving a replica from \(name(of: move.source)) to "
                        + "\(name(of: move.target)) (\(move.reason))"))
        }
    }

    /// Finds the reachable nodes that do not open a new replica, or on which it does not catch up.
    private func excludeFailingNodes(except silence: [NodeID: Instant.TimeAmount]) {
        let previous = joiningSince
        (joiningSince, excludedUntil) = (
            [:], excludedUntil.filter { now < $0.value && silence[$0.key] == nil }
        )
        for namespace in host.groups.values where namespace.isMoving {
            for replica in namespace.desiredReplicas where !replica.isVoter && silence[replica.node] == nil {
                let joiner = Joiner(group: namespace.group, replica: replica.id)
                let since = previous[joiner] ?? now
                joiningSince[joiner] = since
                guard now - since > PlacementPlanner.targetTimeout, excludedUntil[replica.node] == nil else {
                    continue
                }
                let hosted = root.core.keyspace.placement(of: replica.node).report.replicas
                let isOpen = hosted.contains { $0.group == namespace.group }
                guard !isOpen || now - since > Self.catchUpTimeout else { continue }
                excludedUntil[replica.node] = now + Self.exclusion
                report(
                    .warning(
                        "namespace \(namespace.name): the new replica on \(replica.nodeName) does not "
                            + "\(isOpen ? "catch up" : "start"), so that node gets no replicas for 10 minutes"
                    ))
            }
        }
    }

    private func observe() -> (silence: [NodeID: Instant.TimeAmount], warmingUp: Set<NodeID>) {
        outages.update(down: root.replica.health.failed.union(ranking.outliers), at: now)
        let silence: [NodeID: Instant.TimeAmount] = outages.downtimes(at: now)
        let repairAfter: Int64 = root.core.keyspace.placementSettings.repairAfter
        let previous: [NodeID: Instant] = exchange(&eligibleAt, with: [:])
        for node in memberList.members.map(\.id) {
            var time: Instant = previous[node] ?? now + Self.warmUp
            if let downtime = silence[node] {
                // Without replicas a slow node looks healthy, and would get them back at once.
                let isEvicted: Bool = ranking.outliers.contains(node) && downtime.milliseconds >= repairAfter
                time = max(time, now + (isEvicted ? Self.exclusion : Self.warmUp))
            }
            eligibleAt[node] = time
        }
        return (silence.filter { eligibleAt[$0.key] != nil }, Set(eligibleAt.filter { now < $0.value }.keys))
    }

    private func removeDeadHosts() {
        let settings: PlacementSettings = root.core.keyspace.placementSettings
        guard settings.removeAfter > 0, !settings.isPaused else { return }
        func nodes(deadFor delay: Instant.TimeAmount) -> [NodeID] {
            // A host that gossip still reaches is slow or cut off from this node, but not dead.
            outages.nodes(downFor: delay, at: now).filter(
                ranking.outages.nodes(downFor: delay, at: now).contains)
        }
        let dead: [NodeID] = nodes(deadFor: .milliseconds(Int(settings.removeAfter))).filter {
            let hasStarted: Bool = root.core.keyspace.capacity(of: $0) != nil
            return !root.core.raft.configuration.isVoter($0)
                && (hasStarted || nodes(deadFor: Self.joinTimeout).contains($0))
        }
        let hosts: [NodeID] = root.core.keyspace.emptyHosts(among: dead, catalogue: host.groups.values)
        guard !hosts.isEmpty else { return }
        root.submit(ExpireHosts { $0.nodes = hosts })
        report(.notice("removing dead hosts: \(hosts.map(name(of:)).joined(separator: ", "))"))
    }
}
