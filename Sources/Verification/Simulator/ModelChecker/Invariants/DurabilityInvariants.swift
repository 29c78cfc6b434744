import Consensus
import Primitives

// State is durable before messages that depend on it are sent (thesis, figure 3.1: "updated on stable storage
// before responding to RPCs").

extension ModelChecker.Invariants {
    static let termBeforeMessage = MessageInvariant(
        name: "durable term",
        summary:
            "A node sends no message before the message's term is on its disk, except pre-vote "
            + "requests and grants, which refer to a future term."
    ) { message, member in
        switch message.body {
        case .voteRequest(let request) where request.isPreVote: return nil
        case .voteResponse(let response) where response.isPreVote && response.granted: return nil
        default: break
        }
        let durable = member.disk.hardState.term
        return durable >= message.term
            ? nil : "\(message) is sent while the sender's durable term is only \(durable)"
    }

    static let voteBeforeResponse = MessageInvariant(
        name: "durable vote",
        summary:
            "A vote or a vote request is sent only once that vote is on disk for that term. A vote on "
            + "disk never changes within a term, so no node votes twice."
    ) { message, member in
        let candidate: NodeID
        switch message.body {
        case .voteRequest(let request) where !request.isPreVote: candidate = message.from
        case .voteResponse(let response) where !response.isPreVote && response.granted:
            candidate = message.to
        default: return nil
        }
        let durable = member.disk.hardState
        if durable.term == message.term && durable.vote == candidate { return nil }
        return "\(message) is sent while the sender's disk has term \(durable.term) and a vote for "
            + "\(durable.vote?.description ?? "nobody")"
    }

    static let entriesBeforeResponse = MessageInvariant(
        name: "durable entries",
        summary:
            "A follower acknowledges an index only when it has the matching entries on disk up to that index."
    ) { message, member in
        guard case .appendResponse(let response) = message.body, case .matched(let index) = response.outcome,
            index > member.disk.snapshot.position.index
        else { return nil }
        let durable = member.disk.log.term(at: index)
        // An acknowledgement from an earlier term need not match the in-memory log, because those entries may
        // since have been overwritten.
        let isOld = message.term < member.raft.term
        if let durable, isOld || member.written.term(at: index) == durable { return nil }
        let found = durable.map { "an entry of term \($0)" } ?? "nothing"
        return "\(message) is sent while the sender's disk has \(found) at index \(index)"
    }

    /// Checks a hard state write: the term and commit index never decrease, and a vote never changes within a
    /// term.
    static func failure(writing new: HardState, over old: HardState) -> ModelChecker.InvariantFailure? {
        let text: String
        if new.term < old.term {
            text = "term \(new.term) overwrites the higher term \(old.term) on disk"
        } else if new.term == old.term, let vote = old.vote, new.vote != vote {
            text =
                "a vote for \(new.vote?.description ?? "nobody") overwrites the vote for \(vote) on "
                + "disk in term \(old.term)"
        } else if new.commit < old.commit {
            text = "commit index \(new.commit) overwrites the higher commit index \(old.commit) on disk"
        } else {
            return nil
        }
        return ModelChecker.InvariantFailure(invariant: "hard state grows", text: text)
    }
}
