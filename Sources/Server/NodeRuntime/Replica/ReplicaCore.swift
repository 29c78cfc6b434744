import API
import Consensus
import NodeCore
import Platform
import Primitives
import Replication
import Store

/// The replica's state machine and the requests that wait for it: the part of a ``HostedReplica`` that
/// components share.
final class ReplicaCore: EnvironmentAccess {
    let environment: NodeEnvironment
    /// Never bind this to a variable on a hot path: a copy retains every buffer of the store.
    var node: Node
    /// Whether the node has its vote, and what it does to have it.
    var eligibility: Entitlement
    var pending = RequestTable()
    var leaderHint: AnswerContext.Leader?
    var leaderSince: WallTime?
    /// Why clients are rejected; follows `node.outOfService` at the end of a turn.
    var outOfService: OutOfService?
    private var requestIDs: RequestIDs

    init(environment: NodeEnvironment, replica: consuming Replica, eligibility: Entitlement, seed: UInt64) {
        self.environment = environment
        self.eligibility = eligibility
        node = Node(
            cluster: environment.roster.cluster, peers: environment.roster.peers.map(\.id), replica: replica,
            incarnation: Entropy.seed())
        requestIDs = RequestIDs(seed: seed)
    }

    /// Steps the node; its effects are carried out at the end of the turn.
    func step(_ event: NodeEvent) { node.step(event, at: now, wall: logTime) }

    var deadline: Instant { Self.deadline(of: &node) }

    /// Taken in its place: to ask for a property copies the node.
    private static func deadline(of node: inout Node) -> Instant { node.deadline }

    func nextRequestID() -> RequestID { requestIDs.next(at: wall) }

    /// What every answer tells of the node.
    func responseContext() -> AnswerContext {
        AnswerContext(
            revision: node.replica.keyspace.revision, term: node.replica.raft.term, leader: leaderHint)
    }

    /// How long ago this node was last known to be current, in milliseconds; nil if it was not since its
    /// start.
    var lagMilliseconds: Int64? { node.replica.currentAsOf.map { max(0, (now - $0).milliseconds) } }

    /// Why the node has no vote; nil if it has one.
    var missingVote: String? { eligibility.missingVote { name(of: $0) } }

    /// How long timers of the state still run by this node's clock, for those who ask.
    func timeLeft() -> @Sendable (UInt64) -> Int64? {
        let (queue, now) = (node.replica.timers, now)
        return { number in queue.deadline(of: number).map { max(0, ($0 - now).milliseconds) } }
    }
}
