// A node's view of itself and the cluster, as plain values. The node runtime fills them in to answer a
// node-local request (``LocalPlan``).

public import Clocks
public import Messaging
public import Primitives

/// A point-in-time snapshot of a node's status.
public struct NodeStatus: Sendable {
    /// A node's Raft role.
    public enum Role: String, Sendable { case leader, follower, candidate, learner }

    /// This node's ID.
    public var id = NodeID.zero
    /// The cluster's identifier.
    public var clusterID = ClusterID.zero
    /// The history ID (the cluster's random identity), which changes when the cluster is restored from a
    /// backup; nil until the cluster has agreed on one.
    public var historyID: HistoryID?
    /// The format level: the newest version of the data formats that all members support.
    public var level: FormatLevel = .newest
    /// The members whose older release keeps the cluster below the newest format level that this node
    /// supports.
    public var membersBlockingUpgrade: [String] = []
    /// This node's Raft role.
    public var role = Role.follower
    /// The current term.
    public var term = Term.zero
    /// The name of the node that this node voted for in the current term.
    public var votedFor: String?
    /// The current leader, if known.
    public var leader: ResponseContext.Leader?
    /// Why this node has no quorum; nil if it has one.
    public var quorumFailure: String?
    /// The time at which this node learned of the current leader.
    public var leaderSince: WallTime?
    /// How long the process has run.
    public var uptime = Instant.TimeAmount.zero
    /// The last entry that is known to be committed.
    public var commitIndex = LogIndex.zero
    /// The last entry that was applied.
    public var appliedIndex = LogIndex.zero
    /// The last entry in the log.
    public var lastIndex = LogIndex.zero
    /// The first entry still in the log.
    public var firstIndex = LogIndex(1)
    /// The last entry that is known to be on this node's disk.
    public var durableIndex = LogIndex.zero
    /// The last entry covered by a durable checkpoint.
    public var checkpointIndex = LogIndex.zero
    /// The store's current revision.
    public var revision = Revision(1)
    /// The oldest revision that can be read.
    public var compactRevision = Revision.zero
    /// The number of keys.
    public var keyCount = 0
    /// The total size of keys and values, in bytes.
    public var logicalBytes = 0
    /// The size of the log on disk, in bytes.
    public var logBytes = 0
    /// The memory in use, in bytes, excluding memory that the kernel can reclaim.
    public var memoryBytes = 0
    /// The node's memory limit, in bytes.
    public var memoryLimit = 0
    /// The time since this node last knew that its replica was up to date.
    public var lag = Instant.TimeAmount.zero
    /// Whether the disk has too little free space for writes.
    public var isLowOnDiskSpace = false
    /// Warnings for the operator that do not fail any health check.
    public var warnings: [String] = []
    /// Whether the node is stopping.
    public var isShuttingDown = false
    /// The heartbeat interval.
    public var heartbeatInterval = Instant.TimeAmount.zero
    /// The shortest election timeout.
    public var minElectionTimeout = Instant.TimeAmount.zero
    /// The longest election timeout.
    public var maxElectionTimeout = Instant.TimeAmount.zero
    /// The time until Raft's next timer, such as the election or heartbeat timer, is due.
    public var deadlineIn: Instant.TimeAmount?
    /// The target of a leadership transfer in progress.
    public var transferTarget: String?
    /// The names of the voters.
    public var voters: [String] = []
    /// During joint consensus, the names of the voters in the old configuration.
    public var outgoingVoters: [String] = []
    /// The names of the learners.
    public var learners: [String] = []
    /// All members, including this node, sorted by ID.
    public var members: [Member] = []
    /// The links to the other nodes, sorted by name.
    public var links: [Peer] = []
    /// The number of messages in this node's own inbox.
    public var inboxDepth = 0
    /// The node whose state was requested.
    public var participantLocation = ParticipantLocation.local
    /// The number of messages that the request acknowledged and removed from an inbox.
    public var acknowledgedCount = 0
    /// Raft role changes, oldest first.
    public var transitions: [TransitionRecord] = []
    /// The requested log entries, in index order.
    public var logEntries: [LogEntry] = []
    /// The health checks of all probes (liveness, readiness and startup), in display order.
    public var checks: [Check] = []
    /// The metrics, encoded in the requested format.
    public var metrics: [UInt8] = []
    /// The last hour of the main metrics, if requested.
    package var metricsHistory = MetricsHistory()
    /// The clock readings, if requested.
    public var clock: ClockStatus?
    /// The gossip state, if requested.
    public var gossip: GossipStatus?
    /// The active faults; nil unless fault injection is enabled.
    public var faults: FaultStatus?

