public import Consensus
public import Primitives
public import Store

/// A client's write request.
public struct Write: Sendable {
    /// The caller's identifier for this request.
    public var token: UInt64
    /// The unique ID under which the outcome can be looked up.
    public var requestID: RequestID
    /// The operation to apply to the store.
    public var operation: Store.Operation
    /// The idempotency key, by which a retry is recognised.
    public var idempotencyKey: IdempotencyKey?
    /// When the request times out.
    public var deadline: Instant
    /// Whether the write may be forwarded to the leader.
    public var mayForward: Bool
    /// The trace context, if any. It is sent to the leader but not written to the log.
    public var trace: TraceContext?
    /// The principal, formatted as `Principal.text`; empty if the client is not authenticated.
    public var principal = ""
    /// Whether the node itself issued the write. Such writes are rare and exempt from the client limits.
    public var isInternal = false
    /// Set for a relayed write, which other replicas may submit too.
    package var stamp: WriteStamp?
    /// The carried shard that the write is for; nil for the group's own store.
    package var address: ShardID?

    /// Creates a write request.
    public init(
        token: UInt64, requestID: RequestID, operation: Store.Operation, deadline: Instant,
        mayForward: Bool = true, trace: TraceContext? = nil, idempotencyKey: IdempotencyKey? = nil
    ) {
        self.token = token
        self.requestID = requestID
        self.operation = operation
        self.deadline = deadline
        self.mayForward = mayForward
        self.trace = trace
        self.idempotencyKey = idempotencyKey
    }
}

/// An input to a ``Replica``. `snapshotLoaded` is indirect, because its keyspace is large and events are
/// copied often.
public enum ReplicaEvent: Sendable {
    /// The replica's deadline has passed.
    case timeout
    /// A message from a peer. Raft messages may be duplicated. The caller must filter out duplicates of
    /// forwarded writes and their rejections, or a write could be proposed twice.
    case received(PeerMessage, from: NodeID)
    /// A client's write.
    case write(Write)
    /// A client's linearizable read, which must see every write acknowledged before now.
    case read(token: UInt64, deadline: Instant)
    /// All disk writes (``Consensus/Persist``) up to this sequence number are durable.
    case persisted(sequence: UInt64)
    /// The request that forwarded these writes definitely did not reach the peer. Report each such request
    /// only once.
    case undelivered([RequestID])
    /// Nothing can be sent to this peer at the moment.
    case peerUnreachable(NodeID)
    /// The peer's connections were closed: its process may be gone.
    case peerDisconnected(NodeID)
    /// Transfer leadership to this voter, or to the most up-to-date one.
    case transferLeadership(to: NodeID?)
    /// A checkpoint is durable, and the compacted log now begins at `firstIndex`.
    case checkpointWritten(SnapshotReference, firstIndex: LogIndex)
    /// A checkpoint could not be written; a later one will be tried.
    case checkpointFailed
    /// The checkpoint at this position is corrupt. A new one is written immediately, unless a newer one
    /// exists or is being written.
    case checkpointDamaged(LogPosition)
    /// A snapshot from the leader is durable and was loaded into this keyspace.
    indirect case snapshotLoaded(Keyspace, SnapshotReference)
    /// A snapshot from the leader could not be fetched.
    case snapshotFailed(SnapshotReference)
    /// Whether the disk is too full for a new log segment, so that only reserved space remains.
    case storage(isShortOfSpace: Bool)
    /// Whether the other members are also known to be low on disk space, so that a leadership transfer would
    /// not help.
    case othersShortOfSpace(Bool)
    /// Sets the memory budget: how many bytes of writes that add data may be accepted until the next `memory`
    /// event.
    case memory(available: Int)
    /// The disk is low on space, and a checkpoint would shorten the log.
    case checkpointRequested
    /// Whether the disk has been unresponsive for a long time.
    case stalled(Bool)
    /// Propose this configuration. Ignored unless this node is the leader and the change is allowed.
    case changeMembers(Configuration)
    /// The node may vote: see ``Consensus/Event/becameEligible``.
    case becameEligible
    /// The leader's network link can't keep up with the write rate.
    case linkSaturated
    /// A peer knows this entry to be committed: see ``Consensus/Event/committedElsewhere(_:)``.
    case committedElsewhere(LogPosition)
    /// No other voter's log goes beyond this position: see ``Consensus/Event/peerLogsEnd(_:)``.
    case peerLogsEnd(LogPosition)
    /// A peer has shown that the node lost state: see ``Consensus/Event/stateLost(_:)``.
    case stateLost(NodeID)
    /// A peer reports that this node was removed from the cluster, so all pending requests fail.
    case removed(by: NodeID)
    /// The node must not lead any more: see ``Consensus/Event/outOfService``.
    case outOfService
}

