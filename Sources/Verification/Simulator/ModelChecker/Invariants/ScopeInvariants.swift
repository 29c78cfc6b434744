import Consensus
import Primitives

extension SmallScope {
    /// The model checker's invariants, each with a description and a check. They apply to an outgoing
    /// message, to one node's step, or to a global state. Checks that update the ghost state are in
    /// `GhostInvariants.swift`.
    enum Invariants {
        /// A check of a message that `member` sends, given its disk at that moment.
        struct OfMessage: Sendable {
            let name: String
            let words: String
            let breach: @Sendable (Message, Member) -> String?
        }

        /// A check of one step, given the node before and after it.
        struct OfStep: Sendable {
            let name: String
            let words: String
            let breach: @Sendable (Turn) -> String?
        }

        /// A check of a global state in which one node just changed; the others were checked earlier. In the
        /// middle of a turn the node's host has not received all effects, so its log is checked when the turn
        /// ends.
        struct OfWorld: Sendable {
            let name: String
            let words: String
            let breach: @Sendable (_ nodes: [Summary], _ changed: Int, _ ghost: Ghost) -> String?
        }

        static let ofMessages = [
            termBeforeMessage, voteBeforeAnswer, entriesBeforeAnswer, noVoteAgainstOneself,
        ]
        static let ofSteps = [
            monotony, logShape, voteForTheUpToDate, preVoteChangesNothing, leaderAppendsOnly,
            committedStays, ownTermCommits, progressGrows,
        ]
        static let ofWorlds = [
            logMatching, ledgerAgreement, leaderCompleteness, durableOnQuorum, matchIsDurable,
            electedByQuorum,
        ]

        static func breach(saying message: Message, _ member: Member) -> Breach? {
            for check in ofMessages {
                if let text = check.breach(message, member) {
                    return Breach(invariant: check.name, text: text)
                }
            }
            return nil
        }

        static func breach(by turn: Turn) -> Breach? {
            for check in ofSteps {
                if let text = check.breach(turn) { return Breach(invariant: check.name, text: text) }
            }
            return nil
        }

        static func breach(in nodes: [Summary], changed: Int, _ ghost: Ghost) -> Breach? {
            for check in ofWorlds {
                if let text = check.breach(nodes, changed, ghost) {
                    return Breach(invariant: check.name, text: text)
                }
            }
            return nil
        }
    }
}

extension SmallScope {
    /// The names and descriptions of all invariants.
    public static var invariants: [(name: String, words: String)] {
        Invariants.ofMessages.map { ($0.name, $0.words) } + Invariants.ofSteps.map { ($0.name, $0.words) }
            + Invariants.ofWorlds.map { ($0.name, $0.words) } + Ghost.invariants
    }
}