    /// Creates an empty status.
    public init() {}
}

extension NodeStatus {
    /// One member of the cluster, as this node sees it.
    public struct Member: Sendable {
        /// A member's role in the Raft configuration.
        public enum Role: String, Sendable { case voter, learner }
        /// A member's liveness.
        public enum Liveness: String, Sendable { case alive, suspect, dead }
        /// A member's health, combining liveness and replication lag.
        public enum Health: String, Sendable { case ok, behind, suspect, dead }

        package var name: String
        /// The member's ID.
        public var id: NodeID
        /// The member's role in the Raft configuration.
        public var role = Role.voter
        /// The member's target role while a membership change is pending: `voter`, `learner` or `gone`.
        public var targetRole: String?
        /// The member's Raft role, as far as this node knows.
        public var state = NodeStatus.Role.follower
        /// The member's client URL.
        public var url: String
        /// The member's peer URL.
        public var peerURL: String
        /// The URL of the member's etcd port, if it has one.
        public var etcdURL: String?
        /// On the leader, the last entry known to be on the member's disk.
        public var matchIndex: LogIndex?
        /// On the leader, the next entry to send to the member.
        public var nextIndex: LogIndex?
        /// The replication lag, in entries.
        public var lagEntries: UInt64?
        /// An upper bound on the staleness of the member's state.
        public var lag: Instant.TimeAmount?
        /// The round-trip time.
        public var roundTrip: Instant.TimeAmount?
        /// The time since the last message from the member.
        public var lastContact: Instant.TimeAmount?
        /// The member's software version.
        public var version: String?
        /// The member's liveness.
        public var alive = Liveness.alive
        /// Whether the member lacks entries that were committed a while ago, or cannot vote.
        public var isBehind = false

        /// The member's health, combining liveness and replication lag.
        public var health: Health {
            switch alive {
            case .alive: isBehind ? .behind : .ok
            case .suspect: .suspect
            case .dead: .dead
            }
        }

        /// Creates a member from its required fields.
        public init(name: String, id: NodeID, url: String, peerURL: String) {
            self.name = name
            self.id = id
            self.url = url
            self.peerURL = peerURL
        }
    }

    /// The connection to another node.
    public struct Peer: Sendable {
        /// The other node's name.
        public var name: String
        /// The link state, such as `up` or `down`.
        public var state: String
        /// The round-trip time.
        public var roundTrip: Instant.TimeAmount?
        /// Messages handed to the transport.
        public var sent: UInt64 = 0
        /// Messages received.
        public var received: UInt64 = 0
        /// Messages known not to have arrived.
        public var failed: UInt64 = 0
        /// Messages that were not sent because the queue was full.
        public var dropped: UInt64 = 0
        /// Messages waiting to be sent.
        public var queued = 0
        /// The statistics of the datagram link.
        public var datagramStats: DatagramStats?

        /// The statistics of a datagram link.
        public struct DatagramStats: Sendable {
            /// Whether the peer has responded to this node since either of them last restarted.
            public var isConnected: Bool
            /// The time from sending a message to its acknowledgement.
            public var roundTrip: Instant.TimeAmount?
            /// The message counters of the link, one set per delivery guarantee (such as unreliable or
            /// reliable).
            public var counters: LinkCounters

