// Describes algorithms as states, guarded transitions and messages. The descriptions are derived from the
// enums that the implementations switch over, so they can't become outdated.

/// The local states of an algorithm: all cases of an enum.
public protocol SpecifiedState: CaseIterable, Hashable, Sendable {
    /// The name used in API responses.
    var name: String { get }
    /// A description of the state.
    var meaning: String { get }
    /// The initial state.
    static var initial: Self { get }
}

/// The causes of state transitions: all cases of an enum.
public protocol SpecifiedCause: CaseIterable, Hashable, Sendable {
    /// The type of the states.
    associatedtype State: SpecifiedState
    /// The name used in API responses.
    var name: String { get }
    /// The condition that triggers the transition.
    var condition: String { get }
    /// The transitions that this cause can trigger.
    var steps: [SpecifiedStep<State>] { get }
}

/// The messages that the participants exchange: all cases of an enum.
public protocol SpecifiedMessage: CaseIterable, Hashable, Sendable {
    /// The name used in API responses.
    var name: String { get }
    /// A description of the message.
    var meaning: String { get }
}

/// A transition between two local states, which may be the same.
public struct SpecifiedStep<State: SpecifiedState>: Hashable, Sendable {
    /// The state before.
    public let from: State
    /// The state after.
    public let to: State

    /// Creates a transition.
    public init(_ from: State, _ to: State) {
        self.from = from
        self.to = to
    }
}

extension SpecifiedCause {
    /// Whether this cause is specified to trigger the transition.
    public func leads(from: State, to: State) -> Bool { steps.contains(SpecifiedStep(from, to)) }

    /// Returns the transitions from each of `states` to `end`.
    public static func steps(from states: some Sequence<State>, to end: State) -> [SpecifiedStep<State>] {
        states.map { SpecifiedStep($0, end) }
    }
}

extension SpecifiedState where Self: RawRepresentable, RawValue == String {
    /// The name used in API responses.
    public var name: String { rawValue }
}

extension SpecifiedCause where Self: RawRepresentable, RawValue == String {
    /// The name used in API responses.
    public var name: String { rawValue }
}

extension SpecifiedMessage where Self: RawRepresentable, RawValue == String {
    /// The name used in API responses.
    public var name: String { rawValue }
}

/// The empty message type, for algorithms whose participants share state instead of exchanging messages.
public enum NoMessage: SpecifiedMessage {
    /// The name used in API responses.
    public var name: String { switch self {} }
    /// A description of the message.
    public var meaning: String { switch self {} }
}

/// The description of an algorithm that `GET /spec` returns.
public struct AlgorithmSpecification: Sendable, Equatable {
    /// The category of an algorithm.
    public enum Purpose: String, Sendable {
        /// Nodes agree on one value.
        case consensus
        /// One participant supervises the work of many.
        case coordination
        /// Participants depend on each other to finish.
        case cooperation
        /// Information reaches every participant.
        case dissemination
        /// Messaging and time, on which the other algorithms build.
        case foundation
    }

    /// A local state.
    public struct StateText: Sendable, Equatable {
        /// The state's name and description.
        public let name, meaning: String
        /// Whether this is the initial state.
        public let isInitial: Bool
    }

    /// A transition with its guard.
    public struct StepText: Sendable, Equatable {
        /// The names of the source state, target state and cause.
        public let from, to, cause: String
        /// The condition that triggers the transition.
        public let condition: String
    }

    /// A message.
    public struct MessageText: Sendable, Equatable {
        /// The message's name and description.
        public let name, meaning: String
    }

    /// The name used in API requests.
    public let name: String
    /// A human-readable title.
    public let title: String
    /// The algorithm's category.
    public let purpose: Purpose
    /// Describes what has these states, such as "each node".
    public let subject: String
    /// The publication that describes the algorithm.
    public let source: String
    /// All local states.
    public let states: [StateText]
    /// All transitions.
    public let transitions: [StepText]
    /// All messages.
    public let messages: [MessageText]

    /// Builds a specification from an algorithm's enums.
    public init<Cause: SpecifiedCause, Message: SpecifiedMessage>(
        _ name: String, title: String, purpose: Purpose, subject: String, source: String,
        causes: Cause.Type, messages kinds: Message.Type
    ) {
        self.name = name
        self.title = title
        self.purpose = purpose
        self.subject = subject
        self.source = source
        states = Cause.State.allCases.map { state in
            StateText(name: state.name, meaning: state.meaning, isInitial: state == .initial)
        }
        transitions = Cause.allCases.flatMap { cause in
            cause.steps.map { step in
                StepText(
                    from: step.from.name, to: step.to.name, cause: cause.name, condition: cause.condition)
            }
        }
        messages = kinds.allCases.map { MessageText(name: $0.name, meaning: $0.meaning) }
    }
}
