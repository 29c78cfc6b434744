public import Primitives

/// An entry's index and the term of the leader that created it. Two logs that contain the same position are
/// identical up to it (Raft thesis 3.5, the Log Matching Property).
public struct LogPosition: Sendable, Hashable {
    /// The index in the log.
    public var index: LogIndex
    /// The term in which the entry was created.
    public var term: Term

    /// Creates a position.
    public init(index: LogIndex, term: Term) {
        self.index = index
        self.term = term
    }

    /// The position before the first entry.
    public static let origin = LogPosition(index: .zero, term: .zero)

    /// Whether a log that ends here is at least as up-to-date as one that ends at `other`.
    ///
    /// Thesis 3.6.1: "If the logs have last entries with different terms, then the log with the later term is
    /// more up-to-date. If the logs end with the same term, then whichever log is longer is more up-to-date."
    public func isAtLeastAsUpToDate(as other: LogPosition) -> Bool {
        if isPlanted(.comparesLogsAsVectors) { return term >= other.term && index >= other.index }
        if isPlanted(.comparesLogLengths) { return index >= other.index }
        return term != other.term ? term > other.term : index >= other.index
    }
}

extension LogPosition: CustomStringConvertible {
    /// The position as `index@term`.
    public var description: String { "\(index)@\(term)" }
}

/// A node's persistent state (thesis, figure 3.1). It includes the commit index, so that recovery can detect
/// missing entries.
public struct HardState: Sendable, Equatable {
    /// The latest term the node has seen.
    public var term: Term
    /// The candidate that got the node's vote in `term`.
    public var vote: NodeID?
    /// An index known to be committed. It may be stale, and never exceeds the last log index.
    public var commit: LogIndex

    /// Creates a hard state.
    public init(term: Term = .zero, vote: NodeID? = nil, commit: LogIndex = .zero) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}

/// An entry of the replicated log. ``Raft`` retains only its term and size.
public struct Entry: Sendable, Equatable {
    /// The kinds of entries.
    public enum Kind: UInt8, Sendable {
        /// Opens a leader's term; nothing to apply.
        case noop = 0
        /// A command of the state machine.
        case command = 1
        /// An encoded ``Configuration``.
        case configuration = 2
    }

    /// The index in the log.
    public var index: LogIndex
    /// The term of the leader that created the entry.
    public var term: Term
    /// The kind of the entry.
    public var kind: Kind
    /// The entry's content. Raft does not interpret it, unless the entry is a configuration.
    public var payload: [UInt8]

    /// Creates an entry.
    public init(index: LogIndex, term: Term, kind: Kind, payload: [UInt8]) {
        self.index = index
        self.term = term
        self.kind = kind
        self.payload = payload
    }
}

/// Identifies a checkpoint of the state machine, which replaces the log up to and including its position.
public struct SnapshotReference: Sendable, Equatable {
    /// The last entry that the checkpoint covers.
    public var position: LogPosition
    /// The members as of that entry.
    public var configuration: Configuration

    /// Creates a snapshot reference.
    public init(position: LogPosition, configuration: Configuration) {
        self.position = position
        self.configuration = configuration
    }
}

/// A Raft message between two nodes. Messages may be lost, duplicated, delayed and reordered.
public struct Message: Sendable, Equatable {
    /// The sender.
    public var from: NodeID
    /// The receiver.
    public var to: NodeID
    /// The sender's term. In a pre-vote request or grant, the term that the candidate would start.
    public var term: Term
    /// The content of the message.
    public var body: Body

