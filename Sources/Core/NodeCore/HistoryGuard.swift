import Consensus
public import Primitives
import Replication
import Store
public import Wire

/// Records the peers whose log belongs to another history. Raft compares only indexes and terms, so it would
/// merge two such logs without noticing.
struct HistoryGuard: Sendable {
    /// How long the node still counts as having a leader after the last contact.
    static let leaderTimeout = Instant.TimeAmount.seconds(3)

    /// The members that were last seen with another history.
    fileprivate(set) var foreignPeers: [NodeID] = []
    /// The leader of another history, while this node has no leader. It may be no member of this history.
    fileprivate var foreignLeader: NodeID?
    /// A node of another history that counts this sole voter as a member of its cluster.
    ///
    /// A sole voter is its own quorum, so no majority can outvote it. This claim takes it out of service
    /// instead.
    fileprivate(set) var claimant: NodeID?
    /// The identity of a leader whose log contradicts this node's unapplied identity. It is remembered,
    /// because most messages of that history don't show the contradiction.
    fileprivate var contradicted: HistoryID?

    /// The peers that list this node's disk among their cluster's bootstrap members.
    var bootstrapPeers: Set<NodeID> = []

    var isEmpty: Bool {
        foreignPeers.isEmpty && foreignLeader == nil && claimant == nil && contradicted == nil
    }
}

extension Node {
    /// Takes the node out of service while its cluster has another history.
    mutating func checkHistory(at now: Instant, wall: WallTime) {
        if historyGuard.claimant != nil {
            return takeOutOfService(.claimedByOtherHistory, at: now, wall: wall)
        }
        guard outOfService == nil || outOfService == .foreignHistory else { return }
        let (voters, foreign) = (replica.raft.configuration.voters, historyGuard.foreignPeers)
        // With a leader, the foreign messages come from another cluster that has reused an address.
        // A node that can't campaign never forgets its leader, so the last contact counts.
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

    /// Whether a batch comes from another history; records the sender if it does.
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

    /// Whether a peer that addresses this node has another history; records the peer if it has.
    public mutating func rejects(_ stamp: HistoryStamp, of peer: NodeID, isLeader: Bool = false) -> Bool {
        let isClaim = linkIndex(peer) == nil && replica.raft.configuration.voters == [localID]
        guard isForeign(stamp, isClaim: isClaim) else { return false }
        if isPlanted(.acceptsForeignHistory) { return false }
        // A restore is deliberate, so remnants of the old cluster can't stop it unless they still have a
        // leader.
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

    /// Whether a batch may be passed to Raft. A batch can be unsafe without proving another history; it is
    /// then dropped, which Raft tolerates.
    mutating func acceptsHistory(of envelope: Envelope) -> Bool {
        let stamp = replica.keyspace.history
        if stamp.id != nil && envelope.history == stamp { return true }
        if isPlanted(.acceptsForeignHistory) { return true }
        if rejectsHistory(of: envelope) { return false }
        guard envelope.isFromLeader || envelope.isFromCandidate else { return true }
        // Every later leader of this history has the entry with the identity.
        if let id = stamp.id { return envelope.unappliedHistoryID == id }
        guard stamp.isPendingRestore else {
            // Members that have bootstrapped again hold nothing of the old history. Their votes could elect a
            // survivor that lacks committed entries. A node with any entry must vote: it may be a member that
            // crashed before it applied anything.
            return envelope.isFromLeader || envelope.history.id == nil || replica.raft.lastIndex > .zero
                || historyGuard.bootstrapPeers.contains(envelope.from)
        }
        guard envelope.history.origin == stamp.origin else { return false }
        if envelope.isFromLeader || replica.raft.lastIndex > replica.keyspace.appliedIndex { return true }
        // A candidate with an identity may be left over from an earlier restore of the same backup, and would
        // reissue that restore's numbers. But an even number of voters could split evenly and never elect
        // another node.
        guard envelope.history.id == nil else { return false }
        if isPlanted(.ignoresUnappliedIdentity) { return true }
        return envelope.unappliedHistoryID == nil || replica.raft.configuration.voters.count.isMultiple(of: 2)
    }

    /// Whether Raft would take this node's unapplied identity entry for that of a leader with identity `id`.
    /// Two restores of one backup use the same indexes and terms. A stale entry of this history can't match.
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
