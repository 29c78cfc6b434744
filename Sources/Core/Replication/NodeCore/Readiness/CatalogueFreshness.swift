package import Primitives

/// Decides whether a node that has started may serve namespaces with its copy of the root group's state.
/// Namespaces may have been deleted, and permissions revoked, while the node was down.
///
/// The node waits for a current copy while one is within reach. Otherwise it uses its own, so that namespaces
/// outlast an outage of the root group, except for the replicas that a peer's newer copy no longer lists.
package struct CatalogueFreshness: Sendable {
    /// How long the node looks for the root group's voters.
    static let searchTime: Instant.TimeAmount = .seconds(3)
    /// How long the node waits without progress, although enough voters seem to be running.
    static let stallTimeout: Instant.TimeAmount = .seconds(10)

    private let startedAt: Instant
    private var progress: ProgressTimer
    /// Whether a read index has shown that the copy includes everything committed before the start.
    package private(set) var isConfirmed: Bool = false
    package private(set) var isUsable: Bool = false
    /// The groups whose replica on this node was deleted or moved, according to a peer.
    package private(set) var obsoleteGroups: Set<GroupID> = []

    package init(at now: Instant) {
        startedAt = now
        progress = ProgressTimer(at: now)
    }

    package mutating func confirm() {
        isConfirmed = true
        isUsable = true
        obsoleteGroups = []
    }

    /// Records that the node is no longer a member, so that it only relays requests.
    package mutating func recordRemoval(hosted: [GroupID]) {
        isUsable = true
        obsoleteGroups.formUnion(hosted)
    }

    /// `hosted` are the groups that the node's own copy assigns to it.
    package mutating func update(
        root: GroupLayout, local: ReplicaHealth, hasLeader: Bool, hosted: [GroupID],
        nodes: [NodeID: NodeObservation], at now: Instant
    ) {
        guard !isConfirmed else { return }
        if isPlanted(.trustsOutdatedCatalogue) { return confirm() }
        for report in nodes.values.compactMap(\.report)
        where report[.first].appliedIndex > local.appliedIndex && report[.first].state != .unavailable {
            obsoleteGroups.formUnion(Set(hosted).subtracting(report.callerGroups))
        }
        let isInReach: Bool = hasLeader || root.mayHaveQuorum(nodes) || now - startedAt < Self.searchTime
        isUsable = progress.update([local], at: now) >= Self.stallTimeout || !isInReach
    }
}
