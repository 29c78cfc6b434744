// The states, transitions and messages of the failure detector.

public import Primitives

extension MemberState: SpecifiedState {
    /// The name shown in API responses.
    public var name: String { "\(self)" }

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .alive: "there is no evidence of a failure"
        case .suspect: "a probe failed; the member is declared dead unless it refutes the suspicion in time"
        case .dead: "the member did not refute the suspicion in time"
        case .left: "the member announced that it is leaving"
        }
    }

    /// Members are considered alive until a probe fails.
    public static var initial: MemberState { .alive }
}

extension TransitionCause {
    /// The kind of a transition cause, without the nodes involved.
    public enum Kind: String, SpecifiedCause {
        case probeFailed = "probe_failed"
        case rumour
        case refuted
        case ownWord = "own_word"
        case suspicionExpired = "suspicion_expired"
        case restarted
        case objected
        case told

        /// The condition under which the transition happens.
        public var condition: String {
            switch self {
            case .probeFailed: "neither a direct nor an indirect probe was acknowledged in time"
            case .rumour:
                """
                a peer gossiped an update that takes precedence: a higher incarnation, or a more severe \
                state in the same incarnation
                """
            case .refuted: "the member refuted a claim about its state by announcing a higher incarnation"
            case .ownWord: "the member itself announced that it is leaving"
            case .suspicionExpired:
                "the suspicion timed out; confirmations from other nodes shorten the timeout"
            case .restarted: "the member was reported to have restarted"
            case .objected:
                """
                another node reported this node as suspect or dead, and this node refutes that with a higher \
                incarnation
                """
            case .told: "this node is shutting down, and announces that it is leaving"
            }
        }

        /// The state transitions that this cause triggers. A transition from a state to itself means that the
        /// member has restarted.
        public var steps: [SpecifiedStep<MemberState>] {
            switch self {
            case .probeFailed: [.init(.alive, .suspect)]
            case .rumour:
                [MemberState.suspect, .dead, .left].flatMap {
                    Self.steps(from: MemberState.allCases, to: $0)
                }
            case .refuted, .objected: Self.steps(from: [.suspect, .dead, .left], to: .alive)
            case .ownWord: Self.steps(from: MemberState.allCases, to: .left)
            case .suspicionExpired: [.init(.suspect, .dead)]
            case .restarted: Self.steps(from: MemberState.allCases, to: .alive)
            case .told: [.init(.alive, .left)]
            }
        }
    }

    /// The kind of this cause.
    public var kind: Kind {
        switch self {
        case .probeFailed: .probeFailed
        case .gossip: .rumour
        case .refuted: .refuted
        case .selfReported: .ownWord
        case .suspicionExpired: .suspicionExpired
        case .restarted: .restarted
        case .selfRefuted: .objected
        case .leaveRequested: .told
        }
    }
}

/// The failure detector's messages. The raw values appear in datagrams.
public enum MembershipMessageKind: UInt8, SpecifiedMessage {
    case ping = 1
    case pingRequest = 2
    case ack = 3
    case nack = 4
    case tell = 5

    /// The name shown in API responses.
    public var name: String { self == .pingRequest ? "ping_request" : "\(self)" }

    /// A description of the message. Every message also carries gossip updates.
    public var meaning: String {
        switch self {
        case .ping: "probes whether the receiver is alive"
        case .pingRequest: "asks the receiver to probe another node on the sender's behalf"
        case .ack: "confirms that the sender, or the node that it was asked to probe, is alive"
        case .nack: "the sender is alive, but has no response from the node that it was asked to probe"
        case .tell: "carries only gossip updates, and gets no reply"
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of the failure detector.
    public static let membership = AlgorithmSpecification(
        "membership", title: "SWIM with suspicion, and Lifeguard's local health", purpose: .dissemination,
        subject: "each member, as this node sees it",
        source: "Das, Gupta and Motivala, SWIM, 2002; Dadgar, Phillips and Currey, Lifeguard, 2017",
        causes: TransitionCause.Kind.self, messages: MembershipMessageKind.self)
}
