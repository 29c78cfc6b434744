import Consensus
import Primitives
import Replication
import Store

/// A summary of a node's in-memory state at the end of an event loop iteration. It is cheap to copy.
struct NodeState: Sendable {
    var role = Role.follower
    var term = Term.zero
    var vote: NodeID?
    /// Whether the node abstains because it may have lost state.
    var abstains = false
    var hasLostTail: Bool = false
    /// Whether the node is out of service because its state diverged.
    var hasLeftService = false
    var leader: NodeID?
    var commit = LogIndex.zero
    /// The last position in the log.
    var last = LogPosition.origin
    /// The first index in the log, or the next index if the log is empty.
    var first = LogIndex.zero.next
    /// The index of the snapshot that Raft uses.
    var snapshot = LogIndex.zero
    /// The index of the active configuration.
    var configurationIndex = LogIndex.zero
    /// Whether the node is the leader and has committed an entry of its term.
    var isReady = false
    var transferTarget: NodeID?
    var isShortOfSpace = false
    /// Whether the node is the leader and has no disk space for writes.
    var rejectsWrites = false
    /// The newest checkpoint that the replica knows to be durable.
    var checkpoint = LogIndex.zero
    /// The index of the last applied entry.
    var applied = LogIndex.zero
    var state = Fingerprint()

    /// The state of a node before its first start.
    init() {}

    /// Captures a node's current state. Inlining is disabled because the inlined code would copy `node` once
    /// per field.
    @inline(never) init(of node: RaftNode) {
        role = node.replica.raft.role
        term = node.replica.raft.term
        vote = node.replica.raft.vote
        abstains = node.replica.raft.abstains
        hasLostTail = node.replica.raft.lostTail != nil
        if case .diverged = node.outOfService { hasLeftService = true }
        leader = node.replica.raft.leader
        commit = node.replica.raft.commit
        last = node.replica.raft.lastPosition
        first = node.replica.raft.firstIndex
        snapshot = node.replica.raft.snapshot.position.index
        configurationIndex = node.replica.raft.configurationIndex
        isReady = node.replica.isReady
        transferTarget = node.replica.raft.transferTarget
        isShortOfSpace = node.replica.isShortOfSpace
        rejectsWrites = node.replica.rejectsWrites
        checkpoint = node.replica.checkpoint.position.index
        applied = node.replica.keyspace.appliedIndex
        state.term = node.replica.keyspace.appliedTerm
        state.revision = node.replica.keyspace.revision
        state.compactRevision = node.replica.keyspace.compactRevision
        state.lastTime = node.replica.keyspace.lastTime
        state.count = node.replica.keyspace.count
        state.historyCount = node.replica.keyspace.historyCount
        state.logicalBytes = node.replica.keyspace.logicalBytes
        state.historyBytes = node.replica.keyspace.historyBytes
    }
}

/// A few store counters that almost every operation changes. Comparing them is a cheap check that replicas
/// agree at an index; the full digest of the store catches other differences.
struct Fingerprint: Sendable, Equatable {
    var term = Term.zero
    var revision = Revision(1)
    var compactRevision = Revision.zero
    var lastTime = WallTime(milliseconds: 0)
    var count = 0
    var historyCount = 0
    var logicalBytes = 0
    var historyBytes = 0

    init() {}

    init(_ keyspace: Keyspace) {
        term = keyspace.appliedTerm
        revision = keyspace.revision
        compactRevision = keyspace.compactRevision
        lastTime = keyspace.lastTime
        count = keyspace.count
        historyCount = keyspace.historyCount
        logicalBytes = keyspace.logicalBytes
        historyBytes = keyspace.historyBytes
    }
}
