// The states, transitions and messages of event dissemination.

public import Primitives

/// The state of an event on a node (Demers et al., section 1.3: susceptible, infective, removed).
public enum EventState: String, SpecifiedState {
    /// The node has no record of the event.
    case unknown
    /// Some of the event's fragments have arrived.
    case gathering
    /// The event is stored, and is pushed to a few peers in each round.
    case spreading
    /// The event is stored, and is sent only to peers that lack it.
    case kept
    /// The event was removed from the store, or the node gave up waiting for it. The node will not deliver it
    /// in the future.
    case forgotten

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .unknown: "no part of the event has arrived"
        case .gathering: "some parts of the event have arrived"
        case .spreading: "the event was delivered, and is pushed to a few peers in each round"
        case .kept: "the event is stored, and is sent only to peers whose digests show that they lack it"
        case .forgotten: "the event was dropped or is no longer awaited, and will not be delivered again"
        }
    }

    /// An event is initially unknown.
    public static var initial: EventState { .unknown }
}

/// The causes of a change in ``EventState``.
public enum EventCause: String, SpecifiedCause {
    case published
    case part
    case whole
    case pushed
    case expired
    case evicted
    case abandoned
    case givenUp = "given_up"

    /// The condition under which the transition happens.
    public var condition: String {
        switch self {
        case .published: "a client publishes the event on this node"
        case .part: "a part of the event arrives, but other parts are still missing"
        case .whole: "the last missing part of the event arrives"
        case .pushed: "the event has been pushed for the configured number of rounds"
        case .expired: "the event's time to live expires"
        case .evicted: "the event is evicted to free space for newer events"
        case .abandoned: "the remaining parts of the event did not arrive in time"
        case .givenUp:
            "too many events from the same origin are missing, so the node stops waiting for this event"
        }
    }

    /// The state transitions that this cause triggers.
    public var steps: [SpecifiedStep<EventState>] {
        switch self {
        case .published: [.init(.unknown, .spreading)]
        case .part: [.init(.unknown, .gathering)]
        case .whole: Self.steps(from: [.unknown, .gathering], to: .spreading)
        case .pushed: [.init(.spreading, .kept)]
        case .expired, .evicted: Self.steps(from: [.spreading, .kept], to: .forgotten)
        case .abandoned: [.init(.gathering, .unknown)]
        case .givenUp: [.init(.unknown, .forgotten)]
        }
    }
}

/// The messages that disseminate events. The raw values appear in datagrams.
public enum EventMessageKind: UInt8, SpecifiedMessage {
    case part = 1
    case digest = 2
    case receipts = 3
    case noted = 4

    /// The name shown in API responses.
    public var name: String { "\(self)" }

    /// A description of the message.
    public var meaning: String {
        switch self {
        case .part: "carries an event, or one part of a large event"
        case .digest: "lists the events that the sender has, so that the receiver can send the missing ones"
        case .receipts:
            "reports to the publishing node which of its events the sender received, and after how many hops"
        case .noted: "confirms that the publishing node has received the delivery receipts"
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of event dissemination.
    public static let event = AlgorithmSpecification(
        "event", title: "Events: epidemic push with anti-entropy repair", purpose: .dissemination,
        subject: "each event on this node (not recorded as transitions)",
        source: "Demers et al., Epidemic algorithms for replicated database maintenance, 1987",
        causes: EventCause.self, messages: EventMessageKind.self)
}
