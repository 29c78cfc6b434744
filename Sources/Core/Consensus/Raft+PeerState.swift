public import Primitives

// The last known state of each peer, used to detect a peer whose disk was restored from an older copy. It is
// kept in memory only, and recorded on votes and when a role or term ends.

/// The minimum state that a peer must still have after a restart.
public struct LastKnownPeerState: Sendable, Equatable {
    /// The latest term in which the peer sent a message.
    public var term: Term
    /// The last index that the peer acknowledged while this node was the leader of `term`, or zero.
    public var matchIndex = LogIndex.zero
    /// Whether the peer voted for this node in `term`.
    public var hasVoted = false

    /// Creates a peer state.
    public init(term: Term, matchIndex: LogIndex = .zero, hasVoted: Bool = false) {
        self.term = term
        self.matchIndex = matchIndex
        self.hasVoted = hasVoted
    }

    /// Merges two records of the same peer. If their terms differ, returns the record with the later term.
    func merged(with other: LastKnownPeerState) -> LastKnownPeerState {
        guard term == other.term else { return term > other.term ? self : other }
        return LastKnownPeerState(
            term: term, matchIndex: max(matchIndex, other.matchIndex), hasVoted: hasVoted || other.hasVoted)
    }
}

extension Raft {
    /// Returns the last known state of `node`, or nil if none was recorded since this node started.
    public func lastKnownState(of node: NodeID) -> LastKnownPeerState? {
        let recorded = peerStates.first { $0.node == node }?.recollection
        guard let current = currentPeerState(of: node) else { return recorded }
        return recorded?.merged(with: current) ?? current
    }

    /// Whether this node has lost state, judging by `known`, which is `peer`'s record of this node's term,
    /// vote and acknowledged entries.
    ///
    /// There are no false positives: a term is never sent before it is durable, and entries acknowledged to a
    /// term's leader are kept for the whole term.
    public func hasLostState(_ known: LastKnownPeerState, of peer: NodeID) -> Bool {
        guard known.term == term else { return known.term > term }
        return known.matchIndex > log.lastIndex || (known.hasVoted && vote != peer)
    }

    mutating func recordPeerState(_ node: NodeID, _ state: LastKnownPeerState) {
        if let index = peerStates.firstIndex(where: { $0.node == node }) {
            peerStates[index].recollection = peerStates[index].recollection.merged(with: state)
        } else {
            peerStates.append((node, state))
        }
    }

    /// Returns the state of `node` as known in the current term.
    private func currentPeerState(of node: NodeID) -> LastKnownPeerState? {
        if node == leader, node != id { return LastKnownPeerState(term: term) }
        guard let leadership, let index = leadership.peerIndex(of: node),
            leadership.peers[index].lastContact != nil
        else { return nil }
        return LastKnownPeerState(term: term, matchIndex: leadership.peers[index].match)
    }

    /// Records the peers' states before the term or the leader changes.
    mutating func recordCurrentPeerStates() {
        for node in configuration.members where node != id {
            if let current = currentPeerState(of: node) { recordPeerState(node, current) }
        }
    }
}
