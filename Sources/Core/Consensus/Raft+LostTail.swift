import Primitives

// A node whose last disk write is incomplete can't tell whether it had acknowledged those entries. It votes
// as if it had them, and follows as if it had lost them. `Consensus.docc/Consensus.md` explains why.

extension Raft {
    /// Whether a log that ends at `last` has every entry that this node may have acknowledged and lost.
    func coversLostTail(_ last: LogPosition) -> Bool { lostTail.map(last.isAtLeastAsUpToDate(as:)) ?? true }

    /// Gives up the lost entries after `last`, because no voter has them.
    mutating func limitLostTail(to last: LogPosition) {
        if !coversLostTail(last) { lostTail = last }
    }

    /// Records that the log matches the leader's up to `index`.
    mutating func regainTail(upTo index: LogIndex) {
        leaderMatchIndex = max(leaderMatchIndex, index)
        guard let term = log.term(at: index), coversLostTail(LogPosition(index: index, term: term)) else {
            return
        }
        lostTail = nil
    }

    /// Makes the leader forget this node's earlier acknowledgements, and compare the logs again.
    mutating func withdrawAcknowledgements(to leader: NodeID, into effects: inout [Effect]) {
        let hint: LogPosition = LogPosition(index: commit, term: log.term(at: commit) ?? .zero)
        let response: AppendResponse = AppendResponse(
            previous: hint, outcome: .rejected(hint: hint, last: AppendResponse.stateLost))
        send(.appendResponse(response), to: leader, into: &effects)
    }
}