            /// Creates the statistics.
            public init(isConnected: Bool, roundTrip: Instant.TimeAmount?, counters: LinkCounters) {
                self.isConnected = isConnected
                self.roundTrip = roundTrip
                self.counters = counters
            }
        }

        /// Creates a link with zeroed counters.
        public init(name: String, state: String) {
            self.name = name
            self.state = state
        }
    }

    /// A summary of a log entry.
    public struct LogEntry: Sendable {
        /// The entry's index.
        public var index: LogIndex
        /// The entry's term.
        public var term: Term
        /// The entry's kind, such as `command` or `noop`.
        public var kind: String
        /// The payload size, in bytes.
        public var size: Int
        /// A description of the payload, if it could be decoded.
        public var summary: String?
        /// The ID of the client request that proposed the entry, if any.
        public var requestID: RequestID?

        /// Creates an entry.
        public init(
            index: LogIndex, term: Term, kind: String, size: Int, summary: String? = nil,
            requestID: RequestID? = nil
        ) {
            self.index = index
            self.term = term
            self.kind = kind
            self.size = size
            self.summary = summary
            self.requestID = requestID
        }
    }

    /// One health check.
    public struct Check: Sendable {
        /// The check's name, such as `raft`.
        public var name: String
        /// The probes that include this check.
        public var probes: [ProbeQuery.Kind]
        /// Whether the check passes.
        public var isPassing: Bool
        /// The reason for a failure.
        public var reason: String

        /// Creates a check.
        public init(name: String, probes: [ProbeQuery.Kind], isPassing: Bool, reason: String = "") {
            self.name = name
            self.probes = probes
            self.isPassing = isPassing
            self.reason = reason
        }
    }
}

/// The result of a leadership transfer request (``TransferPlan``).
public enum TransferOutcome: Sendable, Equatable {
    /// `to` is the leader and has committed an entry in `term`.
    case transferred(from: String, to: String, term: Term)
    /// No member has that name.
    case unknownMember(String)
    /// The member cannot become the leader now, for the given reason.
    case rejected(String)
    /// The transfer timed out, but may still complete.
    case timedOut
}

/// The readings of a node's clocks.
public struct ClockStatus: Sendable {
    /// The machine's wall clock.
    public var wall: WallTime
    /// The machine's monotonic clock.
    public var monotonic: Instant
    /// The kernel's bound on the wall clock's error (NTP, RFC 5905); nil if the clock is not synchronized.
    public var errorBound: Instant.TimeAmount?
    /// The logical clock values (Lamport, hybrid and vector) after the requested operation.
    public var stamp: Stamp
    /// The reason why the logical clocks were not updated.
    public var rejection: ClockError?
    /// For each node, its estimates of the other nodes' clock offsets. This node comes first, and nodes that
    /// have not reported yet are omitted.
    public var rows: [Row] = []
    /// The time interval on which a majority of the nodes' clocks agree.
    public var agreement: ClockAgreement?
    /// The correction in microseconds that the node adds to the machine's clock if that clock is wrong;
    /// otherwise 0.
    public var correction: Int64 = 0

    /// One node's estimates of the other nodes' clock offsets.
    public struct Row: Sendable {
        package var name: String
        /// How far each other clock is ahead of this node's, and the error bound, in microseconds.
        public var offsets: [(name: String, estimate: Int64, error: Int64)]
        /// The time since the node reported these offsets.
        public var age: Instant.TimeAmount

        /// Creates a row.
        public init(
            name: String, offsets: [(name: String, estimate: Int64, error: Int64)], age: Instant.TimeAmount
        ) {
            self.name = name
            self.offsets = offsets
            self.age = age
        }
    }

    /// Creates a status from the node's own clocks.
    public init(wall: WallTime, monotonic: Instant, errorBound: Instant.TimeAmount?, stamp: Stamp) {
        self.wall = wall
        self.monotonic = monotonic
        self.errorBound = errorBound
        self.stamp = stamp
    }
}
