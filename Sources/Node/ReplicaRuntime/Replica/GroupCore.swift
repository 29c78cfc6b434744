import API
import NodeSettings
import Platform
import Primitives
public import Replication
public import Store

/// The part of a ``ReplicaCore`` that a replica's own store and its carried shards have in common.
@usableFromInline package final class GroupCore {
    let environment: NodeEnvironment
    /// The node has a fixed address, so that its stores can be read in place.
    @usableFromInline package let node: UnsafeMutablePointer<RaftNode>
    @usableFromInline package let ownStore: UnsafePointer<Keyspace>
    var eligibility: VoteEligibility
    /// The leader according to the last transition that was handled.
    var leaderID: NodeID? {
        didSet { updateLeaderHint() }
    }
    /// Its name and URL. They are cached, because every response has them.
    private(set) var leaderHint: ResponseContext.Leader?
    var leaderSince: WallTime?
    var outOfService: OutOfService?
    let sharedAllowance: SharedAllowance?
    var requestIDs: RequestIDGenerator

    init(environment: NodeEnvironment, replica: consuming Replica, eligibility: VoteEligibility, seed: UInt64)
    {
        self.environment = environment
        self.eligibility = eligibility
        sharedAllowance =
            environment.policy.sharesBudgets
            ? SharedAllowance(account: environment.account, pendingLimit: replica.limits.pendingBytes) : nil
        node = .allocate(capacity: 1)
        node.initialize(
            to: RaftNode(
                cluster: environment.memberList.cluster, peers: environment.memberList.peers.map(\.id),
                replica: replica, incarnation: Entropy.seed()))
        ownStore = RaftNode.ownStore(of: node)
        requestIDs = RequestIDGenerator(seed: seed)
        environment.onMemberListChange = { [weak self] in self?.updateLeaderHint() }
    }

    deinit {
        node.deinitialize(count: 1)
        node.deallocate()
    }

    private func updateLeaderHint() {
        leaderHint = leaderID.flatMap(environment.memberList.member).map {
            ResponseContext.Leader(name: $0.name, url: $0.clientURL)
        }
    }
}
