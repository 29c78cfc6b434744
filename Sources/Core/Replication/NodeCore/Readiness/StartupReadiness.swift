package import Primitives

/// Decides when a node that has started is ready, so that the next node may be stopped: its replicas have
/// caught up and vote, and its running peers reach it.
///
/// The decision is final. Otherwise one failing group could take all of its nodes out of the load balancer.
package struct StartupReadiness: Sendable {
    /// How long a group must lack a quorum before the node stops waiting for it.
    static let noQuorumDelay: Instant.TimeAmount = .seconds(2)
    /// The same if this node's replica has no data, so that a wrong decision could lose the group.
    static let noQuorumDelayWithoutData: Instant.TimeAmount = .seconds(10)
    /// How long the pending replicas may make no progress before the node checks whether waiting can help.
    static let stallTimeout: Instant.TimeAmount = .seconds(30)
    /// How long the node waits for a running peer to reach it. It outlasts the usual DNS caches.
    static let linkTimeout: Instant.TimeAmount = .seconds(120)

    private let localID: NodeID
    private let startedAt: Instant
    private var voting: Set<GroupID> = []
    private var blockedSince: [GroupID: Instant] = [:]
    private var progress: ProgressTimer
    /// The groups whose replica on this node does not vote yet.
    package private(set) var pendingGroups: [GroupLayout] = []
    /// Such groups for which the node has stopped waiting.
    package private(set) var skippedGroups: [GroupLayout] = []
    /// The running peers with which requests have not yet succeeded in both directions.
    package private(set) var pendingPeers: [NodeID] = []
    package private(set) var isReady: Bool = false
    /// Whether the node became ready only because none of its peers is.
    package private(set) var isLastResort: Bool = false

    /// Begins the checks, once the node's copy of the catalogue is current.
    package init(localID: NodeID, at now: Instant) {
        self.localID = localID
        startedAt = now
        progress = ProgressTimer(at: now)
    }

    /// - Parameters:
    ///   - groups: the bootstrapped groups in which this node votes, or is about to.
    ///   - nodes: this node and the other nodes of those groups.
    ///   - callers: the peers that have sent this process a request.
    package mutating func update(
        groups: [GroupLayout], nodes: [NodeID: NodeObservation], callers: Set<NodeID>, at now: Instant
    ) {
        guard !isReady, let local = nodes[localID]?.report else { return }
        voting.formUnion(local.replicas.filter { $0.state == .voting }.map(\.group))
        let waiting: [GroupLayout] = groups.filter { !voting.contains($0.group) }
        let peers: [NodeID: NodeObservation] = nodes.filter { $0.key != localID && $0.value != .down }
        let isStalled: Bool = progress.update(waiting.map { local[$0.group] }, at: now) >= Self.stallTimeout
        isLastResort =
            isStalled && !waiting.isEmpty && peers.values.allSatisfy { $0.report?.isReady == false }
        pendingGroups = []
        skippedGroups = []
        for layout in waiting {
            let hasLeader: Bool = peers.values.contains { $0.report?[layout.group].state == .voting }
            let isBlocked: Bool = isBlocked(layout, local[layout.group].state, nodes, at: now)
            // A move that adds this replica may never finish, and the group does not depend on it yet.
            let isNeeded: Bool = hasLeader && layout.voters.contains(localID)
            if isBlocked || isStalled && !isNeeded || isLastResort {
                skippedGroups.append(layout)
            } else {
                pendingGroups.append(layout)
            }
        }
        pendingPeers = peers.filter { peer, observation in
            // The stop check would not count this node while its link to a working peer fails.
            let isWorking: Bool = (observation.report?[.first].state ?? .unavailable) != .unavailable
            return observation == .silent || !callers.contains(peer)
                || isWorking && !nodes.areConnected(localID, peer)
        }.keys.sorted()
        if isPlanted(.readyBeforeRebuild) { pendingGroups = [] }
        isReady = pendingGroups.isEmpty && (pendingPeers.isEmpty || now - startedAt >= Self.linkTimeout)
    }

    /// Returns whether the replica can't get its vote, because other nodes have been missing for a while.
    private mutating func isBlocked(
        _ layout: GroupLayout, _ state: ReplicaState, _ nodes: [NodeID: NodeObservation], at now: Instant
    ) -> Bool {
        // A group promotes its new replicas together.
        let awaitsOtherLearner: Bool =
            state == .learner
            && layout.desired.contains { node in
                let observation: NodeObservation = nodes[node] ?? .down
                let hasFailed: Bool = observation.report?[layout.group].state == .unavailable
                return !layout.voters.contains(node) && (observation == .down || hasFailed)
            }
        guard awaitsOtherLearner || !layout.mayHaveQuorum(nodes) else {
            blockedSince[layout.group] = nil
            return false
        }
        let since: Instant = blockedSince[layout.group] ?? now
        blockedSince[layout.group] = since
        return now - since >= (state == .lagging ? Self.noQuorumDelay : Self.noQuorumDelayWithoutData)
    }
}
