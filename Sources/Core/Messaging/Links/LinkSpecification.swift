// The states, transitions and messages of links.

public import Primitives

/// The connection state of this node's end of a link.
public enum LinkState: String, SpecifiedState {
    /// The peer has not responded since this node started. Messages with the perfect or FIFO guarantee stay
    /// queued until it does.
    case unknown
    /// The peer has responded since this process started.
    case connected

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .unknown:
            """
            the peer has not responded since this node started, so messages that need acknowledgement \
            (perfect and FIFO) wait
            """
        case .connected:
            "the peer has responded since this node started; messages are resent until acknowledged"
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
        case .answered: "the peer responds for the first time since this node started"
        case .restarted:
            """
            the peer responds after a restart; unacknowledged messages are lost, and sequence numbers \
            start over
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
        case .fairLoss: "the message is sent once, and may be lost, duplicated or delayed"
        case .stubborn:
            "the message is resent until it expires or the sender stops it, and is delivered at least once"
        case .perfect:
            """
            the message is resent until it is acknowledged, and is delivered exactly once unless the sender \
            or receiver crashes
            """
        case .fifo:
            "like a perfect link, and the message is delivered after all earlier perfect and FIFO messages"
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
