import Consensus
public import Primitives
import Replication
import Store
public import Wire

/// Records the peers whose log belongs to another history, that is, began with a different bootstrap or
/// restore. Raft compares only indexes and terms, so it would merge two such logs without noticing.
struct HistoryGuard: Sendable {
    /// How long the node still counts as having a leader after the last contact.
    static let leaderTimeout = Instant.TimeAmount.seconds(3)

    /// The members that were last seen with another history.
    fileprivate(set) var foreignPeers: [NodeID] = []
    /// A leader whose log began with a different bootstrap or restore, seen while this node has no leader. It
    /// need not be a member of this node's cluster.
    fileprivate var foreignLeader: NodeID?
    /// A node of a different cluster history that lists this node as a member, while this node is the only
    /// voter of its own cluster.
    ///
    /// A sole voter is its own quorum, so no majority can outvote it. Being listed by such a node takes it
    /// out of service instead.
    fileprivate(set) var claimant: NodeID?
    /// The history ID of a leader that conflicts with the unapplied history ID in this node's log. It is
    /// remembered because most of that leader's messages don't reveal the conflict.
    fileprivate var contradicted: HistoryID?

    /// The peers that list this node's disk among their cluster's bootstrap members.
    var bootstrapPeers: Set<NodeID> = []

    var isEmpty: Bool {
        foreignPeers.isEmpty && foreignLeader == nil && claimant == nil && contradicted == nil
    }
}

extension Node {
    /// Takes the node out of service while the rest of its cluster has data from a different bootstrap or
    /// restore.
    mutating func checkHistory(at now: Instant, wall: WallTime) {
        if historyGuard.claimant != nil {
            return takeOutOfService(.claimedByOtherHistory, at: now, wall: wall)
        }
        guard outOfService == nil || outOfService == .foreignHistory else { return }
        let (voters, foreign) = (replica.raft.configuration.voters, historyGuard.foreignPeers)
        // If this node has a leader, messages with another history come from another cluster that has reused
        // an address. Use the time of the last leader contact, because a node that can't campaign never
        // clears its leader.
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

    /// Returns whether the peer's stamp shows data from a different bootstrap or restore, and if so records
    /// the peer.
    public mutating func rejects(_ stamp: HistoryStamp, of peer: NodeID, isLeader: Bool = false) -> Bool {
        let isClaim = linkIndex(peer) == nil && replica.raft.configuration.voters == [localID]
        guard isForeign(stamp, isClaim: isClaim) else { return false }
        if isPlanted(.acceptsForeignHistory) { return false }
        // An operator restores deliberately, so nodes left from the old cluster take a restored node out of
        // service only if they still have a leader.
        if isClaim, isLeader || replica.keyspace.history.origin == nil { historyGuard.claimant = peer }
        if isLeader { historyGuard.foreignLeader = peer }
        recordForeignHistory(of: peer)
        return true
    }

    /// Records that a peer has rejected this node's history.
    public mutating func recordForeignHistory(of peer: NodeID) {
        guard linkIndex(peer) != nil, !historyGuard.foreignPeers.contains(peer) else { return }
        historyGuard.foreignPeers.append(peer)
    }

    /// Records that a peer has accepted this node's history, or is no longer a member.
    mutating func clearForeignHistory(of peer: NodeID) {
        guard !historyGuard.isEmpty else { return }
        historyGuard.foreignPeers.removeAll { $0 == peer }
        if historyGuard.foreignLeader == peer { historyGuard.foreignLeader = nil }
    }

    /// Whether a message batch may be passed to Raft. A batch is also dropped if the sender's log may come
    /// from a different bootstrap or restore, even without proof. Raft tolerates the loss.
    mutating func acceptsHistory(of envelope: Envelope) -> Bool {
        let stamp = replica.keyspace.history
        if stamp.id != nil && envelope.history == stamp { return true }
        if isPlanted(.acceptsForeignHistory) { return true }
        if rejectsHistory(of: envelope) { return false }
        guard envelope.isFromLeader || envelope.isFromCandidate else { return true }
        // Every later leader of this cluster has the log entry that assigned the history ID, so the sender
        // must have the same ID.
        if let id = stamp.id { return envelope.unappliedHistoryID == id }
        guard stamp.isPendingRestore else {
            // Members that have bootstrapped again have none of the old cluster's log, so their votes could
            // elect a surviving old member that lacks committed entries. But a node with any log entry must
            // vote: it may be an old member that crashed before it applied anything.
            return envelope.isFromLeader || envelope.history.id == nil || replica.raft.lastIndex > .zero
                || historyGuard.bootstrapPeers.contains(envelope.from)
        }
        guard envelope.history.origin == stamp.origin else { return false }
        if envelope.isFromLeader || replica.raft.lastIndex > replica.keyspace.appliedIndex { return true }
        // A candidate with a history ID may be left over from an earlier restore of the same backup, and as
        // leader would reuse that restore's counter values. If its ID is unapplied and the number of voters
        // is even, accept it anyway: the voters could otherwise split evenly and never elect a leader.
        guard envelope.history.id == nil else { return false }
        if isPlanted(.ignoresUnappliedIdentity) { return true }
        return envelope.unappliedHistoryID == nil || replica.raft.configuration.voters.count.isMultiple(of: 2)
    }

    /// Whether Raft would mistake this node's unapplied history ID entry for the entry of a leader with the
    /// different ID `id`. This can happen because two restores of one backup use the same indexes and terms.
    /// A stale entry from the leader's own history can't match.
    private func contradictsLog(_ envelope: Envelope, of id: HistoryID) -> Bool {
        guard let logged = replica.firstUnappliedIdentity(), logged.id != id else { return false }
        if isPlanted(.acceptsForeignHistory) { return false }
        if isPlanted(.ignoresUnappliedIdentity) { return false }
        func matches(_ index: LogIndex, _ term: Term) -> Bool {
            index >= logged.position.index && replica.raft.term(at: index) == term
        }
        for case .consensus(let message) in envelope.messages {
            let isMatch: Bool
            switch message.body {
            case .append(let append):
                isMatch =
                    matches(append.previous.index, append.previous.term)
                    || append.entries.contains { matches($0.index, $0.term) }
            case .heartbeat(let heartbeat): isMatch = heartbeat.commit >= logged.position.index
            case .installSnapshot(let snapshot):
                isMatch = matches(snapshot.position.index, snapshot.position.term)
            default: continue
            }
            if isMatch || message.term == logged.position.term { return true }
        }
        return false
    }

    private func isForeign(_ peer: HistoryStamp, isClaim: Bool) -> Bool {
        let (stamp, applied) = (replica.keyspace.history, replica.keyspace.appliedIndex)
        // A peer with an empty stamp sees this node's stamp and decides for itself.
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
