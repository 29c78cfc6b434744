import Primitives

extension Raft {
    /// Checks the invariants that hold between steps. Only builds with assertions search the log and visit
    /// every peer.
    func assertInvariants() {
        invariant((leadership != nil) == (role == .leader), "\(self)")
        invariant((candidacy != nil) == (role == .candidate || role == .preCandidate), "\(self)")
        invariant(candidacy.map { $0.isPreVote == (role == .preCandidate) } ?? true, "\(self)")
        invariant(role != .leader || (leader == id && vote == id && durability.term == term), "\(self)")
        invariant(role != .candidate || (vote == id && leader == nil), "\(self)")
        invariant(role == .follower || role == .leader || leader == nil, "\(self)")
        invariant(
            forwardedReads.count == 0 || (role == .follower && leader != nil && leader != id), "\(self)")
        invariant(leaderContact == nil || (role == .follower && leader != nil), "\(self)")
        invariant(
            snapshot.position.index <= commit && commit <= log.lastIndex,
            "\(self), snapshot \(snapshot.position)")
        assert(log.contains(snapshot.position), "\(self), snapshot \(snapshot.position)")
        invariant(announcedCommit <= commit && durability.index <= log.lastIndex, "\(self)")
        invariant(term >= log.last.term && durability.term <= term, "\(self)")
        invariant(!configurations.isEmpty && configurations[0].index <= commit, "\(self)")
        invariant(configurationIndex <= log.lastIndex, "\(self)")
        invariant(durability.entries.last.map { $0.index == log.lastIndex } ?? true, "\(self)")
        guard let leadership else { return }
        assert(leadership.termStart <= log.lastIndex && log.term(at: log.lastIndex) == term, "\(self)")
        var last = NodeID.zero
        for peer in leadership.peers {
            assert(peer.id > last && peer.id != id, "\(self)")
            last = peer.id
            assert(peer.match < peer.next && peer.match <= log.lastIndex, "\(self): \(peer)")
            assert(peer.next <= log.lastIndex.next, "\(self): \(peer)")
            assert(
                peer.state != .replicate || peer.window.isEmpty == (peer.awaitingSince == nil),
                "\(self): \(peer)")
            assert(peer.state == .replicate || peer.window.isEmpty, "\(self): \(peer)")
            assert(peer.window.count <= options.maxAppendsInFlight, "\(self): \(peer)")
        }
    }
}
