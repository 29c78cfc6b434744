public import Consensus
public import Primitives
import Store

/// A leader's progress in proposing the history ID: the cluster's random identity, chosen at each bootstrap
/// or restore.
struct HistoryProposal: Sendable {
    /// The term in which `id` was chosen.
    var term = Term.zero
    /// The first history ID (cluster identity) in the leader's log. If several were proposed, only the first
    /// takes effect.
    var id: HistoryID?
    var retryAt = Instant.zero
}

extension Replica {
    /// When the leader must next propose a history ID (the cluster's random identity); never if there is
    /// nothing to propose.
    var identityDeadline: Instant {
        keyspace.history.id == nil && raft.role == .leader ? historyProposal.retryAt : .never
    }

    /// On the leader, proposes a history ID (the cluster's random identity) if the state has none yet.
    mutating func identifyHistory(at now: Instant, wall: WallTime) {
        guard raft.role == .leader else { return }
        if historyProposal.term != raft.term {
            historyProposal = HistoryProposal(term: raft.term, id: firstUnappliedIdentity()?.id)
        }
        // After a restore, propose this command ahead of all others. It advances the store's counters beyond
        // the backup's values, and no other command may use the old values.
        let goesFirst = keyspace.history.isPendingRestore && !proposals.isEmpty
        guard goesFirst || now >= historyProposal.retryAt else { return }
        historyProposal.retryAt = now + limits.timerRetry
        let id = historyProposal.id ?? HistoryID(max(1, entropy))
        historyProposal.id = id
        let action = IdentifyHistory { ($0.id, $0.clock) = (id, (restoreClock ?? wall).milliseconds) }
        propose(.act(AnyAction(action)), wall: wall, first: true)
    }

    /// Returns the history ID (the cluster's random identity) that a leader or candidate has in its log but
    /// has not applied yet. Peers that have applied the ID use it to recognise this node as part of their
    /// cluster.
    public mutating func unappliedIdentity() -> HistoryID? {
        guard keyspace.history.id == nil, raft.role != .follower else { return nil }
        let isKnown = raft.role == .leader && historyProposal.term == raft.term
        return isKnown ? historyProposal.id : firstUnappliedIdentity()?.id
    }

    /// Returns the first history ID (the cluster's random identity) in the unapplied part of the log, and the
    /// position of its entry.
    public func firstUnappliedIdentity() -> (id: HistoryID, position: LogPosition)? {
        var index = keyspace.appliedIndex.next
        while let entry = cache[index] {
            index = index.next
            if let id = entry.historyID { return (id, LogPosition(index: entry.index, term: entry.term)) }
        }
        return nil
    }

    /// Returns the first unapplied entry that can't be in the log of a peer with the history ID `id`.
    /// `since` is the index at which that peer applied the ID; zero if it has not.
    public func firstEntry(contradicting id: HistoryID, since: LogIndex) -> LogPosition? {
        let other: LogPosition? = firstUnappliedIdentity().flatMap { $0.id == id ? nil : $0.position }
        guard since > keyspace.appliedIndex, other.map({ since < $0.index }) ?? true,
            let entry = cache[since], entry.term == raft.term(at: since), entry.historyID != id
        else { return other }
        return LogPosition(index: since, term: entry.term)
    }
}

extension Entry {
    /// The history ID that this entry proposes, if any.
    fileprivate var historyID: HistoryID? {
        // The command that assigns the ID is small, so skip large entries without decoding them.
        guard kind == .command, payload.count < 128, let command = try? Command(decoding: payload),
            case .coordinate(.act(let action)) = command.operation
        else { return nil }
        return (action.value as? IdentifyHistory)?.id
    }
}
