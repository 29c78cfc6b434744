public import Primitives
import Replication

/// Why a node has stopped serving clients. It keeps its data and its diagnostics, and stays out of service
/// until an operator acts.
public enum OutOfService: Sendable, Equatable {
    /// Its state differed from the majority's at this log index.
    case diverged(at: LogIndex)

    /// A stable name, which is also the code of the doctor's finding.
    public var code: String {
        switch self {
        case .diverged: "node_diverged"
        }
    }

    /// What is wrong, as a clause about the node.
    public var reason: String {
        switch self {
        case .diverged(let index): "its state diverged from the majority's, as found at log index \(index)"
        }
    }

    /// What the operator should do.
    public var advice: String {
        switch self {
        case .diverged:
            "stop the node, move its data directory aside, and start it again with the same command"
        }
    }
}

extension Node {
    /// Takes the node out of service for the rest of its process. The first reason stays.
    public mutating func takeOutOfService(_ reason: OutOfService, at now: Instant, wall: WallTime) {
        guard outOfService == nil else { return }
        outOfService = reason
        step(.outOfService, now, wall)
    }
}
