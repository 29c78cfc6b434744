// SWIM member states, and the precedence of updates about them.

public import Primitives

/// A member's state as seen by one node. For the same incarnation of the member, a state listed later in this
/// enum overrides one listed earlier.
public enum MemberState: UInt8, Comparable, Sendable, CaseIterable {
    /// There is no evidence of a failure.
    case alive
    /// A probe failed. The member is declared dead unless it refutes the suspicion in time.
    case suspect
    /// The member did not refute the suspicion in time.
    case dead
    /// The member announced that it is leaving.
    case left

    /// Orders states by precedence.
    public static func < (a: MemberState, b: MemberState) -> Bool { a.rawValue < b.rawValue }
}

/// A member's incarnation: a process number, which increases with every restart, and the number of suspicions
/// that this process has refuted (SWIM, section 4.2). Only the member itself creates a new incarnation.
public struct Incarnation: Hashable, Comparable, Sendable {
    /// Increases with every restart of the node. Zero if unknown.
    public var process: UInt64
    /// The number of times that this process has refuted an update about itself.
    public var refutation: UInt32

    /// Creates an incarnation.
    public init(process: UInt64, refutation: UInt32 = 0) {
        self.process = process
        self.refutation = refutation
    }

    /// Orders by process, then by refutation.
    public static func < (a: Incarnation, b: Incarnation) -> Bool {
        (a.process, a.refutation) < (b.process, b.refutation)
    }
}

/// A gossiped update about a member's state.
struct GossipUpdate: Equatable, Sendable {
    var member: NodeID
    var state: MemberState
    var incarnation: Incarnation
    /// The node that originated the update: the member itself, or the node whose probe failed or whose
    /// suspicion timed out.
    var source: NodeID

    /// Returns whether this update takes precedence over the given state and incarnation. The order is total,
    /// so nodes that receive the same updates agree regardless of arrival order.
    func overrides(_ state: MemberState, _ incarnation: Incarnation) -> Bool {
        if isPlanted(.rumoursForgetIncarnations) { return self.state > state }
        return (self.incarnation, self.state) > (incarnation, state)
    }
}

/// The reason why a node changed its view of a member.
public enum TransitionCause: Equatable, Sendable {
    /// No direct or indirect ack arrived in time. `nacks` is the number of indirect-probe helpers that
    /// reported that they got no response either.
    case probeFailed(sequence: UInt32, helpers: [NodeID], nacks: Int)
    /// A peer gossiped an update that originated at `source`.
    case gossip(from: NodeID, source: NodeID)
    /// The member refuted being suspect or dead, without having restarted.
    case refuted(from: NodeID)
    /// The member itself notified this node that it is leaving.
    case selfReported
    /// The suspicion timed out. The listed nodes had found the member unreachable.
    case suspicionExpired(by: [NodeID])
    /// The given node reported that the member has restarted.
    case restarted(from: NodeID)
    /// This node refuted the claim by `source` that it is suspect or dead.
    case selfRefuted(to: MemberState, source: NodeID)
    /// This node was instructed to leave.
    case leaveRequested
}

/// A change in a node's view of a member, or of itself.
public struct MemberTransition: Equatable, Sendable {
    /// The member whose state changed.
    public var member: NodeID
    /// The previous state.
    public var from: MemberState
    /// The new state.
    public var to: MemberState
    /// The incarnation that the new state applies to.
    public var incarnation: Incarnation
    package var cause: TransitionCause
    /// The time of the change, on the local monotonic clock.
    public var at: Instant
    /// Whether this node knew no earlier process of the member, so that a new process implies no restart.
    package var isFirstContact = false
}
