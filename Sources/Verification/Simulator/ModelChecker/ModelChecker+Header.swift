import Consensus
import Primitives

// Responses that can no longer have an effect are removed from the network. Otherwise each state would have
// many equivalent variants.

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

        /// Returns whether the message can never affect its receiver again. The receiver has durably moved
        /// past its term or request, so not even a crash makes it relevant.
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
