// The states, transitions and messages of links.

public import Primitives

/// The connection state of this node's end of a link.
public enum LinkState: String, SpecifiedState {
    /// The peer has not responded to this process yet, so perfect and FIFO messages wait.
    case unknown
    /// The peer's process has responded to this one.
    case connected

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .unknown: "the peer has not responded to this process yet, so perfect and FIFO messages wait"
        case .connected: "the peer has responded to this process; messages are resent until acknowledged"
        }
    }

    /// A link is initially unconnected.
    public static var initial: LinkState { .unknown }
}

/// The causes of a change in ``LinkState``.
public enum LinkCause: String, SpecifiedCause {
    case answered
    case restarted

    /// The condition under which the transition happens.
    public var condition: String {
        switch self {
        case .answered: "the peer responds to this process for the first time"
        case .restarted:
            """
            a newer process of the peer responds; unacknowledged messages are lost, and sequence numbers \
            restart
            """
        }
    }

    /// The state transitions that this cause triggers.
    public var steps: [SpecifiedStep<LinkState>] {
        switch self {
        case .answered: [.init(.unknown, .connected)]
        case .restarted: [.init(.connected, .connected)]
        }
    }
}

extension DeliveryGuarantee: SpecifiedMessage {
    /// The name shown in API responses.
    public var name: String {
        switch self {
        case .fairLoss: "fair_loss"
        case .stubborn: "stubborn"
        case .perfect: "perfect"
        case .fifo: "fifo"
        }
    }

    /// A description of the guarantee.
    public var meaning: String {
        switch self {
        case .fairLoss: "sent once; may be lost, duplicated or delayed"
        case .stubborn: "resent until it expires or is stopped; delivered at least once"
        case .perfect: "resent until it is acknowledged; delivered exactly once unless either process crashes"
        case .fifo: "like perfect, and delivered after all earlier perfect and fifo messages"
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of links.
    public static let link = AlgorithmSpecification(
        "link", title: "Links: fair-loss, stubborn, perfect, FIFO", purpose: .foundation,
        subject: "this node's end of the link to each peer",
        source:
            "Cachin, Guerraoui and Rodrigues, Reliable and Secure Distributed Programming, 2011 (2.4, 3.9)",
        causes: LinkCause.self, messages: DeliveryGuarantee.self)
}
