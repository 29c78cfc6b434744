// Raft's states, transitions and messages. `Raft.enter` asserts that every transition is listed here.

public import Primitives

/// A node's role in its term (thesis, figure 3.3, with the pre-vote of 9.6).
public enum Role: String, Sendable, CustomStringConvertible, SpecifiedState {
    /// Follows a leader, or waits for one.
    case follower
    /// Checks whether it could win an election, without changing the term.
    case preCandidate
    /// Requests votes.
    case candidate
    /// Replicates the log.
    case leader

    /// The role's name.
    public var description: String { rawValue }

    /// A description of the state.
    public var meaning: String {
        switch self {
        case .follower: "follows a leader, or waits for one"
        case .preCandidate: "checks whether it could win an election, without changing the term"
        case .candidate: "requests votes in a new term"
        case .leader: "is the only node that appends new entries to the log"
        }
    }

    /// Every node begins as a follower.
    public static var initial: Role { .follower }
}

extension Transition {
    /// The cause of a transition. Unlike ``Reason``, it does not name the node involved.
    public enum Cause: String, SpecifiedCause {
        case electionTimeout = "election_timeout"
        case electionUndecided = "election_undecided"
        case leaderDisconnected = "leader_disconnected"
        case preVoteWon = "pre_vote_won"
        case preVoteLost = "pre_vote_lost"
        case electionWon = "election_won"
        case electionLost = "election_lost"
        case laterTerm = "later_term"
        case leaderFound = "leader_found"
        case quorumLost = "quorum_lost"
        case transfer
        case heirLacks = "heir_lacks"
        case removed
        case outOfService = "out_of_service"

        /// The condition that triggers the transition.
        public var condition: String {
            switch self {
            case .electionTimeout: "a voter had no contact with a leader for an election timeout"
            case .electionUndecided: "the election was neither won nor lost within the campaign timeout"
            case .leaderDisconnected: "the connections to the leader closed, with no contact since"
            case .preVoteWon: "a quorum would grant its votes"
            case .preVoteLost: "a quorum would not grant its votes, or another candidate goes first"
            case .electionWon: "a quorum granted its votes, and the node's own vote is durable"
            case .electionLost: "a quorum rejected the vote request"
            case .laterTerm: "a message with a later term arrived"
            case .leaderFound: "a message arrived from the leader of this or a later term"
            case .quorumLost: "the leader had no contact with a quorum for an election timeout"
            case .transfer: "the leader transferred leadership to this node"
            case .heirLacks: "the log of the transfer target is behind this node's"
            case .removed: "this node is not a voter in a committed configuration"
            case .outOfService: "the node's state can't be trusted"
            }
        }

        /// The role transitions that this cause can trigger.
        public var steps: [SpecifiedStep<Role>] {
            switch self {
            case .electionTimeout, .leaderDisconnected, .heirLacks: [.init(.follower, .preCandidate)]
            case .electionUndecided: [.init(.candidate, .preCandidate)]
            case .preVoteWon: [.init(.preCandidate, .candidate)]
            case .preVoteLost: [.init(.preCandidate, .follower)]
            case .electionWon: [.init(.candidate, .leader)]
            case .electionLost: [.init(.candidate, .follower)]
            case .laterTerm, .leaderFound: Self.steps(from: Role.allCases, to: .follower)
            case .quorumLost, .removed, .outOfService: [.init(.leader, .follower)]
            case .transfer: [.init(.follower, .candidate)]
            }
        }
    }
}

extension Message {
    /// The kinds of Raft messages.
    public enum Kind: String, SpecifiedMessage {
        case append
        case appendResponse = "append_response"
        case heartbeat
        case heartbeatResponse = "heartbeat_response"
        case preVoteRequest = "pre_vote_request"
        case preVoteResponse = "pre_vote_response"
        case voteRequest = "vote_request"
        case voteResponse = "vote_response"
        case installSnapshot = "install_snapshot"
        case timeoutNow = "timeout_now"
        case readIndexRequest = "read_index_request"
        case readIndexResponse = "read_index_response"

        /// A description of the message.
        public var meaning: String {
            switch self {
            case .append: "a leader's entries, and its commit index"
            case .appendResponse: "the index up to which the follower's log durably matches the leader's"
            case .heartbeat: "shows that the leader is alive, and checks that it is still the leader"
            case .heartbeatResponse: "the follower acknowledges this leader"
            case .preVoteRequest: "asks whether the receiver would vote for the sender in the next term"
            case .preVoteResponse: "whether the vote would be granted"
            case .voteRequest: "requests a vote in this term"
            case .voteResponse: "whether the vote is granted"
            case .installSnapshot:
                "the entries that the follower needs were compacted, so it must fetch this checkpoint"
            case .timeoutNow: "transfers leadership: the receiver starts an election immediately"
            case .readIndexRequest: "requests the index that the follower must apply before it serves a read"
            case .readIndexResponse: "the read index, or none if the sender is not the leader"
            }
        }
    }
}

extension Message.Body {
    /// The kind of the message.
    public var kind: Message.Kind {
        switch self {
        case .append: .append
        case .appendResponse: .appendResponse
        case .heartbeat: .heartbeat
        case .heartbeatResponse: .heartbeatResponse
        case .voteRequest(let request): request.isPreVote ? .preVoteRequest : .voteRequest
        case .voteResponse(let response): response.isPreVote ? .preVoteResponse : .voteResponse
        case .installSnapshot: .installSnapshot
        case .timeoutNow: .timeoutNow
        case .readIndexRequest: .readIndexRequest
        case .readIndexResponse: .readIndexResponse
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of Raft: its roles, transitions and messages.
    public static let raft = AlgorithmSpecification(
        "raft", title: "Raft: one log on many nodes", purpose: .consensus, subject: "each node",
        source: "Ongaro, Consensus: Bridging Theory and Practice, 2014 (chapters 3, 6.4, 9.6, 3.10)",
        causes: Transition.Cause.self, messages: Message.Kind.self)
}
