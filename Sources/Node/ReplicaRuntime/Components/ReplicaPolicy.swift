import NodeSettings

/// The settings that the owner of a replica chooses for it.
package struct ReplicaPolicy: Sendable {
    /// Whether the replica waits for its turn to write checkpoints and fetch snapshots, and shares one write
    /// allowance and one limit for logs with the node's other replicas.
    let sharesBudgets: Bool
    /// Whether placement may move the replica, and a relay may repeat its requests elsewhere. Its removal
    /// then needs no action from the operator.
    let isMovable: Bool
    /// The replica may run one in this many of the node's concurrent health checks.
    let probeDivisor: Int
    /// The error detail for a client after the group has removed the replica.
    package let removalDetail: String
    /// Logged when the replica regains its vote.
    let rejoinEvent: NodeLogEvent

    /// Every namespace depends on the root group, so it never waits for them.
    package static let root: ReplicaPolicy = ReplicaPolicy(
        sharesBudgets: false, isMovable: false, probeDivisor: 1,
        removalDetail: "this node \(PeerValidator.removalMessage): ask another one",
        rejoinEvent: .warning("this node has caught up and has its vote back"))

    package static let namespace: ReplicaPolicy = ReplicaPolicy(
        sharesBudgets: true, isMovable: true, probeDivisor: 8,
        removalDetail: "the namespace has moved off this node: try again",
        rejoinEvent: .notice("this replica has caught up and may vote"))
}