/// An action that a ``Replica`` requests from its caller. Effects must be performed in order.
public enum ReplicaEffect: Sendable {
    /// Make the write durable, report ``ReplicaEvent/persisted(sequence:)``, then send its messages.
    case persist(Persist)
    /// Send to a peer; it may be lost.
    case send(PeerMessage, to: NodeID)
    /// Read entries back from the log on disk and send them as an append.
    indirect case readLog(Replicate)
    /// The write was applied. The outcome says whether the store accepted it.
    case applied(token: UInt64, RequestID, Outcome)
    /// The write was not applied, or its outcome is unknown.
    case rejected(token: UInt64, RequestID, WriteRejection)
    /// A request that had to wait, such as for a lock, has completed. Emitted on every node.
    case settled(RequestID, Outcome)
    /// The coordination resource stored under this row key has changed, so requests that wait on it should
    /// check again.
    case changed(RowKey)
    /// A command changed the state of a lease or of a lock request.
    case stepped(CoordinationTransition)
    /// One of the effects of a command on a store, in a carried shard.
    indirect case inShard(ShardID, ReplicaEffect)
    /// A snapshot replaced the state, so all waiting requests must check their conditions again.
    case replaced
    /// The read may be served from the keyspace now.
    case readable(token: UInt64)
    /// The read can't be served in time.
    case readRejected(token: UInt64, ReadRejection)
    /// Write a checkpoint of this immutable copy of the state.
    indirect case checkpoint(Keyspace, SnapshotReference)
    /// The state at the index passed to ``Replica/freeze(at:into:)``.
    indirect case frozen(Keyspace)
    /// Fetch this snapshot from that node.
    indirect case fetchSnapshot(SnapshotReference, from: NodeID)
    /// A client's broadcast message was applied. Every node delivers such messages in log order.
    indirect case announced(RequestID, Announcement)
    /// A message stored in the replicated log is no longer in any recipient's inbox.
    case messageEnded(UInt64, wasTaken: Bool)
    /// A message for this node's inbox.
    indirect case deliver(InboxMessage)
    /// For logging: the given node forwarded a write that has a trace context. The reason is set if this node
    /// rejected the write.
    indirect case traced(RequestID, TraceContext, from: NodeID, ForwardRejection.Reason?)
    /// A leadership transfer has ended.
    case transferEnded(target: NodeID?, TransferOutcome)
    /// The role or the leader changed.
    indirect case transition(Transition)
}

/// The reason why a write has no outcome.
public enum WriteRejection: Sendable, Equatable {
    /// No leader is known; not applied.
    case noLeader
    /// This node is not the leader, and the client disabled forwarding; not applied.
    case notLeader
    /// Too many writes are pending; not applied.
    case overloaded
    /// Disk space or memory is exhausted; not applied.
    case storageFull
    /// The group no longer accepts the writes of the shard; not applied.
    case moved
    /// The write was proposed, but it is unknown whether it will be committed.
    case unknown

    /// Whether it is certain that the write will never take effect.
    public var isDefinite: Bool { self != .unknown }
}

/// The reason why a linearizable read failed.
public enum ReadRejection: Sendable, Equatable {
    /// No leader is known.
    case noLeader
    /// The leader could not reach a quorum in time.
    case noQuorum
    /// Too many reads are pending.
    case overloaded
}
