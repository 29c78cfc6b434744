public import Primitives

/// An entry proposed to the leader.
public struct Proposal: Sendable, Equatable {
    /// The kind of the entry.
    public var kind: Entry.Kind
    /// The entry's content.
    public var payload: [UInt8]
    /// Whether the caller has found room for the entry, so that the limits on uncommitted ones don't apply.
    package var isAdmitted: Bool = false

    /// Creates a proposal.
    public init(kind: Entry.Kind = .command, payload: [UInt8]) {
        self.kind = kind
        self.payload = payload
    }
}

/// An input to ``Raft``.
public enum Event: Sendable, Equatable {
    /// The ``Raft/deadline`` may have passed. Harmless at any other time.
    case timeout
    /// A message arrived from another node.
    case received(Message)
    /// Appends the proposals in order, all or none. The same step emits `proposed` or `proposalRejected`.
    case propose([Proposal])
    /// The disk write with this sequence number and all earlier writes are durable.
    case persisted(sequence: UInt64)
    /// Requests the index that must be applied before a new read can be served. Results in `readReady` or
    /// `readFailed`. The caller chooses the token, which must be unique among pending reads.
    case read(token: UInt64)
    /// Transfers leadership to this voter, or to the most up-to-date one if nil. Results in `transferEnded`.
    case transferLeadership(to: NodeID?)
    /// The connections to this node have closed, so it has probably stopped.
    case peerDisconnected(NodeID)
    /// A message to this node could not be delivered.
    case peerUnreachable(NodeID)
    /// Reports the newest durable checkpoint, and the index of the first entry that is still in the log.
    case compacted(SnapshotReference, firstIndex: LogIndex)
    /// The fetched checkpoint is durable, and the state machine has loaded it or was already past it.
    case snapshotInstalled(SnapshotReference)
    /// The checkpoint could not be fetched or installed.
    case snapshotFailed(SnapshotReference)
    /// The node may stop abstaining and count towards quorums. Either it has never voted or acknowledged
    /// anything, or it has regained every entry that it acknowledged before losing its disk.
    case becameEligible
    /// The given peer has shown that this node lost votes or acknowledged entries, so this node stops voting.
    case stateLost(NodeID)
    /// Another node knows that the entry at this position is committed, so this node must not become leader
    /// without that entry. A former leader can lack a committed entry, because it may commit entries before
    /// its own disk has them.
    case committedElsewhere(LogPosition)
    /// No other voter's log goes beyond this position, so a ``Raft/lostTail`` after it was never committed.
    case peerLogsEnd(LogPosition)
    /// Whether the disk is full or unresponsive. A node with degraded storage leads only if no other node
    /// does.
    case storageDegraded(Bool)
    /// The leader's network link can't keep up with the write rate.
    case linkSaturated
    /// The node's state machine can't be trusted. The node still votes, but leads only if no other node can
    /// win.
    case outOfService
}

/// An action that ``Raft`` requests from its caller. Effects must be performed in order.
public enum Effect: Sendable, Equatable {
    /// Write this state to disk. Once it is durable, report `persisted` and send the `thenSend` messages.
    case persist(Persist)
    /// Send this message now, without waiting for a disk write.
    case send(Message)
    /// Load the given log entries and send them to a peer now.
    case replicate(Replicate)
    /// The proposals were appended starting at index `first`. A new leader may still overwrite them: a
    /// proposal is committed only if the entry at its index still has `term` when the commit index reaches
    /// that index.
    case proposed(first: LogIndex, count: Int, term: Term)
    /// This step's proposals were not appended and never will be.
    case proposalRejected(count: Int, reason: ProposalRejection)
    /// All entries up to this index are committed and may be applied. The index never decreases.
    case committed(LogIndex)
    /// The read may be served once all entries up to `index` are applied.
    case readReady(token: UInt64, index: LogIndex)
    /// The read can't be served now: the leader is unknown, has changed or is unresponsive.
    case readFailed(token: UInt64)
    /// Fetch and install this checkpoint, then report `snapshotInstalled` or `snapshotFailed`. Replaces any
    /// fetch in progress. Skip the install if the state machine has meanwhile applied entries beyond the
    /// checkpoint.
    case fetchSnapshot(SnapshotReference, from: NodeID)
    /// The result of a `transferLeadership`. `target` is nil if none was specified or found.
    case transferEnded(target: NodeID?, TransferOutcome)
    /// The node's role, term or leader has changed; for logs and `GET /transitions`.
    case transition(Transition)
}

/// The reason why proposals were rejected.
public enum ProposalRejection: Sendable, Equatable {
    /// This node is not the leader.
    case notLeader
    /// A leadership transfer is in progress.
    case transferring
    /// The limit on uncommitted entries or bytes would be exceeded.
    case tooMuchUncommitted
    /// The configuration is malformed or can't follow the current one, or the previous change is not
    /// committed yet.
    case configuration
}

/// How a leadership transfer ended.
public enum TransferOutcome: Sendable, Equatable {
    /// A later term has begun, most likely with the target as leader.
    case newTerm(Term)
    /// The target is this node, which is already the leader.
    case alreadyLeader
    /// This node is not the leader.
    case notLeader
    /// The target is not a voter, or there is no other voter.
    case noSuchVoter
    /// Another transfer was already in progress, or a newer transfer replaced this one.
    case superseded
    /// The target did not take over within an election timeout, so this node remains leader.
    case timedOut
    /// This node stopped leading for another reason.
    case steppedDown
}

