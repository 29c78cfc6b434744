import Consensus

// Ghost state updates for elections, commits and reads, with the invariants that they check.

extension ModelChecker.Ghost {
    static let invariants: [(name: String, words: String)] = [
        ("election safety", "At most one node is ever elected in a term."),
        (
            "leaders commit",
            "An entry is first committed by a leader; other nodes learn of the commit from the leader."
        ),
        (
            "fresh reads",
            "A read index covers every entry that any node knew to be committed when the read began."
        ),
        ("answered once", "No read is answered twice or without a request."),
    ]

    /// Records that `node` (0-based) became leader.
    mutating func elected(_ node: Int, in term: Int) -> ModelChecker.InvariantFailure? {
        let other = leader(of: term)
        if other != 0 && other != node + 1 {
            return ModelChecker.InvariantFailure(
                invariant: "election safety", text: "nodes \(other) and \(node + 1) lead in term \(term)")
        }
        if other == 0 { recordLeader(node + 1, of: term) }
        return nil
    }

    /// Records that the commit index of `node` advanced, and fails if a node other than a leader extended the
    /// committed log. A separate invariant checks that the logs agree.
    mutating func committed(_ node: Int, _ summary: ModelChecker.Summary) -> ModelChecker.InvariantFailure? {
        guard summary.commit > committedCount else { return nil }
        guard summary.role == .leader else {
            return ModelChecker.InvariantFailure(
                invariant: "leaders commit",
                text: "node \(node + 1) applies entry \(summary.commit), which no leader has committed")
        }
        while committedCount < summary.commit {
            append(summary.log[committedCount + 1], committedIn: summary.term)
        }
        return nil
    }

    /// Records that a read completed or failed.
    mutating func responded(_ token: Int, _ index: Int?) -> ModelChecker.InvariantFailure? {
        guard isOpen(token) else {
            return ModelChecker.InvariantFailure(
                invariant: "answered once", text: "read \(token) is answered but is not pending")
        }
        let known = committedCount(atStartOf: token)
        closeRead(token)
        guard let index, index < known else { return nil }
        return ModelChecker.InvariantFailure(
            invariant: "fresh reads",
            text:
                "read \(token) is answered with index \(index); \(known) entries were committed when it began"
        )
    }
}
