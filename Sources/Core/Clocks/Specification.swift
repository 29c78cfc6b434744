// The states, transitions and messages of the protocol that checks a node's wall clock against its peers'
// clocks.

public import Primitives

/// Whether a node trusts its machine's wall clock, or corrects it to the time that a majority agrees on.
public enum ClockTrust: String, SpecifiedState {
    /// The node uses its machine's clock.
    case believed
    /// The node uses the time that a majority of the nodes' clocks agree on.
    case corrected

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .believed: "the node uses its machine's clock"
        case .corrected: "the node uses the time that a majority of the nodes' clocks agree on"
        }
    }

    /// A clock is trusted until the peers contradict it.
    public static var initial: ClockTrust { .believed }
}

/// The causes of a change in ``ClockTrust``.
public enum ClockCause: String, SpecifiedCause {
    case disagreed
    case agreed
    case alone

    /// The condition under which the transition happens.
    public var condition: String {
        switch self {
        case .disagreed:
            "the clock differs from the majority's time by more than \(ClockGuard.maxOffset / 1_000) ms"
        case .agreed:
            "the clock is back within \(ClockGuard.recoveryOffset / 1_000) ms of the majority's time"
        case .alone: "for an hour, too few peer clocks could be measured, or no majority of the clocks agreed"
        }
    }

    /// The state transitions that this cause triggers.
    public var steps: [SpecifiedStep<ClockTrust>] {
        switch self {
        case .disagreed: [.init(.believed, .corrected)]
        case .agreed, .alone: [.init(.corrected, .believed)]
        }
    }
}

/// The messages that nodes use to compare clocks. The raw values appear in datagrams.
public enum ClockMessage: UInt8, SpecifiedMessage {
    case question = 1
    case answer = 2

    /// The name shown in API responses.
    public var name: String { "\(self)" }

    /// A description of the message.
    public var meaning: String {
        switch self {
        case .question: "requests the peer's time; carries a nonce"
        case .answer: "the sender's time, the request's nonce, and the clock offsets of the sender's peers"
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of the clock check.
    public static let clock = AlgorithmSpecification(
        "clock", title: "Clocks: round trips, offset intervals and majority agreement",
        purpose: .foundation,
        subject: "this node's clock",
        source: "Cristian, Probabilistic clock synchronization, 1989; Marzullo and Owicki, 1983",
        causes: ClockCause.self, messages: ClockMessage.self)
}
