import Consensus
import Primitives

// The model checker removes responses that can no longer have an effect from the network. Otherwise it would
// explore many states that differ only in such responses.

extension ModelChecker {
    /// The fields that determine whether an in-flight message still matters.
    struct Header {
        enum Kind: UInt8 { case other, vote, preVoteGrant, report, preVoteRejection, readResponse }

        let kind: Kind
        let term: Int
        let isVoteRequest: Bool
        let hasEntries: Bool

        init(_ message: Message) {
            term = Int(message.term.rawValue)
            var isVoteRequest = false
            var hasEntries = false
            switch message.body {
            case .voteResponse(let response) where !response.isPreVote: kind = .vote
            case .voteResponse(let response): kind = response.granted ? .preVoteGrant : .preVoteRejection
            case .appendResponse, .heartbeatResponse: kind = .report
            case .readIndexResponse: kind = .readResponse
            case .voteRequest(let request):
                isVoteRequest = !request.isTransfer
                kind = .other
            case .append(let append):
                hasEntries = !append.entries.isEmpty
                kind = .other
            default: kind = .other
            }
            self.isVoteRequest = isVoteRequest
            self.hasEntries = hasEntries
        }

        /// Returns whether the message can never affect its receiver again, even after a crash. That is the
        /// case once the receiver has durably moved past the message's term or request.
        func isObsolete(for node: Summary) -> Bool {
            switch kind {
            case .other: false
            case .preVoteRejection, .readResponse: term < node.durableTerm
            case .preVoteGrant: term <= node.durableTerm
            case .vote, .report:
                // A response from the current term is obsolete only if the node no longer counts it:
                // candidates count votes, and leaders count acknowledgements.
                term < node.durableTerm
                    || (term == node.durableTerm && term == node.term && !mayCount(node.role))
            }
        }

        private func mayCount(_ role: Role) -> Bool {
            kind == .vote ? role == .candidate : role == .leader || role == .candidate
        }
    }
}