/// A request to write Raft state to disk.
///
/// Write `resetTo` first, then `entries`, then `hardState`. The messages in `thenSend` must not be sent until
/// this write and all earlier ones are durable. A request with only `thenSend` needs no disk I/O.
public struct Persist: Sendable, Equatable {
    /// The sequence number: consecutive, starting at 1.
    public var sequence: UInt64
    /// The new hard state; nil if unchanged.
    public var hardState: HardState?
    /// If not nil, the whole log is discarded and restarts after this position, which is that of an installed
    /// snapshot.
    public var resetTo: LogPosition?
    /// Consecutive entries. They replace all existing entries from the first one's index on.
    public var entries: [Entry]
    /// Messages to send once this write and all earlier writes are durable.
    public var thenSend: [Message]

    /// Creates a persist request.
    public init(
        sequence: UInt64, hardState: HardState? = nil, resetTo: LogPosition? = nil, entries: [Entry] = [],
        thenSend: [Message] = []
    ) {
        self.sequence = sequence
        self.hardState = hardState
        self.resetTo = resetTo
        self.entries = entries
        self.thenSend = thenSend
    }
}

/// A request to send a peer an `append` message with `previous`, `commit` and the entries in `range`.
///
/// The caller loads the entries from its cache or from disk. It sends a prefix of the range whose payloads
/// fit in `maxBytes`, but at least one entry. If Raft knows the sizes, the range already fits. If not (for
/// entries from before a restart), Raft waits for the response before it sends more. Sending fewer entries or
/// none is as harmless as packet loss.
public struct Replicate: Sendable, Equatable {
    package var to: NodeID
    /// The term of the message.
    public var term: Term
    /// The position before the first entry.
    public var previous: LogPosition
    /// The indexes of the entries; may be empty.
    public var range: Range<LogIndex>
    /// The number of entries in `range`.
    public var count: Int { Int(range.upperBound - range.lowerBound) }
    /// The commit index to include.
    public var commit: LogIndex
    /// The maximum number of payload bytes, unless the message has only one entry.
    public var maxBytes: Int

    /// Creates a replication request.
    public init(
        to: NodeID, term: Term, previous: LogPosition, range: Range<LogIndex>, commit: LogIndex, maxBytes: Int
    ) {
        self.to = to
        self.term = term
        self.previous = previous
        self.range = range
        self.commit = commit
        self.maxBytes = maxBytes
    }
}

/// A change of role, term or leader, with its cause.
public struct Transition: Sendable, Equatable {
    /// The time of the transition.
    public var at: Instant
    /// The previous role.
    public var from: Role
    /// The new role.
    public var to: Role
    /// The new term.
    public var term: Term
    /// The cause.
    public var reason: Reason
    /// The new leader, if known.
    public var leader: NodeID?

    /// Creates a transition.
    public init(at: Instant, from: Role, to: Role, term: Term, reason: Reason, leader: NodeID?) {
        self.at = at
        self.from = from
        self.to = to
        self.term = term
        self.reason = reason
        self.leader = leader
    }

    /// The reason for a transition.
    public enum Reason: Sendable, Equatable, CustomStringConvertible {
        /// The election timeout elapsed without contact from a leader.
        case electionTimeout
        /// A candidate did not win in time.
        case electionUndecided
        /// The leader's connections closed.
        case leaderDisconnected(NodeID)
        /// A quorum would grant its votes.
        case preVoteWon
        /// A quorum would not grant its votes, or another candidate has precedence.
        case preVoteLost
        /// A quorum granted its votes.
        case electionWon
        /// A quorum rejected the vote request.
        case electionLost
        /// A message with a later term arrived.
        case laterTerm(from: NodeID)
        /// A message from the term's leader arrived.
        case leaderFound(NodeID)
        /// The leader had no contact with a quorum for an election timeout.
        case quorumLost
        /// The leader transferred leadership to this node.
        case transfer(from: NodeID)
        /// Leadership was transferred to a node whose log is behind this node's.
        case transfereeBehind(NodeID)
        /// The node is no longer a voter.
        case removed
        /// The leader was taken out of service.
        case outOfService

        /// The cause, without the ID of the node involved.
        public var cause: Cause {
            switch self {
            case .electionTimeout: .electionTimeout
            case .electionUndecided: .electionUndecided
            case .leaderDisconnected: .leaderDisconnected
            case .preVoteWon: .preVoteWon
            case .preVoteLost: .preVoteLost
            case .electionWon: .electionWon
            case .electionLost: .electionLost
            case .laterTerm: .laterTerm
            case .leaderFound: .leaderFound
            case .quorumLost: .quorumLost
            case .transfer: .transfer
            case .transfereeBehind: .heirLacks
            case .removed: .removed
            case .outOfService: .outOfService
            }
        }

        /// A short description of the cause.
        public var description: String {
            switch self {
            case .electionTimeout: "no contact with a leader for an election timeout"
            case .electionUndecided: "election timed out without a winner"
            case .leaderDisconnected(let leader): "connections to leader \(leader) closed"
            case .preVoteWon: "pre-vote won"
            case .preVoteLost: "pre-vote lost"
            case .electionWon: "election won"
            case .electionLost: "election lost"
            case .laterTerm(let node): "later term from \(node)"
            case .leaderFound(let leader): "found leader \(leader)"
            case .quorumLost: "no contact with a quorum for an election timeout"
            case .transfer(let leader): "leadership transferred from \(leader)"
            case .transfereeBehind(let transferee): "the log of transferee \(transferee) is behind"
            case .removed: "no longer a voter"
            case .outOfService: "taken out of service"
            }
        }
    }
}
