public import Primitives

// The last known state of each peer, used to detect a peer whose disk was restored from an older copy. It is
// kept in memory only, and recorded on votes and when a role or term ends.

/// The minimum state that a peer must still have after a restart.
public struct Recollection: Sendable, Equatable {
    /// The latest term in which the peer sent a message.
    public var term: Term
    /// The last index that the peer acknowledged to this node as that term's leader, or zero.
    public var held = LogIndex.zero
    /// Whether the peer voted for this node in that term.
    public var hasVoted = false

    /// Creates a peer state.
    public init(term: Term, held: LogIndex = .zero, hasVoted: Bool = false) {
        self.term = term
        self.held = held
        self.hasVoted = hasVoted
    }

    /// Merges two states. The one with the earlier term is discarded.
    func joined(with other: Recollection) -> Recollection {
        guard term == other.term else { return term > other.term ? self : other }
        return Recollection(
            term: term, held: max(held, other.held), hasVoted: hasVoted || other.hasVoted)
    }
}

extension Raft {
    /// Returns the last known state of `node`, or nil if none was recorded since this node started.
    public func recollection(of node: NodeID) -> Recollection? {
        let kept = remembered.first { $0.node == node }?.recollection
        guard let present = presentRecollection(of: node) else { return kept }
        return kept?.joined(with: present) ?? present
    }

    /// Whether this node has lost state that `peer` knows it once had.
    ///
    /// There are no false positives: a term is never sent before it is durable, and entries acknowledged to a
    /// term's leader are kept for the whole term.
    public func hasForgotten(_ known: Recollection, of peer: NodeID) -> Bool {
        guard known.term == term else { return known.term > term }
        return known.held > log.lastIndex || (known.hasVoted && vote != peer)
    }

    mutating func remember(_ node: NodeID, _ said: Recollection) {
        if let place = remembered.firstIndex(where: { $0.node == node }) {
            remembered[place].recollection = remembered[place].recollection.joined(with: said)
        } else {
            remembered.append((node, said))
        }
    }

    /// Returns the state of `node` as known in the current term.
    private func presentRecollection(of node: NodeID) -> Recollection? {
        if node == leader, node != id { return Recollection(term: term) }
        guard let leadership, let place = leadership.place(of: node),
            leadership.peers[place].lastContact != nil
        else { return nil }
        return Recollection(term: term, held: leadership.peers[place].match)
    }

    /// Records the peers' states before the term or the leader changes.
    mutating func rememberPresent() {
        for node in configuration.members where node != id {
            if let present = presentRecollection(of: node) { remember(node, present) }
        }
    }
}
