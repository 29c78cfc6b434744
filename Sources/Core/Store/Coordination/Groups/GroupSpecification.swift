// The state machine specification of a group member.

public import Primitives

/// The lifecycle state of a group member.
public enum GroupMemberState: String, SpecifiedState {
    /// The worker is not a member.
    case absent
    /// The member owns exactly the partitions in its latest assignment, and has none to release.
    case steady
    /// The member still owns partitions that it must release.
    case revoking

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .absent: "the worker is not a member of the group and owns none of its partitions"
        case .steady: "the member owns exactly the partitions of its latest assignment"
        case .revoking:
            "the member must release some partitions; it owns them until it acknowledges the revocation"
        }
    }

    /// The initial state: the worker is not a member of the group.
    public static var initial: GroupMemberState { .absent }
}

/// The cause of a group member's state transition.
public enum GroupMemberCause: String, SpecifiedCause {
    case joined
    case told
    case acknowledged
    case spared
    case gone

    /// The condition that triggers the transition.
    public var condition: String {
        switch self {
        case .joined:
            """
            the worker joined the group: it gets unowned partitions at once, and other partitions when their \
            owners release them
            """
        case .told: "a rebalance assigned some of the member's partitions to other members"
        case .acknowledged:
            """
            the member acknowledged the current generation: the revoked partitions passed to their next \
            owners
            """
        case .spared:
            """
            the revoked partitions' next owner left or was assigned other partitions, so the member keeps \
            them
            """
        case .gone:
            """
            the member's lease ended: the member left, stopped renewing, or did not release partitions in \
            time
            """
        }
    }

    /// The transitions that this cause allows.
    public var steps: [SpecifiedStep<GroupMemberState>] {
        switch self {
        case .joined: [.init(.absent, .steady)]
        case .told: [.init(.steady, .revoking)]
        case .acknowledged, .spared: [.init(.revoking, .steady)]
        case .gone: Self.steps(from: [.steady, .revoking], to: .absent)
        }
    }
}

extension GroupMember {
    /// The member's lifecycle state.
    public var state: GroupMemberState { isRevoking ? .revoking : .steady }
}

extension AlgorithmSpecification {
    /// The specification of partition ownership in groups.
    public static let group = AlgorithmSpecification(
        "group", title: "Groups: partitions with one owner at a time, released before they are reassigned",
        purpose: .coordination, subject: "each member of each group",
        source: "Kafka, KIP-429: incremental cooperative rebalancing, 2019", causes: GroupMemberCause.self,
        messages: NoMessage.self)
}
