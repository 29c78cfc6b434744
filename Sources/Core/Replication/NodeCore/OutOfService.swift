public import Primitives

/// Why a node has stopped serving clients. It keeps its data and its diagnostics.
public enum OutOfService: Sendable, Equatable {
    /// The node's state differed from the majority's at this log index.
    case diverged(at: LogIndex)
    /// Most voters, or a leader, have data from a different bootstrap or restore than this node. Unlike the
    /// other reasons, this one can clear without a restart.
    case foreignHistory
    /// The node is the only voter of its own cluster, but a cluster from a different bootstrap or restore
    /// lists it as a member.
    case claimedByOtherHistory

    /// A stable name for the reason, also used as the finding code in `parley doctor`.
    public var code: String {
        switch self {
        case .diverged: "node_diverged"
        case .foreignHistory, .claimedByOtherHistory: "foreign_history"
        }
    }

    /// The reason in words, phrased for use inside a sentence about the node.
    public var reason: String {
        switch self {
        case .diverged(let index): "its state diverged from the majority's, as found at log index \(index)"
        case .foreignHistory:
            "its data comes from a different cluster bootstrap or backup restore than the data of most voters"
        case .claimedByOtherHistory:
            """
            it was bootstrapped or restored as a single-voter cluster, but a different cluster with \
            unrelated data lists it as a member
            """
        }
    }

    /// What the operator should do.
    public var advice: String {
        switch self {
        case .diverged:
            "stop the node, move its data directory aside, and start it again with the same command"
        case .foreignHistory:
            "to replace this node's data with the cluster's, stop the node, move its data directory "
                + "aside, and start it again with the same command; to keep this node's data, restore all "
                + "members from one backup of this node"
        case .claimedByOtherHistory:
            "to rejoin that cluster, stop the node, move its data directory aside, and start it again with "
                + "that cluster's --cluster-name and with --join and the URL of one of its nodes; to keep "
                + "this node's data, stop the other cluster's nodes, delete the file foreign-history in the "
                + "data directory, and restart"
        }
    }
}

extension RaftNode {
    /// Takes the node out of service until the process exits. If the node is already out of service, the
    /// earlier reason is kept, unless it is the transient `foreignHistory`.
    public mutating func takeOutOfService(_ reason: OutOfService, at now: Instant, wall: WallTime) {
        guard outOfService == nil || outOfService == .foreignHistory else { return }
        outOfService = reason
        step(.outOfService, now, wall)
    }
}
