import Consensus
import Primitives

extension ModelChecker {
    /// The model checker's invariants, each with a description and a check. They apply to an outgoing
    /// message, to one node's step, or to a global state. Checks that update the ghost state are in
    /// `GhostInvariants.swift`.
    enum Invariants {
        /// A check of a message that `member` sends, given its disk at that moment.
        struct MessageInvariant: Sendable {
            let name: String
            let summary: String
            let failure: @Sendable (Message, Member) -> String?
        }

        /// A check of one step, given the node before and after it.
        struct StepInvariant: Sendable {
            let name: String
            let summary: String
            let failure: @Sendable (Turn) -> String?
        }

        /// A check of a global state in which one node just changed. Only that node is checked, because the
        /// others were checked earlier. Its log is checked only after it has flushed its output, which
        /// completes the stored log.
        struct StateInvariant: Sendable {
            let name: String
            let summary: String
            let failure: @Sendable (_ nodes: [Summary], _ changed: Int, _ ghost: Ghost) -> String?
        }

        static let messageInvariants = [
            termBeforeMessage, voteBeforeResponse, entriesBeforeResponse, leaderDoesNotVote,
        ]
        static let stepInvariants = [
            monotonicity, logShape, electionRestriction, preVoteChangesNothing, leaderAppendsOnly,
            committedStays, ownTermCommits, progressGrows,
        ]
        static let stateInvariants = [
            logMatching, stateMachineSafety, leaderCompleteness, durableOnQuorum, matchIsDurable,
            electedByQuorum,
        ]

        static func failure(sending message: Message, _ member: Member) -> InvariantFailure? {
            for check in messageInvariants {
                if let text = check.failure(message, member) {
                    return InvariantFailure(invariant: check.name, text: text)
                }
            }
            return nil
        }

        static func failure(by turn: Turn) -> InvariantFailure? {
            for check in stepInvariants {
                if let text = check.failure(turn) {
                    return InvariantFailure(invariant: check.name, text: text)
                }
            }
            return nil
        }

        static func failure(in nodes: [Summary], changed: Int, _ ghost: Ghost) -> InvariantFailure? {
            for check in stateInvariants {
                if let text = check.failure(nodes, changed, ghost) {
                    return InvariantFailure(invariant: check.name, text: text)
                }
            }
            return nil
        }
    }
}

extension ModelChecker {
    /// The names and descriptions of all invariants.
    public static var invariants: [(name: String, words: String)] {
        Invariants.messageInvariants.map { ($0.name, $0.summary) }
            + Invariants.stepInvariants.map { ($0.name, $0.summary) }
            + Invariants.stateInvariants.map { ($0.name, $0.summary) } + Ghost.invariants
    }
}
