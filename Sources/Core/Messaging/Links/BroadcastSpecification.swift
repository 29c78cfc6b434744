// The states, transitions and messages of broadcast.

public import Primitives

/// The state of a broadcast message on a node.
public enum BroadcastState: String, SpecifiedState {
    /// The message has not arrived.
    case unknown
    /// The message has arrived, but can't be delivered yet.
    case waiting
    /// The message was delivered.
    case delivered
    /// The message will never be delivered.
    case skipped

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .unknown: "the message has not arrived"
        case .waiting: "the message has arrived and was relayed, but can't be delivered yet"
        case .delivered: "the message was delivered exactly once"
        case .skipped: "the message arrived too late or the buffer was full, so it will not be delivered"
        }
    }

    /// A message is initially unknown.
    public static var initial: BroadcastState { .unknown }
}

/// The causes of a change in ``BroadcastState``.
public enum BroadcastCause: String, SpecifiedCause {
    case said
    case heard
    case held
    case majority
    case predecessors
    case patience
    case late
    case overflow

    /// The condition under which the transition happens.
    public var condition: String {
        switch self {
        case .said:
            """
            a client broadcasts the message on this node, and its kind is best-effort, reliable or \
            causal (or uniform, in a single-node cluster)
            """
        case .heard:
            """
            the message arrives for the first time and can be delivered at once; unless it is \
            best-effort, it is also relayed
            """
        case .held:
            """
            a uniform message is not yet known to have reached a majority, or a causal message has \
            undelivered predecessors
            """
        case .majority: "a majority of the nodes have received the uniform message (Algorithm 3.5)"
        case .predecessors:
            "this node has delivered all predecessors of the causal message (Algorithm 3.13)"
        case .patience:
            "the causal message timed out waiting for its predecessors, and the missing ones are skipped"
        case .late:
            """
            the message was skipped, because later messages timed out waiting for it or too many \
            earlier messages are missing, or because a uniform message has reached no majority in time
            """
        case .overflow: "too many uniform messages are already waiting to reach a majority"
        }
    }

    /// The state transitions that this cause triggers.
    public var steps: [SpecifiedStep<BroadcastState>] {
        switch self {
        case .said, .heard: [.init(.unknown, .delivered)]
        case .held: [.init(.unknown, .waiting)]
        case .majority, .predecessors, .patience: [.init(.waiting, .delivered)]
        case .late: [.init(.unknown, .skipped), .init(.waiting, .skipped)]
        case .overflow: [.init(.unknown, .skipped)]
        }
    }
}

extension BroadcastKind: SpecifiedMessage {
    /// The name used in API requests and responses.
    public var name: String { self == .bestEffort ? "best_effort" : "\(self)" }

    /// A description of the guarantee.
    public var meaning: String {
        switch self {
        case .bestEffort: "if the sender does not crash, all live nodes deliver the message"
        case .reliable: "if any live node delivers the message, all live nodes do"
        case .uniform: "if any node delivers the message, even a node that then crashes, all live nodes do"
        case .causal:
            """
            like reliable broadcast, and a message is never delivered before the messages that its sender \
            had already delivered
            """
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of broadcast.
    public static let broadcast = AlgorithmSpecification(
        "broadcast", title: "Broadcast over perfect links: best-effort, reliable, uniform, causal",
        purpose: .dissemination, subject: "each broadcast message on this node (not recorded as transitions)",
        source: "Cachin, Guerraoui and Rodrigues, Reliable and Secure Distributed Programming, 2011 (3)",
        causes: BroadcastCause.self, messages: BroadcastKind.self)
}
