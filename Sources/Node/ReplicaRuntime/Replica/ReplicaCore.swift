package import API
public import Consensus
import NodeSettings
public import Primitives
public import Replication
import Security
public import Store

/// The replica's state machine and the requests that wait for one of its stores: the part of a
/// ``HostedReplica``, or of a shard that it carries, that components share.
@usableFromInline package final class ReplicaCore: EnvironmentAccess {
    private static let maxFullMeshSize: Int = 8

    @usableFromInline package let environment: NodeEnvironment
    private let group: GroupCore
    @usableFromInline let nodeAddress: UnsafeMutablePointer<RaftNode>
    @usableFromInline let ownStore: UnsafePointer<Keyspace>
    /// The carried shard that the components serve; nil for the group's own store.
    @usableFromInline package let shard: ShardID?
    /// The shard's last state, once the group has dropped it.
    private var lastState: UnsafeMutablePointer<Keyspace>?
    package var pending: RequestTable
    /// The members that the notice of their removal did not reach, until `HostFailureMonitor` takes them.
    package var silentLeavers: [(name: String, address: String)] = []

    package convenience init(
        environment: NodeEnvironment, replica: consuming Replica, eligibility: VoteEligibility, seed: UInt64
    ) {
        self.init(
            nil, number: 0,
            in: GroupCore(environment: environment, replica: replica, eligibility: eligibility, seed: seed),
            environment: environment)
    }

    /// Creates the core of a shard beside that of the own store. `number` marks the tokens of its requests.
    convenience init(_ shard: ShardID, number: UInt64, beside own: ReplicaCore, environment: NodeEnvironment)
    {
        self.init(shard, number: number, in: own.group, environment: environment)
    }

    private init(_ shard: ShardID?, number: UInt64, in group: GroupCore, environment: NodeEnvironment) {
        self.environment = environment
        self.group = group
        self.shard = shard
        nodeAddress = group.node
        ownStore = group.ownStore
        pending = RequestTable(owner: number)
    }

    deinit {
        lastState?.deinitialize(count: 1)
        lastState?.deallocate()
    }

    /// The node's state machine. Never assign it to a variable on a hot path, because the copy retains every
    /// buffer of the store.
    @inlinable @inline(__always) package var node: RaftNode {
        unsafeAddress { UnsafePointer(nodeAddress) }
        unsafeMutableAddress { nodeAddress }
    }

    // These are inlined, so that reading one field does not copy the whole value.
    @inlinable @inline(__always) package var raft: Raft { node.replica.raft }
    /// The store that the components serve.
    @inlinable @inline(__always) package var keyspace: Keyspace { unsafeAddress { storeAddress } }
    /// The same, to be passed `inout` to a function that only reads it, which then gets no copy.
    @inlinable @inline(__always) var borrowedKeyspace: Keyspace {
        unsafeAddress { storeAddress }
        unsafeMutableAddress { UnsafeMutablePointer(mutating: storeAddress) }
    }
    /// The index of the store's last applied entry.
    var appliedIndex: LogIndex {
        func index(of keyspace: inout Keyspace) -> LogIndex { keyspace.appliedIndex }
        return index(of: &borrowedKeyspace)
    }
    /// The group's own store, which has its members and the position of its log.
    @inlinable @inline(__always) package var groupStore: Keyspace { unsafeAddress { ownStore } }

    @inlinable @inline(__always) var storeAddress: UnsafePointer<Keyspace> {
        shard == nil ? ownStore : shardAddress
    }

    @usableFromInline var shardAddress: UnsafePointer<Keyspace> {
        if let lastState { return UnsafePointer(lastState) }
        return shard.flatMap { RaftNode.shard($0, in: ownStore) } ?? ownStore
    }

    /// Lets the shard's remaining requests see the state that it had when the group dropped it.
    func keep(lastState state: Keyspace) {
        guard lastState == nil else { return }
        lastState = .allocate(capacity: 1)
        lastState?.initialize(to: state)
    }

    /// Whether the group applies the store's writes.
    var acceptsWrites: Bool {
        guard !environment.hasShardLeft else { return false }
        guard let shard else { return groupStore.shards.ownPhase == .active }
        return groupStore.shards.record(of: shard)?.phase == .active
    }

    /// Whether this node may vote yet, and the state of the startup checks that decide this.
    package var eligibility: VoteEligibility {
        _read { yield group.eligibility }
        _modify { yield &group.eligibility }
    }
    /// The leader according to the last transition that was handled.
    var leaderID: NodeID? {
        get { group.leaderID }
        set { group.leaderID = newValue }
    }
    package var leaderHint: ResponseContext.Leader? { group.leaderHint }
    package var leaderSince: WallTime? {
        get { group.leaderSince }
        set { group.leaderSince = newValue }
    }
    /// Why client requests are rejected; nil while the node is in service. Updated from `node.outOfService`
    /// at the end of each event loop iteration.
    package var outOfService: OutOfService? {
        get { group.outOfService }
        set { group.outOfService = newValue }
    }
    /// Nil for the root replica, which has an allowance of its own.
    package var sharedAllowance: SharedAllowance? { group.sharedAllowance }

    /// When the replica was last known to be up to date.
    package var currentAsOf: Instant? { node.replica.currentAsOf }
    package var isRemoved: Bool { node.isRemoved }
    /// Unlike a replica that has just moved away, such a node goes on running with a state that only ages.
    package var isRemovedFromCluster: Bool { isRemoved && !policy.isMovable }

    /// Passes an event to the node. The resulting effects are performed at the end of the event loop
    /// iteration.
    package func step(_ event: NodeEvent) {
        guard let sharedAllowance else { return node.step(event, at: now, wall: logTime) }
        sharedAllowance.meter(&node) { $0.step(event, at: now, wall: logTime) }
    }

    /// Requests a read index. A removed node never gets one, so its request expires at once.
    package func requestReadIndex(token: UInt64, deadline: Instant) {
        step(.read(token: token, deadline: isRemoved ? now : deadline))
    }

    /// The peers that this replica never contacts first. Two hosts need nothing from each other in the root
    /// group, and a TLS handshake for each pair would overwhelm a large cluster while hosts join.
    package var otherHosts: Set<NodeID> {
        guard memberList.members.count > Self.maxFullMeshSize, !policy.isMovable else { return [] }
        // The other hosts learn a new address only from this node.
        let local: MemberList.Member = memberList.localMember
        guard [local.url, configuration.advertise].contains(local.committedURL) else { return [] }
        let hosts: Set<NodeID> = Set(groupStore.memberList.all.lazy.filter { $0.role == .learner }.map(\.id))
        return hosts.contains(memberList.localID) ? hosts.subtracting(raft.configuration.voters) : []
    }

    /// Starts a leader transfer to the first of these replicas that is up to date, if there is one.
    package func transferLeadership(toFirstOf targets: [NodeID]) {
        if let target = targets.first(where: { node.isSuccessor($0) }) {
            step(.transferLeadership(to: target))
        }
    }

    /// Rules out a bootstrap, because the replica's group is known to exist.
    package func assumeBootstrapped() { eligibility.assumeBootstrapped(&node) }

    var deadline: Instant { Self.deadline(of: &node) }

    /// Passed `inout`, because reading the property would copy the node.
    private static func deadline(of node: inout RaftNode) -> Instant { node.deadline }

    package var isLeader: Bool { Self.isLeader(&node) }
    private static func isLeader(_ node: inout RaftNode) -> Bool { node.replica.raft.role == .leader }

    /// Whether this node leads, has committed an entry of its term, and is serving.
    package var isReady: Bool { Self.isReady(&node) }
    private static func isReady(_ node: inout RaftNode) -> Bool { node.replica.isReady }

    /// Whether the replica has a format level at which it may use its state.
    package var isServing: Bool { Self.isServing(&node) }
    private static func isServing(_ node: inout RaftNode) -> Bool { node.replica.isServing }

    package var isQuiescent: Bool { Self.isQuiescent(&node) }
    private static func isQuiescent(_ node: inout RaftNode) -> Bool { node.replica.raft.isQuiescent }

    var commitIndex: LogIndex { Self.commitIndex(&node) }
    private static func commitIndex(_ node: inout RaftNode) -> LogIndex { node.replica.raft.commit }

    package var isUnconfirmed: Bool { Self.isUnconfirmed(&node, at: now) }

    private static func isUnconfirmed(_ node: inout RaftNode, at now: Instant) -> Bool {
        node.replica.raft.isUnconfirmed(at: now)
    }

    package func nextRequestID() -> RequestID { group.requestIDs.next(at: wall) }

    /// Returns the node state that every response includes.
    package func responseContext() -> ResponseContext {
        ResponseContext(
            revision: keyspace.revision, term: node.replica.raft.term, leader: leaderHint)
    }

    /// The time since this node was last known to be up to date, in milliseconds; nil if it has not been up
    /// to date since it started.
    package var lagMilliseconds: Int64? { node.replica.currentAsOf.map { max(0, (now - $0).milliseconds) } }

    /// Whether clients need a token, a password or a certificate.
    package var requiresCredentials: Bool {
        keyspace.access.isEnabled || configuration.tls?.clientAuthorities != nil
    }

    /// Why the node has no vote; nil if it has one.
    package var missingVote: String? { eligibility.abstentionReason { name(of: $0) } }
    /// Why the node withholds its vote from most candidates; nil if it does not.
    package var lostTail: String? { eligibility.lostTailReason(of: node) { name(of: $0) } }

    /// Returns a function that maps the ID of a replicated timer, such as a lease's expiry, to its remaining
    /// time on this node's clock.
    package func timeLeft() -> @Sendable (UInt64) -> Int64? {
        let (queue, now) = (node.replica.timers(of: shard), now)
        return { queue.timeLeft(on: $0, at: now)?.milliseconds }
    }
}
