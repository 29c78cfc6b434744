public import Primitives

// Read-only views of Raft's state, for `GET /raft`, `GET /members` and tests.

/// A leader's view of a peer.
public struct PeerView: Sendable, Equatable {
    /// How entries are sent to a peer.
    public enum State: String, Sendable, CustomStringConvertible {
        /// One append at a time, until one succeeds.
        case probe
        /// Appends are pipelined.
        case replicate
        /// The peer needs a checkpoint first.
        case snapshot

        /// The state's name.
        public var description: String { rawValue }
    }

    package var id: NodeID
    /// Whether the peer has no vote.
    public var isLearner: Bool
    /// The last index known to be durable on the peer and equal to the leader's log.
    public var match: LogIndex
    /// The next index to send; greater than `match`.
    public var next: LogIndex
    /// How entries are sent.
    public var state: State
    /// The number of unacknowledged appends.
    public var appendsInFlight: Int
    /// The time of the peer's last response in this term, if any.
    public var lastContact: Instant?
    /// Whether the peer is known to count towards quorums, rather than abstaining after possible data loss.
    /// The leader learns this only from responses to a ReadIndex heartbeat round.
    public var confirmsRounds = false
}

extension Raft {
    /// This node's ID.
    public var id: NodeID { options.id }
    /// The index of the last entry.
    public var lastIndex: LogIndex { log.lastIndex }
    /// The position of the last entry, or of the snapshot if there is none.
    public var lastPosition: LogPosition { log.last }
    /// The index of the first entry still in the log. If the log is empty, the index that the next entry will
    /// get.
    public var firstIndex: LogIndex { log.firstIndex }
    /// The last durable index of this node's log.
    public var durableIndex: LogIndex { durability.index }
    /// Whether the current term and vote are on disk.
    public var isHardStateDurable: Bool { durability.term == term && durability.vote == vote }
    /// The term, vote and commit index, durable or not.
    public var hardState: HardState { HardState(term: term, vote: vote, commit: commit) }
    /// Returns the term of the entry at `index`, or nil if the index is compacted or past the end.
    public func term(at index: LogIndex) -> Term? { log.term(at: index) }

    /// The configuration in use: the latest in the log, committed or not.
    public var configuration: Configuration { configurations[configurations.count - 1].configuration }
    /// The index of the entry, or snapshot, that holds the configuration in use.
    public var configurationIndex: LogIndex { configurations[configurations.count - 1].index }

    /// The leader's view of its peers, in ascending order. Empty on other nodes.
    public var peers: [PeerView] {
        (leadership?.peers ?? []).map { peer in
            PeerView(
                id: peer.id, isLearner: peer.isLearner, match: peer.match, next: peer.next, state: peer.state,
                appendsInFlight: peer.state == .replicate
                    ? peer.window.count : peer.awaitingSince == nil ? 0 : 1,
                lastContact: peer.lastContact, confirmsRounds: peer.confirmsRounds)
        }
    }
    /// The number of ReadIndex heartbeat rounds since this node became leader.
    public var readRounds: UInt64 { leadership?.reads.number ?? 0 }
    /// When this node became leader; nil if it does not lead.
    public var leadingSince: Instant? { leadership?.since }
    /// Whether this node is the leader and has committed an entry of its term, so that it can serve reads.
    public var isReady: Bool {
        guard let start = leadership?.termStart else { return false }
        return commit >= start
    }
    /// The highest index up to which this node has no entries to send to any peer.
    package var replicatedIndex: LogIndex { leadership?.peers.reduce(commit) { min($0, $1.match) } ?? commit }

    /// Whether a reachable peer is so far behind that committed entries wait for room in its pipeline.
    package var hasLaggingPeer: Bool {
        leadership?.peers.contains { $0.state == .replicate && $0.next <= commit } ?? false
    }
    /// The target of the leadership transfer in progress.
    public var transferTarget: NodeID? { leadership?.transfer?.target }
    /// Whether this node leads despite degraded storage, because no other node took over.
    public var isLastResort: Bool { leadership?.isLastResort ?? false }
    /// The time of this follower's last contact with its leader. Nil if there is no leader or the leader's
    /// connections have closed.
    public var lastLeaderContact: Instant? { leaderContact }
    /// The checkpoint that is being fetched.
    public var fetchedSnapshot: SnapshotReference? { fetch?.reference }
    /// The number of pending reads.
    public var pendingReads: Int { leadership?.reads.count ?? forwardedReads.count }
    /// Payload bytes in the log that are not committed; those from before a restart are not counted.
    public var uncommittedBytes: Int { sizes.bytes(after: commit) }
}

extension Raft: CustomStringConvertible {
    /// The state in a line, as in `node 1: leader, term 3, vote 1, log 5@2...9@3, commit 8`.
    public var description: String {
        "node \(id): \(role), term \(term), vote \(vote?.description ?? "none"),"
            + " leader \(leader?.description ?? "none"),"
            + " log \(log.base)...\(log.last), commit \(commit), durable \(durableIndex), \(configuration)"
    }
}