    /// Creates a message.
    public init(from: NodeID, to: NodeID, term: Term, body: Body) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    /// The kinds of messages.
    public enum Body: Sendable, Equatable {
        /// A leader's entries (AppendEntries of thesis 3.5).
        case append(Append)
        /// The response to `append` or `installSnapshot`, sent once the acknowledged entries are durable.
        case appendResponse(AppendResponse)
        /// A leader's heartbeat. A quorum of responses also confirms the leadership for pending reads
        /// (ReadIndex, thesis 6.4).
        case heartbeat(Heartbeat)
        /// The immediate response to a heartbeat. It echoes the heartbeat's ReadIndex round number.
        case heartbeatResponse(round: UInt64)
        /// A candidate's request (RequestVote of thesis 3.4; pre-vote of 9.6).
        case voteRequest(VoteRequest)
        /// The response to `voteRequest`.
        case voteResponse(VoteResponse)
        /// Tells a follower to fetch this checkpoint, because the leader has compacted entries that the
        /// follower needs (thesis 5.1).
        case installSnapshot(SnapshotReference)
        /// Tells the target of a leadership transfer to start an election at once (thesis 3.10).
        case timeoutNow
        /// A follower's request for a read index (thesis 6.4).
        case readIndexRequest(token: UInt64)
        /// The response to `readIndexRequest`. The index is nil if the responder is not the leader.
        case readIndexResponse(token: UInt64, index: LogIndex?)
    }
}

/// A leader's entries and its commit index.
public struct Append: Sendable, Equatable {
    /// The position before the first of the entries.
    public var previous: LogPosition
    /// Consecutive entries from `previous.index + 1`. Empty in a probe.
    public var entries: [Entry]
    /// The leader's commit index.
    public var commit: LogIndex

    /// Creates an append request.
    public init(previous: LogPosition, entries: [Entry], commit: LogIndex) {
        self.previous = previous
        self.entries = entries
        self.commit = commit
    }
}

/// The response to an ``Append`` or a snapshot reference.
public struct AppendResponse: Sendable, Equatable {
    /// The result of an append.
    public enum Outcome: Sendable, Equatable {
        /// The follower's log durably matches the leader's up to this index.
        case matched(upTo: LogIndex)
        /// The follower's log lacks the request's `previous` position. `hint` is the follower's last position
        /// whose index and term do not exceed those of `previous`. `last` is the follower's last index, or
        /// ``AppendResponse/stateLost``.
        case rejected(hint: LogPosition, last: LogIndex)
    }

    /// A sentinel that a follower reports as its last index if it may have lost entries that it acknowledged.
    /// No real log reaches this index.
    public static let stateLost = LogIndex(.max)

    /// The `previous` of the request, so that the leader can recognise stale responses.
    public var previous: LogPosition
    /// The result of the append.
    public var outcome: Outcome

    /// Creates a response.
    public init(previous: LogPosition, outcome: Outcome) {
        self.previous = previous
        self.outcome = outcome
    }
}

/// A leader's heartbeat.
public struct Heartbeat: Sendable, Equatable {
    /// The leader's commit index, capped at this follower's match index.
    public var commit: LogIndex
    /// The number of the leader's latest ReadIndex heartbeat round in this term; zero before the first round.
    public var round: UInt64
    /// The leader's uncapped commit index, from which the follower computes its lag.
    public var leaderCommit: LogIndex

    /// Creates a heartbeat. `leaderCommit` defaults to `commit`.
    public init(commit: LogIndex, round: UInt64, leaderCommit: LogIndex? = nil) {
        self.commit = commit
        self.round = round
        self.leaderCommit = leaderCommit ?? commit
    }
}

/// A candidate's request for a vote in the message's term.
public struct VoteRequest: Sendable, Equatable {
    /// The end of the candidate's log.
    public var last: LogPosition
    /// Whether this is a pre-vote.
    public var isPreVote: Bool
    /// Whether the election is part of a leadership transfer. If so, voters may grant their vote even though
    /// they have a live leader.
    public var isTransfer: Bool

    /// Creates a vote request.
    public init(last: LogPosition, isPreVote: Bool, isTransfer: Bool) {
        self.last = last
        self.isPreVote = isPreVote
        self.isTransfer = isTransfer
    }
}

/// The response to a ``VoteRequest``.
public struct VoteResponse: Sendable, Equatable {
    /// Whether the candidate gets the vote.
    public var granted: Bool
    /// Whether the request was a pre-vote.
    public var isPreVote: Bool

    /// Creates a vote response.
    public init(granted: Bool, isPreVote: Bool) {
        self.granted = granted
        self.isPreVote = isPreVote
    }
}
