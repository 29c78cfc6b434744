import Consensus
public import Primitives
import Store

/// Tracks peers whose log began with a different cluster bootstrap or restore than this node's log. Raft
/// compares only indexes and terms, so it would merge two such logs without noticing.
struct HistoryGuard: Sendable {
    /// How long after the last contact with its leader the node still counts as having a leader.
    static let leaderTimeout = Instant.TimeAmount.seconds(3)

    /// The members last seen with data from a different cluster bootstrap or restore.
    fileprivate(set) var foreignPeers: [NodeID] = []
    /// A leader whose log began with a different bootstrap or restore, seen while this node has no leader. It
    /// need not be a member of this node's cluster.
    fileprivate var foreignLeader: NodeID?
    /// A node from a different bootstrap or restore that lists this node as a member, while this node is the
    /// only voter of its own cluster.
    ///
    /// A sole voter has no peers whose majority could reveal that its data is wrong, so one such node is
    /// enough to take it out of service.
    fileprivate(set) var claimant: NodeID?
    /// A leader's history ID (the cluster's random identity) that conflicts with an unapplied entry in this
    /// node's log. It is remembered because most of that leader's messages don't reveal the conflict.
    fileprivate var contradicted: HistoryID?

    /// The peers that list this node's disk among their cluster's bootstrap members.
    var bootstrapPeers: Set<NodeID> = []

    var isEmpty: Bool {
        foreignPeers.isEmpty && foreignLeader == nil && claimant == nil && contradicted == nil
    }
}

extension RaftNode {
    /// Takes the node out of service while the rest of its cluster has data from a different bootstrap or
    /// restore.
    mutating func checkHistory(at now: Instant, wall: WallTime) {
        if historyGuard.claimant != nil {
            return takeOutOfService(.claimedByOtherHistory, at: now, wall: wall)
        }
        guard outOfService == nil || outOfService == .foreignHistory else { return }
        let (voters, foreign) = (replica.raft.configuration.voters, historyGuard.foreignPeers)
        // While this node has a leader, messages with a different history ID (cluster identity) must come
        // from another cluster that reused an address. Test for recent contact, because a node that can't
        // campaign never forgets a dead leader.
        let hasLeader =
            replica.raft.role == .leader
            || replica.raft.lastLeaderContact.map { now - $0 < HistoryGuard.leaderTimeout } == true
        if hasLeader { historyGuard.foreignLeader = nil }
        if replica.keyspace.history.id != nil { historyGuard.contradicted = nil }
        let isOutvoted =
            historyGuard.foreignLeader != nil || (!hasLeader && historyGuard.contradicted != nil)
            || (!hasLeader && 2 * voters.count(where: foreign.contains) > voters.count)
        outOfService = isOutvoted ? .foreignHistory : nil
    }

    /// Returns whether a message batch comes from a node with data from a different bootstrap or restore, and
    /// if so records the sender.
    public mutating func rejectsHistory(of envelope: Envelope) -> Bool {
        if replica.keyspace.history.id == nil, let id = envelope.history.id ?? envelope.unappliedHistoryID,
            id == historyGuard.contradicted || contradictsLog(envelope, of: id)
        {
            recordForeignHistory(of: envelope.from)
            historyGuard.contradicted = id
            return true
        }
        return envelope.history != replica.keyspace.history
            && rejects(envelope.history, of: envelope.from, isLeader: envelope.isFromLeader)
    }

    /// Returns whether `stamp` shows that the peer's data comes from a different bootstrap or restore, and if
    /// so records the peer.
    public mutating func rejects(_ stamp: HistoryStamp, of peer: NodeID, isLeader: Bool = false) -> Bool {
        let isClaim = linkIndex(peer) == nil && replica.raft.configuration.voters == [localID]
        guard isForeign(stamp, isClaim: isClaim) else { return false }
        if isPlanted(.acceptsForeignHistory) { return false }
        // A restore from backup is deliberate. So a node left over from the old cluster takes a restored node
        // out of service only if that old node is a leader.
        if isClaim, isLeader || replica.keyspace.history.origin == nil { historyGuard.claimant = peer }
        if isLeader { historyGuard.foreignLeader = peer }
        recordForeignHistory(of: peer)
        return true
    }

    /// Records that a peer lists this node's disk among its cluster's bootstrap members.
    package mutating func recordBootstrapPeer(_ peer: NodeID) { historyGuard.bootstrapPeers.insert(peer) }

    /// Records that a peer rejected this node because their data comes from different bootstraps or restores.
    public mutating func recordForeignHistory(of peer: NodeID) {
        guard linkIndex(peer) != nil, !historyGuard.foreignPeers.contains(peer) else { return }
        historyGuard.foreignPeers.append(peer)
    }

