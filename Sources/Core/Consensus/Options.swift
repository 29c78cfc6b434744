public import Primitives

extension Raft {
    /// A node's ID, timeouts and limits.
    public struct Options: Sendable {
        /// This node's ID.
        public var id: NodeID
        /// The interval between a leader's heartbeats.
        public var heartbeatInterval: Instant.TimeAmount = .milliseconds(100)
        /// How long a follower waits for a heartbeat before it starts a pre-vote, chosen randomly from this
        /// range each time. A leader steps down after the upper bound without contact with a quorum. A node
        /// rejects vote requests if it had contact with a leader within the lower bound.
        public var electionTimeout: Range<Instant.TimeAmount> =
            .milliseconds(500) ..< .milliseconds(1000)
        /// How long a candidate waits for votes before it retries. Shorter than the election timeout, because
        /// repeating a pre-vote is not disruptive and a split vote should be cheap.
        public var campaignTimeout: Range<Instant.TimeAmount> =
            .milliseconds(150) ..< .milliseconds(500)
        /// How long a follower waits before it starts a pre-vote when the leader's connections have closed.
        public var disconnectDelay: Range<Instant.TimeAmount> =
            .milliseconds(1) ..< .milliseconds(50)
        /// The heartbeat interval and the election timeout while the group is quiescent.
        public var quiescentHeartbeatInterval: Instant.TimeAmount { heartbeatInterval * 70 }
        var quiescentElectionTimeout: Range<Instant.TimeAmount> {
            quiescentHeartbeatInterval * 2..<quiescentHeartbeatInterval * 4
        }
        /// A leader with more peers than this sends its learners only every few heartbeats, and none for
        /// reads.
        public var maxPeersWithAllHeartbeats = 8
        /// The minimum time between two leadership transfers that this node starts because its network link
        /// is saturated.
        public var saturationCooldown: Instant.TimeAmount = .seconds(300)
        /// The maximum number of payload bytes in flight to one peer. It doubles while the disk is slow.
        public var maxBytesInFlight = 8 << 20
        /// The maximum number of appends in flight to one peer.
        public var maxAppendsInFlight = 64
        /// The maximum number of payload bytes in an append with more than one entry.
        public var maxBytesPerAppend = 1 << 20
        /// The maximum number of entries in one append.
        public var maxEntriesPerAppend = 4096
        /// The maximum number of uncommitted payload bytes. A proposal is always accepted if nothing is
        /// uncommitted.
        public var maxUncommittedBytes = 64 << 20
        /// The maximum number of uncommitted entries.
        public var maxUncommittedEntries = 1 << 16
        /// The maximum number of reads waiting for a quorum, including those from followers.
        public var maxPendingReads = 1 << 16

        /// The defaults for node `id`.
        public init(id: NodeID) { self.id = id }
    }

    /// The state that a node recovers from disk at startup.
    public struct Restored: Sendable {
        /// The hard state last persisted.
        public var hardState: HardState
        /// The newest durable checkpoint. A node without a checkpoint passes the position `origin` with its
        /// bootstrap configuration, or with the empty configuration.
        public var snapshot: SnapshotReference
        /// The terms of the log, which must span the snapshot's position. If the log on disk does not contain
        /// exactly that position (index and term), it is invalid: pass `LogTerms(after: snapshot.position)`.
        public var log: LogTerms
        /// The configurations among the entries of `log`, in ascending order.
        public var configurations: [IndexedConfiguration]
        /// Whether the node may have lost votes or acknowledged entries. If so, it follows the leader but
        /// does not vote, campaign or count towards commits until ``Event/becameEligible``.
        public var abstains = false
        /// The last position of an incomplete final write; see ``Raft/lostTail``.
        public var lostTail: LogPosition?
        /// The fingerprint of the log's last term, if the log still has that entry.
        public var fingerprint: TermFingerprint?

        /// Creates the restored state.
        public init(
            hardState: HardState, snapshot: SnapshotReference, log: LogTerms,
            configurations: [IndexedConfiguration] = []
        ) {
            self.hardState = hardState
            self.snapshot = snapshot
            self.log = log
            self.configurations = configurations
        }
    }
}

extension Raft.Options {
    /// Traps if the options are invalid.
    func validate() {
        precondition(id != .zero, "the node ID must not be zero")
        precondition(heartbeatInterval > .zero, "the heartbeat interval must be positive")
        precondition(
            electionTimeout.lowerBound > heartbeatInterval,
            "the election timeout must be longer than the heartbeat interval"
        )
        precondition(!electionTimeout.isEmpty && !campaignTimeout.isEmpty && !disconnectDelay.isEmpty)
        precondition(campaignTimeout.lowerBound > .zero && disconnectDelay.lowerBound >= .zero)
        precondition(maxAppendsInFlight > 0 && maxEntriesPerAppend > 0 && maxBytesPerAppend > 0)
        precondition(
            maxUncommittedEntries <= LogSizes.retainedCount,
            "at most \(LogSizes.retainedCount) entries may be uncommitted")
    }
}
