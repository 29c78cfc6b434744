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

        /// Returns whether the message can never affect its receiver again. That is so if the receiver has
        /// durably moved past the message's term or request, because not even a crash can then make the
        /// message relevant.
        func isObsolete(for node: Summary) -> Bool {
            switch kind {
            case .other: false
            case .preVoteRejection, .readResponse: term < node.durableTerm
            case .preVoteGrant: term <= node.durableTerm
            case .vote, .report:
                // In the same term, a candidate still counts votes and a leader still counts
                // acknowledgements.
                term < node.durableTerm
                    || (term == node.durableTerm && term == node.term && !mayCount(node.role))
            }
        }

        private func mayCount(_ role: Role) -> Bool {
            kind == .vote ? role == .candidate : role == .leader || role == .candidate
        }
    }
}