    /// Clears the record that a peer's data comes from a different bootstrap or restore. Called when the peer
    /// accepts this node or leaves the cluster.
    mutating func clearForeignHistory(of peer: NodeID) {
        guard !historyGuard.isEmpty else { return }
        historyGuard.foreignPeers.removeAll { $0 == peer }
        if historyGuard.foreignLeader == peer { historyGuard.foreignLeader = nil }
    }

    /// Whether a peer's messages may be passed to Raft. They are dropped if the sender's log comes, or might
    /// come, from a different bootstrap or restore. Raft tolerates lost messages.
    mutating func acceptsHistory(of envelope: Envelope) -> Bool {
        let stamp = replica.keyspace.history
        if stamp.id != nil && envelope.history == stamp { return true }
        if isPlanted(.acceptsForeignHistory) { return true }
        if rejectsHistory(of: envelope) { return false }
        guard envelope.isFromLeader || envelope.isFromCandidate else { return true }
        // This node has applied the entry that assigned the history ID (the cluster's random identity). Every
        // future leader has that entry, so require the same ID in the sender's log.
        if let id = stamp.id { return envelope.unappliedHistoryID == id }
        guard stamp.isPendingRestore else {
            // A node with an empty log ignores candidates of a cluster that its disk did not bootstrap: its
            // vote could elect a leftover member that lacks committed entries. A node with any log entry must
            // vote, because it may be a real member that crashed before applying anything.
            return envelope.isFromLeader || envelope.history.id == nil || replica.raft.lastIndex > .zero
                || historyGuard.bootstrapPeers.contains(envelope.from)
        }
        guard envelope.history.origin == stamp.origin else { return false }
        if envelope.isFromLeader || replica.raft.lastIndex > replica.keyspace.appliedIndex { return true }
        // A candidate that already has a history ID (cluster identity) may be left over from an earlier
        // restore of the same backup, and as leader would reuse that restore's counter values. Accept it only
        // if its ID is unapplied and the number of voters is even, because a tie could otherwise block every
        // election.
        guard envelope.history.id == nil else { return false }
        if isPlanted(.ignoresUnappliedIdentity) { return true }
        return envelope.unappliedHistoryID == nil || replica.raft.configuration.voters.count.isMultiple(of: 2)
    }

    /// Whether Raft would wrongly treat this node's log as matching a leader whose history ID (cluster
    /// identity) is `id`, although the log holds a different, unapplied ID, or another entry in the ID's
    /// place. This can happen because two bootstraps, or two restores of one backup, reuse the same indexes
    /// and terms. A stale entry from the leader's own cluster never matches.
    private func contradictsLog(_ envelope: Envelope, of id: HistoryID) -> Bool {
        guard let logged = replica.firstEntry(contradicting: id, since: envelope.history.since) else {
            return false
        }
        if isPlanted(.acceptsForeignHistory) { return false }
        if isPlanted(.ignoresUnappliedIdentity) { return false }
        func matches(_ index: LogIndex, _ term: Term) -> Bool {
            index >= logged.index && replica.raft.term(at: index) == term
        }
        for case .consensus(let message) in envelope.messages {
            let isMatch: Bool
            switch message.body {
            case .append(let append):
                isMatch =
                    matches(append.previous.index, append.previous.term)
                    || append.entries.contains { matches($0.index, $0.term) }
            case .heartbeat(let heartbeat): isMatch = heartbeat.commit >= logged.index
            case .installSnapshot(let snapshot):
                isMatch = matches(snapshot.position.index, snapshot.position.term)
            default: continue
            }
            if isMatch || message.term == logged.term { return true }
        }
        return false
    }

    private func isForeign(_ peer: HistoryStamp, isClaim: Bool) -> Bool {
        let (stamp, applied) = (replica.keyspace.history, replica.keyspace.appliedIndex)
        // The peer does not know its cluster identity yet. Accept it: the peer receives this node's identity
        // and runs this check itself.
        if peer == HistoryStamp() { return false }
        if peer.origin != stamp.origin { return applied > .zero || stamp.origin != nil }
        guard let id = peer.id else { return false }
        if let localHistory = stamp.id { return localHistory != id }
        return applied >= peer.since || isClaim
    }
}

extension Envelope {
    fileprivate var isFromLeader: Bool {
        for case .consensus(let message) in messages {
            switch message.body {
            case .append, .heartbeat, .installSnapshot, .timeoutNow, .readIndexResponse: return true
            default: break
            }
        }
        return false
    }

    fileprivate var isFromCandidate: Bool {
        for case .consensus(let message) in messages {
            if case .voteRequest = message.body { return true }
        }
        return false
    }
}
