public import Consensus
public import Primitives

/// Identifies a peer request that awaits its response. The caller of ``RaftNode`` assigns it.
public struct PeerRequestID: Hashable, Sendable {
    /// The numeric value.
    public let rawValue: UInt64

    /// Creates an identifier.
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// An input to a ``RaftNode``.
public enum NodeEvent: Sendable {
    /// The node's deadline has passed.
    case timeout
    /// A client's write.
    case write(Write)
    /// A client's linearizable read, which must see every write acknowledged before now.
    case read(token: UInt64, deadline: Instant)
    /// Transfer leadership to this voter, or to the most up-to-date one.
    case transferLeadership(to: NodeID?)
    /// A peer's request with a batch of messages. The caller has verified that it is addressed to this node.
    case peerRequest(PeerRequestID, Envelope)
    /// The connection of a peer's request has closed, so no response can be sent.
    case peerRequestClosed(PeerRequestID)
    /// A peer responded to this node's batch of messages, possibly with messages of its own.
    case peerResponded(NodeID, batch: UInt64, Envelope?)
    /// A batch of messages got no response. If `reached` is false, the batch definitely did not reach the
    /// peer.
    case peerFailed(NodeID, batch: UInt64, reached: Bool)
    /// A peer's connections to this node were closed: its process may be gone.
    case peerDisconnected(NodeID)
    /// A report from the ``LogManager``.
    case log(LogReport)
    /// A report from the ``CheckpointManager``.
    case checkpoint(CheckpointReport)
    /// A part of a peer's snapshot has arrived.
    case fetched(id: UInt64, offset: UInt64, bytes: [UInt8], isLast: Bool)
    /// A peer's snapshot could not be fetched.
    case fetchFailed(id: UInt64)
    /// The hash of the state for this round of the consistency check; nil if hashing was aborted.
    case hashed(DigestRound, UInt64?)
}

/// An action that a ``RaftNode`` requests from its caller. Effects must be performed in order.
public enum NodeEffect: Sendable {
    /// Pass this to the ``LogManager``.
    case log(LogCommand)
    /// Pass this to the ``CheckpointManager``.
    case checkpoint(CheckpointCommand)
    /// Send this batch of messages to its recipient, and report the response or failure.
    case post(Envelope)
    /// Respond to a peer's request. Without messages the response is empty.
    case respond(PeerRequestID, Envelope)
    /// Fetch a snapshot, part by part, from the given node. `id` is never reused.
    case fetch(id: UInt64, SnapshotReference, from: NodeID)
    /// Cancel the snapshot fetch with this ID.
    case cancelFetch(id: UInt64)
    /// A step in the comparison of the replicas' states.
    indirect case consistency(ConsistencyEffect)
    /// A replica effect that concerns clients or observability, rather than disks or peers.
    case client(ReplicaEffect)
}
