/// A checker's verdict on a history.
public enum Verdict: Sendable, Equatable {
    /// Some order explains every response.
    case linearizable
    /// No order explains every response.
    case violation(Counterexample)
    /// The checker could not decide.
    case undecided(UndecidedReason)

    /// Whether it is a violation.
    public var isViolation: Bool { if case .violation = self { true } else { false } }
    /// The counterexample, if the verdict is a violation.
    public var counterexample: Counterexample? {
        if case .violation(let example) = self { example } else { nil }
    }
}

/// The reason that a checker could not decide.
public enum UndecidedReason: Sendable, Equatable, CustomStringConvertible {
    /// The search took too many steps.
    case budget(String)
    /// The search reached a limit that no setting raises.
    case memory(String)
    /// A write does not report its revision.
    case noRevisions(String)

    /// A one-line explanation.
    public var description: String {
        switch self {
        case .budget(let text), .memory(let text), .noRevisions(let text): text
        }
    }
}

/// Evidence that a history is not linearizable, shrunk as far as possible.
public struct Counterexample: Sendable, Equatable {
    /// The kinds of violation.
    public enum Kind: String, Sendable {
        /// A response that no order of the operations explains.
        case answer
        /// The revisions contradict real-time order.
        case order
        /// Two writes have the same revision.
        case duplicateRevision = "duplicate revision"
        /// A revision that no operation could have created.
        case gap
        /// A structurally invalid response.
        case malformedAnswer = "malformed answer"
        /// A write was applied although it was reported as not applied.
        case label
    }

    package var kind: Kind
    /// A one-sentence explanation.
    public var reason: String
    /// The id of the offending operation, if there is one.
    public var culprit: Int?
    /// The shortest failing sub-history found, in invocation order.
    public var operations: [HistoryOperation]
    /// Whether every operation is necessary. False if the shrinking budget ran out.
    public var isMinimal = true
    /// The responses that would have been valid for the offending operation.
    public var alternatives: [String]
    /// The number of operations checked.
    public var considered: Int
}

/// The verdicts of both checkers on a history.
public struct CombinedVerdict: Sendable, Equatable {
    /// The relationship between the two verdicts.
    public enum Agreement: Sendable, Equatable {
        /// The verdicts are the same.
        case agreed
        /// Only one checker reached a verdict.
        case oneUndecided
        /// The values are linearizable, but not in revision order: the store reported wrong revisions or
        /// split one operation across several.
        case revisionsAlone
        /// The search found a violation in a history that the replay accepted, so one of the checkers has a
        /// bug.
        case contradiction
    }

    /// The verdict of the checker that replays the operations in revision order.
    public var revisions: Verdict
    /// The verdict of the search that ignores revision order.
    public var search: Verdict
    /// Whether the two verdicts agree.
    public var agreement: Agreement

    /// The verdict of an extra check of all keys together. That check runs only if the search found no
    /// violation and the replay was undecided because a write reported no revision.
    public internal(set) var remainder: Verdict?

    /// The combined verdict. It is a violation if either checker found one, and linearizable if one order of
    /// all operations on all keys explains every response, revision, and stale or historical read. It is
    /// undecided only if the budget ran out.
    public var verdict: Verdict {
        if revisions.isViolation { return revisions }
        if search.isViolation { return search }
        return remainder ?? revisions
    }
}
