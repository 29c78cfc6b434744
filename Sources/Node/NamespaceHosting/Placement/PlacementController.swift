import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// On the root group's leader, proposes the moves that the ``PlacementPlanner`` chooses.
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

    private struct Joiner: Hashable { let group: GroupID, replica: NodeID }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    /// Whether each member is reachable, and since when this leader has observed that.
    private var observations: [NodeID: (isReachable: Bool, since: Instant)] = [:]
    private var joiningSince: [Joiner: Instant] = [:]
    private var excludedUntil: [NodeID: Instant] = [:]
    @exclusivity(unchecked) private var nextCheck = Instant.zero
    /// The applied index of the last plan that had no move and could not change with time.
    private var settledIndex: LogIndex?
    /// The next plan waits for the moves of the last one, which it must count.
    private var proposed: [MoveReplica] = [], proposedAt = Instant.zero

    init(root: RootReplica, host: NamespaceHost) {
        (environment, self.root, self.host) = (root.environment, root, host)
    }

    /// Needs no deadline while it is not active, because the root replica's heartbeats wake the event loop.
    var deadline: Instant { observations.isEmpty ? .never : nextCheck }

    func catalogueChanged() { nextCheck = min(nextCheck, now + Self.reactionTime) }

    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.interval
        guard !host.catalogue.isEmpty, root.core.isReady, !environment.isStopping else {
            return (observations, joiningSince) = ([:], [:])
        }
        let (silence, warmingUp) = observe()
        excludeFailingNodes(except: silence)
        let isPending = proposed.contains { host.catalogue[$0.name]?.version == $0.version }
        let index = root.core.keyspace.appliedIndex
        guard !isPending || now - proposedAt > Self.warmUp,
            !silence.isEmpty || !excludedUntil.isEmpty || index != settledIndex
        else { return }
        var planner = PlacementPlanner(
            root.core.keyspace, namespaces: host.catalogue.values.sorted { $0.group < $1.group },
            silence: silence, warmingUp: warmingUp, failing: Set(excludedUntil.keys))
        (proposed, proposedAt) = (planner.plan(), now)
        settledIndex =
            proposed.isEmpty && silence.isEmpty && warmingUp.isEmpty && excludedUntil.isEmpty ? index : nil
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
        for namespace in host.catalogue.values where namespace.isMoving {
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
        // A node whose disk hangs still responds, but its replicas make no progress.
        let unreachable: Set<NodeID> = root.services.quorum.unreachableMembers.union(
            root.services.lagTracker.stalledNodes)
        var (silence, warmingUp): ([NodeID: Instant.TimeAmount], Set<NodeID>) = ([:], [])
        let previous = observations
        observations = [:]
        for member in memberList.members {
            let isReachable = !unreachable.contains(member.id)
            let since = previous[member.id].flatMap { $0.isReachable == isReachable ? $0.since : nil } ?? now
            observations[member.id] = (isReachable, since)
            if !isReachable {
                silence[member.id] = now - since
            } else if now - since < Self.warmUp {
                warmingUp.insert(member.id)
            }
        }
        return (silence, warmingUp)
    }
}
