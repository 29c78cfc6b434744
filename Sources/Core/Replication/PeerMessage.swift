public import Consensus
public import Primitives
import Store

/// A message between nodes: Raft traffic, forwarded client writes or inbox messages.
public enum PeerMessage: Sendable, Equatable {
    /// A message of the consensus protocol.
    case consensus(Message)
    /// Client writes that a follower forwards to the leader.
    case forward(Forward)
    /// The leader rejected forwarded writes, so they are not in any log.
    case forwardRejected(ForwardRejection)
    /// Asks the leader to transfer leadership to the given node, or to the most up-to-date voter if nil.
    case transfer(to: NodeID?)
    /// An application message for a recipient's inbox. It bypasses the Raft log.
    case inbox(InboxMessage)
    /// A step in the comparison of the replicas' states.
    indirect case digest(DigestMessage)
    /// Follows a leader's heartbeat if the group is idle and should stretch its timeouts.
    case quiesce
    /// The sender has work, so the group should use its usual timeouts.
    case wake
    /// Tells the leader that the TTL checks with these versions got a heartbeat.
    case checkHeartbeats([UInt64])
    /// An encoded request of the leader to probe a health check's target, or the result.
    case probe([UInt8])
    /// An encoded report on how long the periods of health checks have run; from level 6.
    case checkReport([UInt8])
    /// This many bytes, which test whether large requests get through.
    case padding(Int)
    /// Tells the leader how many of the sender's padded requests to it have failed in a row.
    case linkFailures(UInt8)
}

/// Client writes forwarded to the leader by the node that received them.
///
/// They may be proposed only in `term`. Once the sender applies an entry of a later term, any of these writes
/// that is still unapplied can never commit, so the sender can safely resend it.
public struct Forward: Sendable, Equatable {
    /// The term of the intended leader. The leader of any other term rejects the writes.
    public var term: Term
    /// Encoded commands, to be proposed in this order.
    public var commands: [[UInt8]]
    /// The traces of those commands that have one, in the order of the commands.
    public var traces: [TracedCommand]

    /// The trace context of a command. It is sent to the leader but not written to the log.
    public struct TracedCommand: Sendable, Equatable {
        /// The command's index in `commands`.
        public var index: Int
        /// The trace context, with the forwarding node's span.
        public var trace: TraceContext

        /// Creates a traced command.
        public init(index: Int, trace: TraceContext) {
            self.index = index
            self.trace = trace
        }
    }

    /// Creates a forward message.
    public init(term: Term, commands: [[UInt8]], traces: [TracedCommand] = []) {
        self.term = term
        self.commands = commands
        self.traces = traces
    }

    /// The requests that the commands belong to.
    public var requests: [RequestID] { commands.compactMap(Command.scopedID) }
}

/// The response to forwarded writes that were not proposed.
public struct ForwardRejection: Sendable, Equatable {
    /// The reason for a rejection.
    public enum Reason: UInt8, Sendable {
        /// The receiver is not the leader of that term.
        case notLeader = 1
        /// Too many entries are uncommitted.
        case overloaded = 2
        /// Disk space or memory is exhausted.
        case storageFull = 3
    }

    /// The term of the leader to which the writes were forwarded.
    public var term: Term
    /// The reason why the writes were not proposed.
    public var reason: Reason
    /// The request IDs of the rejected writes.
    public var requests: [RequestID]

    /// Creates a rejection.
    public init(term: Term, reason: Reason, requests: [RequestID]) {
        self.term = term
        self.reason = reason
        self.requests = requests
    }
}

/// An application message for a recipient's inbox. It is delivered at most once and is not stored on disk.
public struct InboxMessage: Sendable, Equatable {
    /// The sender's self-declared name.
    public var sender: String
    /// The node whose inbox receives the message.
    public var recipient: String
    /// The channel name.
    public var channel: String
    /// The message's ID, which the API returned to the sending client.
    public var id: RequestID
    /// The content.
    public var body: [UInt8]
    /// The trace that it belongs to, if any.
    public var trace: TraceContext?

    /// Creates an inbox message.
    public init(
        sender: String, recipient: String, channel: String, id: RequestID, body: [UInt8],
        trace: TraceContext? = nil
    ) {
        self.sender = sender
        self.recipient = recipient
        self.channel = channel
        self.id = id
        self.body = body
        self.trace = trace
    }
}
