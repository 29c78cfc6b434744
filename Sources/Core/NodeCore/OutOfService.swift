public import Primitives
import Replication

/// Why a node has stopped serving clients. It keeps its data and its diagnostics.
public enum OutOfService: Sendable, Equatable {
    /// Its state differed from the majority's at this log index.
    case diverged(at: LogIndex)
    /// Most voters, or their leader, have another history. This is the only transient reason.
    case foreignHistory
    /// It is the only voter of its history, and a cluster with another history counts it as a member.
    case claimedByOtherHistory

    /// A stable name, which is also the code of the doctor's finding.
    public var code: String {
        switch self {
        case .diverged: "node_diverged"
        case .foreignHistory, .claimedByOtherHistory: "foreign_history"
        }
    }

    /// What is wrong, as a clause about the node.
    public var reason: String {
        switch self {
        case .diverged(let index): "its state diverged from the majority's, as found at log index \(index)"
        case .foreignHistory:
            "its data come from another bootstrap or restore than the data of most voters"
        case .claimedByOtherHistory:
            "it began a history of its own, but is a member of a cluster that has another history"
        }
    }

    /// What the operator should do.
    public var advice: String {
        switch self {
        case .diverged:
            "stop the node, move its data directory aside, and start it again with the same command"
        case .foreignHistory:
            "to take the cluster's data, stop the node, move its data directory aside, and start it again "
                + "with the same command; to keep this node's data, restore all members from one backup of it"
        case .claimedByOtherHistory:
            "to rejoin that cluster, stop the node, move its data directory aside, and start it again with "
                + "the same command; to keep this node's data, stop the other cluster's nodes, delete the "
                + "file foreign-history in the data directory, and restart"
        }
    }
}

extension Node {
    /// Takes the node out of service for the rest of its process. Only `foreignHistory` can be replaced.
    public mutating func takeOutOfService(_ reason: OutOfService, at now: Instant, wall: WallTime) {
        guard outOfService == nil || outOfService == .foreignHistory else { return }
        outOfService = reason
        step(.outOfService, now, wall)
    }
}
