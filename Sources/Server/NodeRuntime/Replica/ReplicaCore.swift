import API
import Consensus
import NodeCore
import Platform
import Primitives
import Replication
import Store
import TLS

/// The replica's state machine and the requests that wait for it: the part of a ``HostedReplica`` that
/// components share.
final class ReplicaCore: EnvironmentAccess {
    let environment: NodeEnvironment
    /// The node's state machine. Never assign it to a variable on a hot path, because the copy retains every
    /// buffer of the store.
    var node: Node
    /// Whether this node may vote yet, and the state of the startup checks that decide this.
    var eligibility: VoteEligibility
    var pending = RequestTable()
    var leaderHint: ResponseContext.Leader?
    var leaderSince: WallTime?
    /// Why client requests are rejected; nil while the node is in service. Updated from `node.outOfService`
    /// at the end of each event loop iteration.
    var outOfService: OutOfService?
    /// Nil for the root replica, which has an allowance of its own.
    let sharedAllowance: SharedAllowance?
    private var requestIDs: RequestIDGenerator

    init(environment: NodeEnvironment, replica: consuming Replica, eligibility: VoteEligibility, seed: UInt64)
    {
        self.environment = environment
        self.eligibility = eligibility
        sharedAllowance =
            environment.policy.sharesBudgets
            ? SharedAllowance(account: environment.account, pendingLimit: replica.limits.pendingBytes) : nil
        node = Node(
            cluster: environment.memberList.cluster, peers: environment.memberList.peers.map(\.id),
            replica: replica,
            incarnation: Entropy.seed())
        requestIDs = RequestIDGenerator(seed: seed)
    }

    // These are inlined, so that reading one field does not copy the whole value.
    @inline(__always) var keyspace: Keyspace { node.replica.keyspace }
    @inline(__always) var raft: Raft { node.replica.raft }

    /// When the replica was last known to be up to date.
    var currentAsOf: Instant? { node.replica.currentAsOf }
    var isRemoved: Bool { node.isRemoved }

    /// Passes an event to the node. The resulting effects are performed at the end of the event loop
    /// iteration.
    func step(_ event: NodeEvent) {
        guard let sharedAllowance else { return node.step(event, at: now, wall: logTime) }
        sharedAllowance.meter(&node) { $0.step(event, at: now, wall: logTime) }
    }

    /// Rules out a bootstrap, because the replica's group is known to exist.
    func assumeBootstrapped() { eligibility.assumeBootstrapped(&node) }

    var deadline: Instant { Self.deadline(of: &node) }

    /// Passed `inout`, because reading the property would copy the node.
    private static func deadline(of node: inout Node) -> Instant { node.deadline }

    var isLeader: Bool { Self.isLeader(&node) }
    private static func isLeader(_ node: inout Node) -> Bool { node.replica.raft.role == .leader }

    /// Whether this node leads, and has committed an entry of its term.
    var isReady: Bool { Self.isReady(&node) }
    private static func isReady(_ node: inout Node) -> Bool { node.replica.raft.isReady }

    var commitIndex: LogIndex { Self.commitIndex(&node) }
    private static func commitIndex(_ node: inout Node) -> LogIndex { node.replica.raft.commit }

    var isUnconfirmed: Bool { Self.isUnconfirmed(&node, at: now) }

    private static func isUnconfirmed(_ node: inout Node, at now: Instant) -> Bool {
        node.replica.raft.isUnconfirmed(at: now)
    }

    func nextRequestID() -> RequestID { requestIDs.next(at: wall) }

    /// Returns the node state that every response includes.
    func responseContext() -> ResponseContext {
        ResponseContext(
            revision: node.replica.keyspace.revision, term: node.replica.raft.term, leader: leaderHint)
    }

    /// The time since this node was last known to be up to date, in milliseconds; nil if it has not been up
    /// to date since it started.
    var lagMilliseconds: Int64? { node.replica.currentAsOf.map { max(0, (now - $0).milliseconds) } }

    /// Whether clients need a token, a password or a certificate.
    var requiresCredentials: Bool {
        node.replica.keyspace.access.isEnabled || configuration.tls?.clientAuthorities != nil
    }

    /// Why the node has no vote; nil if it has one.
    var missingVote: String? { eligibility.abstentionReason { name(of: $0) } }

    /// Returns a function that maps the ID of a replicated timer, such as a lease's expiry, to its remaining
    /// time on this node's clock.
    func timeLeft() -> @Sendable (UInt64) -> Int64? {
        let (queue, now) = (node.replica.timers, now)
        return { queue.timeLeft(on: $0, at: now)?.milliseconds }
    }
}
